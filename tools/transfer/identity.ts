/** Recognises a database independently of its address, so that an empty replacement is not taken for the original. */
import { CliError, type Session } from '../cli/index.ts'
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

/** Returns the ids of a Flotilla cluster: its stores' incarnations, and its identity. Empty before release 0.3.0. */
export async function clusterIds(session: Session, untilMs?: number): Promise<readonly string[]> {
  try {
    const { document } = await session.getJson<{ identity?: string; incarnations: string[] }>('/identity', untilMs)
    return document.incarnations.concat(document.identity ?? [])
  } catch (error) {
    if (error instanceof CliError && error.code === 'ROUTE_NOT_FOUND') return []
    throw error
  }
}

/** Returns the ids to which a checkpoint is bound. A cluster that reports none is known by its addresses. */
export async function checkpointIds(session: Session): Promise<readonly string[]> {
  const ids = await withRetries(session, (untilMs) => clusterIds(session, untilMs))
  return ids.length > 0 ? ids : session.endpoints
}
