/** The locks of one participant, held from `prepare` to `finish`. See `lock-table.ts` and `lock-codec.ts`. */

import type { Key } from '../../../../shard-map/index.ts'
import { type KeyMap, LIMITS } from '../../../base/index.ts'
import type { KeyRange } from '../../../storage/index.ts'
import type { CachedIntent } from './cached-intent.ts'
import type { KvHolder, LockMode } from './lock-types.ts'

/** All locks of a set are released by one entry. The persisted fields are immutable. */
export interface LockSet {
  readonly holder: KvHolder
  readonly keys: KeyMap<LockMode>
  /** Read-locked ranges. They block all writes, including inserts. */
  readonly ranges: readonly KeyRange[]
  /** The write set in key order, which is the order in which revisions are assigned. Derived, not persisted. */
  readonly written: readonly WrittenKey[]
}

export interface WrittenKey {
  readonly key: Key
  /** The cached intent, which saves `finish` a read. Absent after a restart, split or merge. */
  cached: CachedIntent | undefined
}

export function newLockSet(holder: KvHolder, keys: KeyMap<LockMode>, ranges: readonly KeyRange[]): LockSet {
  const written: WrittenKey[] = []
  for (let i = 0; i < keys.size; i++) {
    const key = keys.keys[i] as Key
    if (keys.values[i] === 'write') written.push({ key, cached: undefined })
  }
  return { holder, keys, ranges, written: written.sort((a, b) => (a.key < b.key ? -1 : 1)) }
}

/** The most bytes of keys that a participant receives in a command without the extended flag. */
export const LARGE_KEY_BYTES = LIMITS.lockBytesMax / 2

/** Whether the lock set counts towards `LIMITS.largeLockBytesMax`. Only an extended command can create one. */
export function isLarge({ keys, written }: LockSet): boolean {
  if (written.length > LIMITS.batchOpsMax) return true
  let bytes = 0
  for (const key of keys.keys) bytes += key.length
  return bytes > LARGE_KEY_BYTES
}
