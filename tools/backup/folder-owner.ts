/**
 * Keeps a copy of a cluster out of the original's repository. A copy has the same ids, so only its name distinguishes it.
 *
 * Manifests, checkpoints and restore points record the name. Among those with this cluster's ids, the newest name owns the
 * repository. A cluster of another name writes nothing there: one backup would make it the owner, and a restore would choose
 * that backup. `--adopt` does exactly this after a real rename. It takes the former name, so that it is harmless if it stays
 * in a schedule that is later copied. Clusters with other ids may share a folder, because `--keep` tells them apart.
 */
import { CliError, EXIT, printable, type Session, shellWord } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { type Cluster, identifyCluster, sharesId } from '../transfer/identity.ts'
import { readCheckpoint } from './checkpoint.ts'
import { backupsIn } from './folders.ts'
import { Log, timeOf } from './log/log.ts'
import type { Manifest } from './manifest.ts'
import { requestAll } from './storage/read-ahead.ts'
import { type Storage, StorageError } from './storage/storage.ts'

/** The name that the gateway of `openStore` reports. The store receives a real one when it grows into a cluster. */
const STANDALONE = 'embedded'

type Claim = Pick<Manifest, 'takenAt' | 'cluster' | 'clusterName'>

export class FolderOwner {
  readonly #repository: Storage
  readonly adopted: string | undefined

  /** `adopted` is the former name of a renamed cluster. */
  constructor(repository: Storage, adopted?: string) {
    this.#repository = repository
    this.adopted = adopted
  }

  /** Returns the cluster, with the name to record. Rejects with PRECONDITION_FAILED if another name owns the repository. */
  async verify(session: Session): Promise<Cluster> {
    const log = new Log(this.#repository)
    const series = await Promise.all(
      [backupClaims(this.#repository), backupClaims(log.bases), pointClaims(log)].map(unlessDenied),
    )
    const { ids, name } = await withRetries(session, (untilMs) => identifyCluster(session, untilMs))
    // Each series is in sequence, but only the clock orders one against another.
    const named = series.flatMap((claims) => newestNamed(claims, ids) ?? [])
    const newest = named.sort((one, other) => Date.parse(one.takenAt) - Date.parse(other.takenAt)).at(-1)
    return { ids, name: this.admit(newest?.clusterName, name) }
  }

  /** Returns the name to record, or throws like `verify`. An older gateway reports none, which preserves the owner's. */
  admit(owner: string | undefined, name: string | undefined): string | undefined {
    if (owner === undefined || name === undefined) return name ?? owner
    if ([name, STANDALONE, this.adopted].includes(owner)) return name
    const message = `${this.#repository.location} holds the backups of cluster ${owner}, but this cluster is named ${name}`
    const hint = `give a copy of a cluster its own location; if the cluster was renamed, repeat the command once with --adopt ${shellWord(owner)}`
    throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', printable(message), [], printable(hint))
  }
}

/** Stores are replaced over time, so each claim links the cluster to earlier ids. */
function newestNamed(claims: readonly Claim[], clusterIds: readonly string[]): Claim | undefined {
  let ids = clusterIds
  for (const claim of claims.toReversed()) {
    const { cluster = [], clusterName } = claim
    if (!sharesId(cluster, ids)) continue
    if (clusterName !== undefined) return claim
    ids = [...new Set([...ids, ...cluster])]
  }
  return undefined
}

async function backupClaims(folder: Storage): Promise<Claim[]> {
  const { finished, unfinished } = await backupsIn(folder)
  const newest = finished.at(-1)?.manifest.sequence ?? 0
  const later = (await requestAll(unfinished, readCheckpoint)).flatMap((state) =>
    state !== undefined && state.sequence > newest ? state : [],
  )
  return [...finished.map(({ manifest }) => manifest), ...later]
}

async function pointClaims(log: Log): Promise<Claim[]> {
  const last = (await log.list()).all.at(-1)
  const point = last && (await log.read(last.name))
  return point === undefined ? [] : [{ ...point, takenAt: timeOf(point) }]
}

/** Scheduled and continuous backups may run as different users. Each still fails if it cannot read its own files. */
function unlessDenied(claims: Promise<Claim[]>): Promise<Claim[]> {
  return claims.catch((error: unknown) => {
    if (error instanceof StorageError && error.code === 'PERMISSION_DENIED') return []
    throw error
  })
}
