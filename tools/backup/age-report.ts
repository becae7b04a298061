/** Writes the keys from which `status` learns the age of backups; see `src/base/backup-status.ts`. */
import path from 'node:path'
import { BACKUP_STATUS_PREFIX, BACKUP_STATUS_TTL_SECONDS, type BackupStatus } from '../../src/base/index.ts'
import { CliError, EXIT, printable, type Session, write } from '../cli/index.ts'
import { type Put, sendBatch, throwFirstFailure, writeBatch } from '../transfer/batches.ts'
import { identifyCluster, matchesName, sharesId } from '../transfer/identity.ts'
import type { FolderOwner } from './folder-owner.ts'
import { backupsOf, type Complete } from './folders.ts'
import { ignoreOperational } from './lease.ts'
import type { Manifest } from './manifest.ts'
import { parseJson, sha256 } from './metadata-file.ts'
import type { Storage } from './storage/storage.ts'

/** One missed backup is noticed before the next is due, but a late one is tolerated. */
const STALE_INTERVALS = 1.5
/** A backup that has failed must not wait for the same outage again. */
const LOOKUP_MS = 2_000

export function statusKey(subject: string): string {
  return BACKUP_STATUS_PREFIX + sha256(Buffer.from(subject)).slice(0, 16)
}

export function statusPut(key: string, status: BackupStatus): Put {
  const value = Buffer.from(JSON.stringify(status))
  return { kind: 'put', key, value, ttlSeconds: BACKUP_STATUS_TTL_SECONDS, condition: { kind: 'none' } }
}

/** Implements `--report`. If the key cannot be written, the backup only warns. */
export class AgeReport {
  readonly #session: Session
  readonly #folder: Storage
  readonly #owner: FolderOwner
  readonly #intervalSeconds: number
  readonly #location: string
  readonly #key: string

  constructor(session: Session, folder: Storage, owner: FolderOwner, intervalMs: number) {
    this.#session = session
    this.#folder = folder
    this.#owner = owner
    this.#intervalSeconds = intervalMs / 1000
    // Each spelling of a path must yield the same key. An S3 location is normalised already.
    this.#location = folder.isLocal ? path.resolve(folder.location) : folder.location
    // A continuous backup to the same folder has its own key.
    this.#key = statusKey(`scheduled\0${this.#location}`)
  }

  /** Takes one backup, and reports its outcome. */
  async around<Made extends Complete>(take: () => Promise<Made>): Promise<Made> {
    const made = await take().catch(async (error: unknown) => {
      if (!(error instanceof CliError) || error.exitCode !== EXIT.interrupted) await this.register('failed')
      throw error
    })
    // The age is now the backup's duration, by which the next one will also be late.
    const lagSeconds = Math.max(0, this.#ageSeconds(made.manifest))
    await this.#send(made.manifest.cluster ?? [], lagSeconds, lagSeconds).catch(this.#warn)
    return made
  }

  /**
   * Reports the cluster's newest backup in the folder, unless it has a report already, which ages by itself. Otherwise a
   * schedule that never succeeds would stay unknown. An empty folder is reported only after a failure. A folder that another
   * name owns is always reported as empty: an existing report may have been copied with the cluster, or its backup deleted.
   */
  register(state: 'starting' | 'failed'): Promise<void> {
    return this.#register(state).catch(this.#warn)
  }

  async #register(state: 'starting' | 'failed'): Promise<void> {
    const untilMs = this.#session.context.clock.nowMs() + LOOKUP_MS
    const { ids, name } = await identifyCluster(this.#session, untilMs)
    const results = await sendBatch(this.#session, [{ kind: 'get', key: this.#key }], { untilMs })
    throwFirstFailure(results)
    const [found] = results
    const isRefused = await this.#owner.refuses({ ids, name }).catch(ignoreOperational)
    if (isRefused) return await this.#send(ids, BACKUP_STATUS_TTL_SECONDS, 0)
    // A restore can bring the report of another cluster.
    const reported = parseJson<BackupStatus>(found?.ok && found.value ? Buffer.from(found.value) : undefined)?.cluster
    if (Array.isArray(reported) && sharesId(reported, ids)) return
    const backups = await backupsOf(this.#folder, ids).catch(ignoreOperational)
    const newest = backups?.findLast(({ manifest }) => matchesName(manifest.clusterName, name))
    const ageSeconds = newest && this.#ageSeconds(newest.manifest)
    // A time in the future proves nothing about the age.
    if (ageSeconds !== undefined && ageSeconds >= 0) await this.#send(ids, ageSeconds, 0)
    else if (state === 'failed') await this.#send(ids, BACKUP_STATUS_TTL_SECONDS, 0)
  }

  #ageSeconds({ takenAt }: Manifest): number {
    return Math.ceil((this.#session.context.clock.wallMs() - Date.parse(takenAt)) / 1000)
  }

  async #send(cluster: readonly string[], lagSeconds: number, durationSeconds: number): Promise<void> {
    const intervalSeconds = this.#intervalSeconds
    const staleAfterSeconds = Math.ceil(STALE_INTERVALS * intervalSeconds) + durationSeconds
    const status = { location: this.#location, intervalSeconds, lagSeconds, staleAfterSeconds, cluster }
    await writeBatch(this.#session, [statusPut(this.#key, status)], false)
  }

  readonly #warn = (error: unknown): Promise<void> => {
    if (!(error instanceof CliError)) throw error
    const text = `status and alerts cannot follow this backup, because ${this.#key} was not written`
    return write(this.#session.context.stderr, `warning: ${text}: ${printable(error.code)}: ${error.message}\n`)
  }
}
