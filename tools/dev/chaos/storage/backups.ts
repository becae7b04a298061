/** Takes one backup after another, compares their contents with the data set, and accounts for every failure. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { present } from '../../../../src/base/index.ts'
import type { EntryDocument } from '../../../../src/gateway/documents/index.ts'
import { newestBackup } from '../../../backup/folders.ts'
import { blocksOf, readIntactFile } from '../../../backup/record-file.ts'
import { FolderStorage } from '../../../backup/storage/folder-storage.ts'
import { EXIT } from '../../../cli/index.ts'
import { ManagedProcess } from '../../cluster/managed-process.ts'
import { delay } from '../../cluster/poll.ts'
import { cliCommand } from '../../cluster/programs.ts'
import type { ChaosCluster } from '../chaos-cluster.ts'
import { textOfJson } from '../keys.ts'
import type { InjectedFault } from '../nemesis.ts'
import type { Block } from './block.ts'

/** The rate limit keeps the views of a backup open for at least this long. */
const BACKUP_SECONDS = 5
const PAUSE_MS = 500
/** Backups are skipped so that reading them back takes at most this share of the run. */
const CHECK_SHARE = 0.1
/** Elections and reconnections can outlast a fault by this much. */
const AFTER_FAULT_MS = 10_000
const FAULT_ERRORS = /^ *error: (SNAPSHOT_LOST|UNAVAILABLE|DISK_FULL):/m

/** The times are on the recorder's clock. */
interface Failure {
  readonly beganMs: number
  readonly endedMs: number
  readonly code: number | null
  readonly output: string
}

export class Backups {
  readonly #chaos: ChaosCluster
  readonly #blocks: () => readonly Block[]
  readonly #repository = mkdtempSync(path.join(tmpdir(), 'flotilla-chaos-backups-'))
  /** The wall-clock time at which each process started. */
  readonly #startsMs: number[] = []
  readonly #failures: Failure[] = []
  #process: ManagedProcess | undefined
  #completed = 0
  #nextCheckMs = 0
  #checkedTakenAt = ''
  #isStopped = false

  constructor(chaos: ChaosCluster, blocks: () => readonly Block[]) {
    this.#chaos = chaos
    this.#blocks = blocks
  }

  get completed(): number {
    return this.#completed
  }

  async run(dataBytes: number): Promise<void> {
    const { cluster, recorder, token } = this.#chaos
    const rate = `${Math.ceil(dataBytes / BACKUP_SECONDS / 2 ** 20)}MiB`
    const command = cliCommand('backup', this.#repository, '--format', 'binary', '--keep', '1', '--rate', rate)
    const endpoints = cluster.ids.map((id) => `http://${cluster.address(id)}`).join()
    while (!this.#isStopped) {
      const beganMs = recorder.nowMs()
      this.#startsMs.push(Date.now())
      this.#process = new ManagedProcess('backup', command, { FLOTILLA_ENDPOINT: endpoints, FLOTILLA_TOKEN: token })
      const { code } = await this.#process.exited
      if (this.#process.wasEnded) return
      const endedMs = recorder.nowMs()
      recorder.count('backup', code === 0 ? 'completed' : 'failed')
      if (code === 0) this.#completed++
      if (code === 0 && endedMs >= this.#nextCheckMs) await this.checkNewest()
      await delay(PAUSE_MS)
      if (code !== 0) this.#failures.push({ beganMs, endedMs, code, output: this.#process.output() })
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#process?.kill()
  }

  remove(): void {
    rmSync(this.#repository, { recursive: true, force: true })
  }

  /** Fails the run for each backup that has failed since the last call, unless a fault explains it. */
  checkFailures(faults: readonly InjectedFault[]): void {
    for (const failure of this.#failures.splice(0))
      if (!isExplained(failure, faults)) this.#chaos.fail(`no fault explains a failed backup: ${failure.output}`)
  }

  /** No backup may be running, because it would delete this one. */
  async checkNewest(): Promise<void> {
    const { recorder } = this.#chaos
    const beganMs = recorder.nowMs()
    const { backup, manifest } = present(await newestBackup(new FolderStorage(this.#repository)), 'a complete backup')
    if (manifest.takenAt === this.#checkedTakenAt) return
    this.#checkedTakenAt = manifest.takenAt
    const toMs = Date.parse(manifest.takenAt)
    // A resumed backup has the snapshot of an earlier process.
    const fromMs = present(
      this.#startsMs.findLast((startMs) => startMs <= toMs),
      'the start of the backup',
    )
    const checks = new Map(this.#blocks().flatMap((block) => block.backupChecks(fromMs, toMs)))
    const absent = new Map(checks)
    for (const file of manifest.files) {
      for await (const lines of blocksOf((await readIntactFile(backup, file)).bytes, 'binary')) {
        for (const line of lines) {
          const entry: EntryDocument = JSON.parse(line)
          const key = textOfJson(entry.key, entry.keyEncoding)
          const check = checks.get(key)
          if (check === undefined) continue
          assert(absent.delete(key), `wrong backup: ${key} appears twice`)
          check(Buffer.from(entry.value ?? '', entry.encoding))
        }
      }
    }
    for (const check of absent.values()) check(undefined)
    recorder.count('backup', 'verified')
    this.#nextCheckMs = beganMs + (recorder.nowMs() - beganMs) / CHECK_SHARE
  }
}

export function isExplained({ beganMs, endedMs, code, output }: Failure, faults: readonly InjectedFault[]): boolean {
  const isOutage = code === EXIT.unavailable || code === EXIT.unknownOutcome || FAULT_ERRORS.test(output)
  return (
    isOutage &&
    faults.some(
      (fault) =>
        fault.beganMs <= endedMs && beganMs <= (fault.recoveredMs ?? fault.endedMs ?? endedMs) + AFTER_FAULT_MS,
    )
  )
}
