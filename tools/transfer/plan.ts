/** Decides which conditional write makes one key of the target equal to the source. Pure. */
import type { Key } from '../../shard-map/index.ts'
import { LIMITS } from '../../src/base/index.ts'
import type { Write } from './batches.ts'
import type { Entry } from './source.ts'

export interface TargetEntry extends Entry {
  readonly revision: number
}

/** The state of one key on both sides. `key` is its name in the target. */
export interface KeyState {
  readonly key: Key
  readonly source: Entry | undefined
  readonly target: TargetEntry | undefined
}

/** Expiry times are known only to the second, and copying a TTL rounds it up. These differences count as equal. */
const EARLIER_MS_MAX = 1_000
export const LATER_MS_MAX = 8_000
/** While following, a TTL this short is extended, which gives the engine time to copy a last-moment renewal. */
const SHORT_TTL_MS = 10_000
const GRACE_MS = 3_000

/**
 * Returns undefined if the key is equal on both sides. Every write is conditional on the revision that was read, so it
 * cannot overwrite a concurrent write. `mayBeRenewed` extends short TTLs.
 */
export function planWrite({ key, source, target }: KeyState, nowMs: number, mayBeRenewed: boolean): Write | undefined {
  const condition = atRevision(target?.revision ?? 0)
  if (source === undefined) return target && { kind: 'delete', key, condition }
  const put = { kind: 'put', key, condition, value: source.value } as const
  const isSameValue = target?.value.equals(source.value) === true
  if (source.expiresAtMs === undefined) return isSameValue && target.expiresAtMs === undefined ? undefined : put

  const wantedMs = source.expiresAtMs + (mayBeRenewed && source.expiresAtMs - nowMs < SHORT_TTL_MS ? GRACE_MS : 0)
  const ttlSeconds = Math.min(LIMITS.ttlSecondsMax, Math.max(1, Math.ceil((wantedMs - nowMs) / 1000)))
  if (!isSameValue) return { ...put, ttlSeconds }
  const actualMs = target.expiresAtMs ?? Number.POSITIVE_INFINITY
  const isSameTtl = actualMs >= wantedMs - EARLIER_MS_MAX && actualMs <= source.expiresAtMs + LATER_MS_MAX
  return isSameTtl ? undefined : { kind: 'touch', key, condition, ttlSeconds }
}

/** Revision 0 stands for an absent key. */
export function atRevision(revision: number): Write['condition'] {
  return revision === 0 ? { kind: 'absent' } : { kind: 'revision', revision }
}

/** Returns why Flotilla cannot store an entry, or undefined if it can. */
export function limitViolation(key: Key, { value }: Entry): string | undefined {
  if (key === '') return 'the empty key'
  if (key.length > LIMITS.keyBytesMax) return `keys of more than ${LIMITS.keyBytesMax} bytes`
  return value.length > LIMITS.valueBytesMax ? `values of more than ${LIMITS.valueBytesMax} bytes` : undefined
}
