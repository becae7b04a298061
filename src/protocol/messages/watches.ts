/**
 * The long poll and the initial scan of watches. Polls are frequent, so they are encoded by hand.
 *
 *   changes request  [shard, range epoch, feed, with previous, bytesMax, waitMs, [start, revision + 1, ...],
 *                     [start, end or null, ...], true with expiry times?]
 *   changes reply    1 more, 2 number of sections, each: 1 has an end, 2 length of start, 2 length of end,
 *                    8 revision, 4 length of changes, start, end, changes (`change-codec.ts`)
 *   list reply       1 more, 8 revision, items (`item-codec.ts`)
 */
import { LIMITS } from '../../base/index.ts'
import type { ByteReader, ByteWriter } from '../../machine/index.ts'
import type { FieldReader } from '../encoding/field-reader.ts'
import { count, countIn, handWritten, record, SPAN } from '../encoding/fields.ts'
import { type Item, itemsBytes, readItems, writeItems } from '../kv/item-codec.ts'
import type { KeySpan, Position, Positions } from '../watch/positions.ts'
import type { RequestedShard } from './data.ts'
import { binaryReply, type MessageOf, request } from './declare.ts'

/** A bound may be the successor of the longest key. */
const BOUND_BYTES_MAX = LIMITS.keyBytesMax + 1
const SECTION_HEADER_BYTES = 17

/**
 * A long-poll request for a shard's changes after a position. Any replica with change history responds as soon as there
 * are changes, or after `waitMs`. An empty reply is confirmed with the leader after the request arrived.
 * WATCH_COMPACTED applies only to this replica; another may still have the history.
 */
export interface ChangesRequest extends RequestedShard {
  readonly kind: 'changes'
  /** Identifies a sequence of polls. A new request with the same id supersedes the pending one. */
  readonly feed: number
  /** Whether to include previous values. */
  readonly withPrevious: boolean
  /** Whether to include expiry times. */
  readonly withExpiry?: true
  /** The first change is returned even if it exceeds this. */
  readonly bytesMax: number
  readonly waitMs: number
  /**
   * Covers all requested keys. If empty, the request only returns the leader's current revision or, with `spans`,
   * announces that they are watched. Those may be unsorted and overlap, and any replica responds at once.
   */
  readonly after: Positions
  /** The watched ranges, sorted and disjoint. */
  readonly spans: readonly KeySpan[]
}

/** All changes in a span after the requested position and through `revision`, in revision order. */
export interface ChangesSection extends KeySpan {
  readonly revision: number
  /** Concatenated outputs of `encodeChange`. */
  readonly changes: Uint8Array
}

export interface ChangesReply {
  readonly kind: 'changes'
  /** False if the sections reach the replica's applied state. */
  readonly more: boolean
  /** Must be processed in order. Empty if a newer poll superseded this one. */
  readonly sections: readonly ChangesSection[]
}

export interface ListReply {
  readonly kind: 'list'
  readonly more: boolean
  readonly revision: number
  readonly items: readonly Item[]
}

const CHANGES = request('changes', {
  code: 24,
  target: 'store',
  fields: handWritten(changesToPlain, readChangesRequest),
  replies: [
    binaryReply('changes', { code: 16, size: changesReplyBytes, write: writeChangesReply, read: readChangesReply }),
  ],
})

/** A linearizable page of a watch's initial scan. The reply has the shard revision that the page reflects. */
const LIST = request('list', {
  code: 25,
  target: 'store',
  // With a zero limit the scan would make no progress.
  fields: record({ shard: count, rangeEpoch: count, ...SPAN, itemsMax: countIn(1), bytesMax: countIn(1) }),
  replies: [
    binaryReply<ListReply>('list', {
      code: 17,
      size: ({ items }) => 9 + itemsBytes(items),
      write: (writer, { more, revision, items }) => writeItems(writer.flag(more).u53(revision), items),
      read: (reader) => ({ kind: 'list', more: reader.flag(), revision: reader.u53(), items: readItems(reader) }),
    }),
  ],
})
export type ListRequest = MessageOf<typeof LIST>

export const WATCH_REQUESTS = [CHANGES, LIST] as const

function changesToPlain(request: ChangesRequest): readonly unknown[] {
  return [
    request.shard,
    request.rangeEpoch,
    request.feed,
    request.withPrevious,
    request.bytesMax,
    request.waitMs,
    request.after.flatMap(({ start, revision }) => [start, revision + 1]),
    request.spans.flatMap(({ start, end }) => [start, end ?? null]),
    ...(request.withExpiry ? [true] : []),
  ]
}

function readChangesRequest(fields: FieldReader): ChangesRequest {
  return {
    kind: 'changes',
    shard: fields.count(),
    rangeEpoch: fields.count(),
    feed: fields.count(),
    withPrevious: fields.flag(),
    bytesMax: fields.count(),
    waitMs: fields.count(),
    after: fields.flat(2, (pair): Position => ({ start: pair.bound(), revision: pair.count() - 1 })),
    spans: fields.flat(2, (pair) => pair.span()),
    ...(fields.optional(() => fields.flag()) ? { withExpiry: true } : {}),
  }
}

function changesReplyBytes({ sections }: ChangesReply): number {
  let bytes = 3
  for (const { start, end, changes } of sections)
    bytes += SECTION_HEADER_BYTES + start.length + (end?.length ?? 0) + changes.length
  return bytes
}

function writeChangesReply(writer: ByteWriter, { more, sections }: ChangesReply): ByteWriter {
  writer.flag(more).u16(sections.length)
  for (const { start, end, revision, changes } of sections) {
    const endText = end ?? ''
    writer
      .flag(end !== undefined)
      .u16(start.length)
      .u16(endText.length)
      .u53(revision)
      .u32(changes.length)
      .latin1(start)
      .latin1(endText)
      .bytes(changes)
  }
  return writer
}

function readChangesReply(reader: ByteReader): ChangesReply {
  const more = reader.flag()
  const count = reader.u16()
  const sections: ChangesReply['sections'][number][] = []
  for (let i = 0; i < count && !reader.failed; i++) {
    const hasEnd = reader.flag()
    const startBytes = reader.u16()
    const endBytes = reader.u16()
    const revision = reader.u53()
    const changesBytes = reader.u32()
    if (startBytes > BOUND_BYTES_MAX || endBytes > BOUND_BYTES_MAX || (!hasEnd && endBytes > 0)) reader.fail()
    const start = reader.latin1(startBytes)
    const end = reader.latin1(endBytes)
    sections.push({ start, end: hasEnd ? end : undefined, revision, changes: reader.bytes(changesBytes) })
  }
  return { kind: 'changes', more, sections }
}
