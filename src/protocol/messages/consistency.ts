/**
 * The messages that compare the replicas of a shard, and those that rebuild a replica from the one that an
 * administrator keeps; see docs/internals/consistency.md.
 */
import { LIMITS } from '../../base/index.ts'
import { encodeKvCommand } from '../../machine/index.ts'
import { NO_HASH_REASONS } from '../cluster/consistency-documents.ts'
import {
  bytes,
  choice,
  count,
  countIn,
  epoch,
  flag,
  list,
  nested,
  nestedList,
  orNull,
  pair,
  record,
  shard,
  text,
  type ValueOf,
  variants,
} from '../encoding/fields.ts'
import { type MessageOf, reply, request } from './declare.ts'

export const CHECKPOINT_ID_MAX = 2 ** 32 - 1

/** Exceeds the revisions that a shard can issue between reading its counter and raising it. */
export const REBUILD_REVISION_GAP = 2 ** 20

/**
 * The log entry at which replicas pin their state: an empty batch, with the id in place of its range epoch. Every
 * release applies it without effect, so it needs no cluster format.
 */
export function checkpointCommand(checkpoint: number): Uint8Array {
  return encodeKvCommand({ kind: 'operations', rangeEpoch: checkpoint, atomic: false, operations: [] })
}

/** A change to the hashed bytes needs a new step in place of `open`. */
const compareStep = variants('what', {
  /** Makes the replica pin and hash its state when it applies the checkpoint. */
  open: { shard: count, isPaced: flag },
  /** A long poll for the hash. */
  poll: {},
  /** Hashes the page of the pinned rows that starts at `from`. Optionally lists its rows, or returns some of them. */
  page: { from: text, withRows: flag, read: list(text) },
  /** `comparedMs` is the wall-clock time of a comparison in which all replicas took part. */
  close: { comparedMs: orNull(count), holdsView: flag },
})
export type CompareStep = ValueOf<typeof compareStep>

const compareResult = variants('what', {
  pending: {},
  none: { reason: choice(NO_HASH_REASONS) },
  /** `shard` is the descriptor at the applied index `index`. `HashedReplicaDocument` describes the rest. */
  hash: { shard, index: count, hash: text, stateHash: text, keys: count, bytes: count, revision: count },
  page: {
    hash: text,
    /** The start of the next page, or undefined after the last. */
    next: orNull(text),
    /** The name and the hash of each row. */
    rows: list(pair(text, text), 2),
    records: nestedList({ row: text, value: bytes, revision: orNull(count), dueMs: orNull(count) }),
  },
})
export type CompareResult = ValueOf<typeof compareResult>
export type ReplicaHash = Extract<CompareResult, { what: 'hash' }>
export type ComparedPage = Extract<CompareResult, { what: 'page' }>

const COMPARE = request('compare', {
  code: 42,
  target: 'service',
  fields: record({ checkpoint: countIn(0, CHECKPOINT_ID_MAX), step: compareStep }),
  replies: [reply('compare', { code: 29, fields: record({ result: compareResult }) })],
})
export type CompareRequest = MessageOf<typeof COMPARE>

const raisedRevision = countIn(0, LIMITS.raisedRevisionMax)

const rebuildStep = variants('kind', {
  /** Changes nothing, and is the only step that ignores the epoch. */
  inspect: {},
  /** Makes the replica compact its change history as soon as its counter has been raised to `revision`. */
  'end-watches': { revision: raisedRevision },
  /** Marks the leader as the kept replica for its term, and makes it send its state to `target`, if there is one. */
  start: { target: orNull(text) },
  /** The target asks the leader for permission to install. The leader first raises the counter to `revision`. */
  release: { target: text, revision: raisedRevision },
  /** Makes the replica raise the counter to `revision` before it proposes anything else as leader. */
  'set-floor': { revision: raisedRevision },
})
export type RebuildStep = ValueOf<typeof rebuildStep>

const rebuildProgress = record({
  target: text,
  state: choice(['running', 'finished', 'failed']),
  /** Why it failed. */
  reason: orNull(text),
})
export type RebuildProgress = ValueOf<typeof rebuildProgress>

const REBUILD_STATE = reply('rebuild', {
  code: 28,
  fields: record({
    /** The replica's revision counter. */
    revision: count,
    /** Whether the replica has led without interruption since a `start` step. */
    isKept: flag,
    /** The latest rebuild from this replica since it started or installed a Raft snapshot. */
    latest: orNull(nested(rebuildProgress)),
  }),
})
export type RebuildReply = MessageOf<typeof REBUILD_STATE>

const REBUILD = request('rebuild', {
  code: 41,
  target: 'service',
  fields: record({ shard: count, epoch, step: rebuildStep }),
  replies: [REBUILD_STATE],
})
export type RebuildRequest = MessageOf<typeof REBUILD>

export const CONSISTENCY_REQUESTS = [COMPARE, REBUILD] as const
