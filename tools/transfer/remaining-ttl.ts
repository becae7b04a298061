/**
 * A restore or an import counts the remaining TTLs of its keys from one instant, so that they expire in their original
 * order however long it takes. A collection relies on that: its index entries must outlive their records. The instant
 * is a wall time, because it must stay valid in the process that resumes.
 */
import type { Operation } from '../../src/client/index.ts'

export interface TtlStart {
  /** The wall time from which `ttlSeconds` counts. By default, it counts from the write. */
  readonly ttlStartMs?: number | undefined
}

/** Whether a TTL that counts from `startMs` has run out. Its key then counts as absent from the input. */
export function hasRunOut(ttlSeconds: number | undefined, startMs: number | undefined, wallMs: number): boolean {
  // A key that was about to expire has one second.
  return ttlSeconds !== undefined && secondsSince(startMs, wallMs) >= Math.max(1, ttlSeconds)
}

export function unexpired<Item extends Operation<'put'> & TtlStart>(puts: readonly Item[], wallMs: number): Item[] {
  return puts.filter(({ ttlSeconds, ttlStartMs }) => !hasRunOut(ttlSeconds, ttlStartMs, wallMs))
}

/** Call it for each attempt. A key that has run out since the first attempt gets one second. */
export function withTtlLeft<Item extends Operation<'put' | 'delete' | 'touch'> & TtlStart>(
  write: Item,
  wallMs: number,
): Item {
  if (write.kind !== 'put' || write.ttlSeconds === undefined) return write
  return { ...write, ttlSeconds: Math.max(1, write.ttlSeconds - secondsSince(write.ttlStartMs, wallMs)) }
}

/** Rounds down, so that no key expires early. */
function secondsSince(startMs: number | undefined, wallMs: number): number {
  return startMs === undefined ? 0 : Math.max(0, Math.floor((wallMs - startMs) / 1000))
}
