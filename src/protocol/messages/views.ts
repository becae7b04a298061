/**
 * The protocol of cross-shard snapshots. The router sends `admit-barrier`, `drain` and `pin`, in turn, to the leaders
 * of all shards. `pin` starts a write barrier and pins a view once all earlier proposals are applied. When all stores
 * have responded, the router sends `release`. A store confirms it only if its shards kept their leader and accepted no
 * write since the pin. If all confirm, the views form one point-in-time snapshot.
 */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import {
  bound,
  bytes,
  checked,
  choice,
  count,
  countIn,
  element,
  flag,
  flatList,
  gate,
  key,
  list,
  marker,
  optional,
  orNull,
  record,
  SPAN,
  text,
  trailing,
} from '../encoding/fields.ts'
import { type Item, itemsBytes, readItems, readTtls, TTL_BYTES, writeItems, writeTtls } from '../kv/item-codec.ts'
import { binaryReply, DONE, type MessageOf, reply, request } from './declare.ts'

const PINNED = reply('pinned', {
  code: 22,
  fields: record({
    /** Unique in the cluster. */
    view: count,
    /** The highest revision of the pinned shards. */
    revision: count,
    /** The ranges in the view, sorted and disjoint. */
    spans: flatList(SPAN),
    cut: gate(
      record({
        /** The upper bound of cluster time. */
        clusterMs: count,
        /** The first key and the revision of each shard, in no order. */
        shards: flatList({ start: bound, revision: count }),
      }),
    ),
    /** As many of the further views as the store's limits allow. Each is closed and discarded on its own. */
    furtherViews: trailing(list(count)),
  }),
})
export type PinnedReply = MessageOf<typeof PINNED>

/** The requested keys that exist in the view. `expiresInSeconds` is relative to the time of the snapshot. */
export interface ViewItemsReply {
  readonly kind: 'view-items'
  readonly more: boolean
  readonly items: readonly Item[]
}

/** 1 more, the items, and their TTLs (`item-codec.ts`). */
const VIEW_ITEMS = binaryReply<ViewItemsReply>('view-items', {
  code: 23,
  size: ({ items }) => 1 + itemsBytes(items) + TTL_BYTES * items.length,
  write: (writer, { more, items }) => {
    writeTtls(writeItems(writer.flag(more), items), items)
    return writer
  },
  read: (reader) => {
    const more = reader.flag()
    const items = readItems(reader)
    readTtls(reader, items)
    return { kind: 'view-items', more, items }
  },
})

/** Encoded records; see `src/chunks/encode.ts`. */
export interface ViewChunkReply {
  readonly kind: 'view-chunk'
  readonly keys: number
  /** The size of the packed records. */
  readonly rawBytes: number
  /** Both keys are empty if there are no records. */
  readonly first: Key
  readonly last: Key
  readonly more: boolean
  readonly checksum: number
  readonly bytes: Uint8Array
}

/** 1 more, 4 keys, 4 raw bytes, 8 checksum, 2 length, first key, 2 length, last key, 4 length, bytes. */
const VIEW_CHUNK = binaryReply<ViewChunkReply>('view-chunk', {
  code: 24,
  size: ({ first, last, bytes }) => 25 + first.length + last.length + bytes.length,
  write: (writer, { more, keys, rawBytes, checksum, first, last, bytes }) => {
    writer.flag(more).u32(keys).u32(rawBytes).u53(checksum)
    return writer.u16(first.length).latin1(first).u16(last.length).latin1(last).u32(bytes.length).bytes(bytes)
  },
  read: (reader) => ({
    kind: 'view-chunk',
    more: reader.flag(),
    keys: reader.u32(),
    rawBytes: reader.u32(),
    checksum: reader.u53(),
    first: reader.latin1(reader.u16()),
    last: reader.latin1(reader.u16()),
    bytes: reader.bytes(reader.u32()),
  }),
})

const TURN = reply('turn', {
  code: 43,
  fields: record({
    /** The transaction has taken over an older one's turn, and is this much older from now on. */
    gainedMs: count,
    /** The position in the command of a read that is outdated. */
    invalidated: orNull(count),
  }),
})

const shards = flatList({ shard: count, rangeEpoch: count })

