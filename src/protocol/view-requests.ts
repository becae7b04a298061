import type { Key, ShardId } from '../../shard-map/index.ts'
import type { Item } from './item.ts'
import type { KeySpan } from './positions.ts'

/**
 * How a snapshot of several shards is taken and read. Its router asks all stores that lead one of them, first to `drain`, then to `pin`: each shard rests from then on, and is pinned when
 * everything that its leader had proposed is applied. When all have answered it asks for `release`: a store says `done` if none of its shards has taken a write since it was pinned, and each still had its leader then. If all
 * say so, the views are the cluster at one moment. Older stores refuse all of these requests, and then nothing has happened.
 */

export interface ShardAsked {
  readonly shard: ShardId
  readonly rangeEpoch: number
}

/**
 * - `release`: the shards go on, and the view may be read if it is sound.
 * - `touch`: somebody still needs the view. Answered like `pin`.
 * - `close`: nobody does.
 */
export const VIEW_STEPS = ['release', 'touch', 'close'] as const

export type ViewRequest =
  /** Done when no transaction is under way in these shards, and little of their data is only in memory. */
  | { readonly kind: 'drain'; readonly shards: readonly ShardAsked[] }
  /**
   * What these shards have in common with the range. They rest for `restMs` at most; 0 where they are all that there is in the range: then nobody rests, the view needs no release, and
   * the steps around this one are left out.
   */
  | {
      readonly kind: 'pin'
      readonly shards: readonly ShardAsked[]
      readonly start: Key
      readonly end: Key | undefined
      readonly restMs: number
      /** May use the capacity reserved for backups. Stores before 0.3.0 ignore it. */
      readonly isBackup?: true
    }
  | { readonly kind: 'view'; readonly view: number; readonly step: (typeof VIEW_STEPS)[number] }
  | { readonly kind: 'read-view'; readonly view: number; readonly keys: readonly Key[] }
  | {
      readonly kind: 'scan-view'
      readonly view: number
      readonly start: Key
      readonly end: Key | undefined
      readonly reverse: boolean
      readonly keysOnly: boolean
      readonly itemsMax: number
      readonly bytesMax: number
    }

export interface PinnedReply {
  readonly kind: 'pinned'
  /** No other view of the cluster has this number. */
  readonly view: number
  /** The highest that one of the shards had given. */
  readonly revision: number
  /** What the view has, ascending and apart from one another. */
  readonly spans: readonly KeySpan[]
}

/** Of the keys that were asked for, those that there were. `expiresInSeconds` counts from the moment of the view. */
export interface ViewItemsReply {
  readonly kind: 'view-items'
  readonly more: boolean
  readonly items: readonly Item[]
}
