/** Recognises a database independently of its address, so that an empty replacement is not taken for the original. */
import type { Session } from '../cli/index.ts'
import { unsupportedGateway } from '../cli/release.ts'
import { withRetries } from '../cli/retry.ts'

export interface Identity {
  /** Two observations of the same database share at least one id. Empty if the database reports none. */
  readonly ids: readonly string[]
  /** A counter that never decreases in one database, where it is available. */
  readonly revision?: number
  /** Counts commands that may have removed keys without reporting them, such as Redis's FLUSHDB. */
  readonly flushes?: number
}

export function sharesId(one: readonly string[], other: readonly string[]): boolean {
  return one.some((id) => other.includes(id))
}

/** Returns whether `now` is evidently another database than `before`, or an earlier state of it. */
export function isReplaced(before: Identity, now: Identity): boolean {
  if (before.ids.length > 0 && now.ids.length > 0 && !sharesId(before.ids, now.ids)) return true
  return before.revision !== undefined && now.revision !== undefined && now.revision < before.revision
}

export interface Cluster {
  /** Its stores' incarnations, and its identity. A copy of the cluster has the same ids. */
  readonly ids: readonly string[]
  /** Its `cluster.id`. */
  readonly name: string
}

/** The name that the gateway of `openStore` reports. The store receives a real one when it grows into a cluster. */
const STANDALONE = 'embedded'

/** Returns whether a backup that recorded this name may come from the cluster that now has `name`. */
export function matchesName(recorded: string | undefined, name: string): boolean {
  return [undefined, name, STANDALONE].includes(recorded)
}

/** Returns whether one of `names` is the cluster's. Unrelated standalone stores share a name, so theirs does not count. */
export function isNamesake(names: readonly string[], { name }: Cluster): boolean {
  return name !== STANDALONE && names.includes(name)
}

export async function identifyCluster(session: Session, untilMs?: number): Promise<Cluster> {
  type Document = { identity?: string; name?: string; incarnations: string[] }
  const { identity, name, incarnations } = (await session.getJson<Document>('/identity', untilMs)).document
  // Without the name, a backup could not tell a cluster from its copy.
  if (name === undefined) throw unsupportedGateway(session)
  return { ids: incarnations.concat(identity ?? []), name }
}

export async function clusterIds(session: Session, untilMs?: number): Promise<readonly string[]> {
  return (await identifyCluster(session, untilMs)).ids
}

export function clusterIdsWithRetries(session: Session): Promise<readonly string[]> {
  return withRetries(session, (untilMs) => clusterIds(session, untilMs))
}
