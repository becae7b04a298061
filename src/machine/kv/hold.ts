/** What one part of a transaction holds in a shard, from `prepare` to `finish`. `lock-table.ts` keeps holds, and `lock-codec.ts` has their bytes. */
import type { Key } from '../../../shard-map/index.ts'
import { appended, type KeyMap, sortBy } from '../../base/index.ts'
import type { KeyRange } from '../../storage/index.ts'
import type { KeptRecord } from './kept-record.ts'
import type { KvHolder, LockMode } from './lock-types.ts'

/** All of it ends with one entry. What is saved of it never changes. */
export interface KvHold {
  readonly holder: KvHolder
  readonly keys: KeyMap<LockMode>
  /** Where nothing may be written: what was found there, and what was not, is to stay so. */
  readonly ranges: readonly KeyRange[]
  /** The keys that it writes, in the order in which they get their revisions on all replicas. Follows from the rest, and is not saved. */
  readonly written: readonly WrittenKey[]
}

export interface WrittenKey {
  readonly key: Key
  /** With this `finish` need not read anything; see `parts.ts`. A hold that was restored, cut or joined has none. */
  kept: KeptRecord | undefined
}

export function newHold(holder: KvHolder, keys: KeyMap<LockMode>, ranges: readonly KeyRange[]): KvHold {
  let written: WrittenKey[] = []
  for (let i = 0; i < keys.size; i++) {
    const key = keys.keys[i] as Key
    if (keys.values[i] === 'write') written = appended(written, { key, kept: undefined })
  }
  return { holder, keys, ranges, written: sortBy(written, keyOf) }
}

function keyOf({ key }: WrittenKey): Key {
  return key
}
