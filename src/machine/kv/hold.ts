/** What one part of a transaction holds in a shard, from `prepare` to `finish`. `lock-table.ts` keeps holds, and `lock-codec.ts` has their bytes. */
import type { Key } from '../../../shard-map/index.ts'
import type { KeyMap } from '../../base/index.ts'
import type { KeyRange } from '../../storage/index.ts'
import type { KvHolder, LockMode } from './lock-types.ts'
import { stagedRow } from './staged.ts'

/** All of it ends with one entry. It never changes. */
export interface KvHold {
  readonly holder: KvHolder
  readonly keys: KeyMap<LockMode>
  /** Where nothing may be written: what was found there, and what was not, is to stay so. */
  readonly ranges: readonly KeyRange[]
  /** The keys that it writes, in the order in which they get their revisions on all replicas, each with the name of its staged row. Follows from the rest, and is not saved. */
  readonly written: readonly { readonly key: Key; readonly row: string }[]
}

export function newHold(holder: KvHolder, keys: KeyMap<LockMode>, ranges: readonly KeyRange[]): KvHold {
  const modes = keys.values
  const written = keys.keys.filter((_, i) => modes[i] === 'write')
  if (written.length > 1) written.sort()
  return { holder, keys, ranges, written: written.map((key) => ({ key, row: stagedRow(key, holder) })) }
}
