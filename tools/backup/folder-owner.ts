/**
 * Keeps a copy of a cluster out of the original's repository. A copy has the same ids, so only its name distinguishes it.
 *
 * Manifests, checkpoints and restore points record the name. Among those with this cluster's ids, the newest name owns the
 * repository. A cluster of another name writes nothing there: one backup would make it the owner, and a restore would choose
 * that backup. `--adopt` does exactly this after a real rename, or after a copy has claimed a repository without a name. It
 * takes the owner's name, so that it is harmless if it stays in a schedule that is later copied. Clusters with other ids may
 * share a folder, because `--keep` tells them apart.
 */
import { CliError, EXIT, printable, type Session, shellWord } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { type Cluster, identifyCluster, matchesName, sharesId } from '../transfer/identity.ts'
import { readCheckpoint } from './checkpoint.ts'
import { backupsIn, backupsOf } from './folders.ts'
import { Log, timeOf } from './log/log.ts'
import type { Manifest } from './manifest.ts'
import { requestAll } from './storage/read-ahead.ts'
import { type Storage, StorageError } from './storage/storage.ts'

type Claim = Pick<Manifest, 'takenAt' | 'cluster' | 'clusterName'>

export class FolderOwner {
  readonly #repository: Storage
  readonly #adopted: string | undefined

  /** `adopted` is the name from which the cluster may take the repository over. */
  constructor(repository: Storage, adopted?: string) {
    this.#repository = repository
    this.#adopted = adopted
  }

  /** Returns the cluster, with the name to record. Rejects with PRECONDITION_FAILED if another name owns the repository. */
  async verify(session: Session): Promise<Cluster> {
    const series = await claimsIn(this.#repository)
    const { ids, name } = await withRetries(session, (untilMs) => identifyCluster(session, untilMs))
    return { ids, name: this.admit(ownerOf(series, ids), name) }
  }

  /** Returns whether `verify` rejects this cluster. */
  async refuses({ ids, name }: Cluster): Promise<boolean> {
    return !this.#accepts(ownerOf(await claimsIn(this.#repository), ids), name)
  }

  /** Returns the name to record, or throws like `verify`. */
  admit(owner: string | undefined, name: string): string {
    if (owner === undefined || this.#accepts(owner, name)) return name
    const message = `${this.#repository.location} holds the backups of cluster ${owner}, but this cluster is named ${name}`
    const adopt = `repeat the command once with --adopt ${shellWord(owner)}`
    const hint = `if this cluster is a copy, give it its own location. If it was renamed, or if it is the original and its copy ${owner} has written here, ${adopt}`
    throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', printable(message), [], printable(hint))
  }

  #accepts(owner: string | undefined, name: string): boolean {
    return matchesName(owner, name) || owner === this.#adopted
  }
}

function claimsIn(repository: Storage): Promise<Claim[][]> {
  const log = new Log(repository)
  return Promise.all([backupClaims(repository), backupClaims(log.bases), pointClaims(log)].map(unlessDenied))
}

/** Each series is in sequence, but only the clock orders one against another. */
function ownerOf(series: readonly Claim[][], ids: readonly string[]): string | undefined {
  const named = series.flatMap((claims) => newestNamed(claims, ids) ?? [])
  return named.sort((one, other) => Date.parse(one.takenAt) - Date.parse(other.takenAt)).at(-1)?.clusterName
}

/** Whether the cluster's newest complete backup has another name. It may then be a copy's, and must not displace others. */
export async function isTakeover(folder: Storage, { ids, name }: Cluster): Promise<boolean> {
  return !matchesName((await backupsOf(folder, ids)).at(-1)?.manifest.clusterName, name)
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