const SNAPSHOT_REQUESTS = [
  /** Completes when these shards have little unflushed data and are due for a barrier. Blocks nothing. */
  request('admit-barrier', { code: 44, target: 'store', fields: record({ shards }), replies: [DONE] }),
  /**
   * Completes when a rejected transaction can be retried: the shard has no barrier, and it is the transaction's turn.
   * A ticket without a command gives up the turn.
   */
  request('await-barrier', {
    code: 45,
    target: 'store',
    fields: record({
      shard: count,
      ticket: gate(
        record({ id: count, isReturning: flag, startedMs: count, ageMs: count, remainingMs: count, workMs: count }),
      ),
      /** A `transaction` command with the keys that it reads and writes in this shard. */
      command: gate(bytes),
      takesLocks: trailing(flag),
    }),
    replies: [DONE, TURN],
  }),
  /**
   * Rejects new transactions until the `pin` arrives, and completes when these shards have none in progress. `round`
   * names an admitted round.
   */
  request('drain', { code: 30, target: 'store', fields: record({ shards, round: count }), replies: [DONE] }),
  /** Ends the `drain` of a round that has failed, and closes the views that it has pinned. */
  request('end-drain', { code: 46, target: 'store', fields: record({ round: count }), replies: [DONE] }),
  /**
   * Pins the shards' part of the range, with a write barrier of at most `restMs`. It is 0 if these shards cover the
   * whole range; then there is no barrier, and `drain` and `release` are skipped.
   */
  request('pin', {
    code: 31,
    target: 'store',
    fields: record({
      shards,
      ...SPAN,
      restMs: count,
      /** May use the capacity reserved for backups. */
      isBackup: optional(marker),
      /** The access token whose share of the store's limits is charged. */
      tokenName: optional(orNull(text)),
      /** The round that this pin belongs to. The pin ends its `drain`, if any. */
      round: optional(count),
      /** Asks for more views of the same state, one for each further caller. */
      furtherViews: optional(count),
    }),
    replies: [PINNED],
  }),
  /**
   * Returns a `pinned` reply without a view, and keeps the shards' change history. Unless `isLinearizable` is set, the
   * store does not confirm its leadership, so that idle shards stay quiescent.
   */
  request('revisions', {
    code: 38,
    target: 'store',
    fields: record({ shards, ...SPAN, isLinearizable: flag }),
    replies: [PINNED],
  }),
  /**
   * - `release` ends the write barrier, and validates all views of the same `pin`.
   * - `touch` keeps the view alive, and has the same reply as `pin`.
   * - `close` discards the view.
   */
  request('view', {
    code: 32,
    target: 'store',
    fields: record({ view: count, step: choice(['release', 'touch', 'close']) }),
    replies: [DONE, PINNED],
  }),
  request('read-view', {
    code: 33,
    target: 'store',
    fields: record({ view: count, keys: checked(list(key), (keys) => keys.length <= LIMITS.batchOpsMax) }),
    replies: [VIEW_ITEMS],
  }),
  request('scan-view', {
    code: 34,
    target: 'store',
    // With a zero limit the scan would make no progress.
    fields: record({ view: count, ...SPAN, reverse: flag, keysOnly: flag, itemsMax: countIn(1), bytesMax: countIn(1) }),
    replies: [VIEW_ITEMS],
  }),
  /** Reads the first chunk of a range for a backup. With `isPaced`, it yields to foreground requests. */
  request('export-view', {
    code: 35,
    target: 'store',
    fields: record({ view: count, ...SPAN, encoding: choice(['ndjson', 'binary', 'checksum']), isPaced: flag }),
    replies: [VIEW_CHUNK],
  }),
  /** Gives up a range of the view for good, so that the store need not keep its old values. */
  request('discard-view-range', {
    code: 43,
    target: 'store',
    fields: record({ view: count, ...SPAN }),
    replies: [DONE],
  }),
] as const
export type ViewRequest = MessageOf<(typeof SNAPSHOT_REQUESTS)[number]>

/** Completes when the store's foreground latency allows this many bytes of bulk writes. */
const ADMIT_INGEST = request('admit-ingest', {
  code: 36,
  target: 'store',
  fields: record({
    bytes: element((fields) => Math.min(fields.count(), LIMITS.batchBytesMax)),
    /** The shard that will receive them. */
    shard: optional(count),
  }),
  replies: [DONE],
})

export const VIEW_REQUESTS = [...SNAPSHOT_REQUESTS, ADMIT_INGEST] as const
