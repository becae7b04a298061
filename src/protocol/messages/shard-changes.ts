/** The requests with which the placement driver inspects and changes a shard. All go to the shard's leader. */
import {
  count,
  epoch,
  type Field,
  handWritten,
  key,
  list,
  nested,
  orNull,
  record,
  shard,
  text,
  type ValueOf,
  variants,
} from '../encoding/fields.ts'
import { DONE, type MessageOf, reply, request } from './declare.ts'

/** The shard's current descriptor, followed by any new shards of a split. */
const SHARDS = reply('shards', { code: 11, fields: record({ shards: list(shard) }) })

/**
 * One step of a membership change (Raft §6). A voter is first demoted by joint consensus and then removed as a learner.
 */
const membershipStep = variants('kind', {
  /** `replica` must be an unused id allocated by the placement driver. */
  'add-learner': { store: text, replica: count },
  /** Rejected while a store in `promote` is more than `lagEntriesMax` entries behind. */
  'enter-joint': {
    promote: list(text),
    demote: list(text),
    lagEntriesMax: count,
    /** The minimum number of remaining voters, normally the replication factor. */
    votersMin: count,
  },
  'leave-joint': {},
  'remove-learner': { store: text },
})
export type MembershipStep = ValueOf<typeof membershipStep>

/** A split point. `key` starts a new shard, whose replica ids are in the order of the parent's replicas. */
const cut = record({ key, shard: count, replicas: list(count) })
export type ShardCut = ValueOf<typeof cut>

const AT_EPOCH = { shard: count, epoch }
const CHANGE = { target: 'store', replies: [SHARDS] } as const

/**
 * If `epoch` is outdated, the leader returns STALE_EPOCH. These requests are idempotent: a change that is already
 * applied is reported as done.
 */
export const SHARD_CHANGES = [
  request('change-membership', { code: 10, ...CHANGE, fields: record({ ...AT_EPOCH, step: nested(membershipStep) }) }),
  /** Keys in ascending order. */
  request('split', { code: 11, ...CHANGE, fields: record({ ...AT_EPOCH, cuts: list(nested(cut)) }) }),
  /** Freezes the right shard of a merge. The merge can commit only while `target` keeps its current epoch. */
  request('prepare-merge', { code: 12, ...CHANGE, fields: record({ ...AT_EPOCH, target: shard }) }),
  /** Makes the left shard absorb `source`, the descriptor returned by `prepare-merge`. */
  request('commit-merge', { code: 13, ...CHANGE, fields: record({ ...AT_EPOCH, source: shard }) }),
  /**
   * Ensures before a rollback that the left shard can no longer absorb `source` at `epoch`. Rejected if it already has.
   */
  request('fence-merge', { code: 14, ...CHANGE, fields: record({ ...AT_EPOCH, source: count }) }),
  /** Unfreezes the right shard. `target` is the descriptor returned by `fence-merge`. */
  request('rollback-merge', { code: 15, ...CHANGE, fields: record({ ...AT_EPOCH, target: shard }) }),
] as const
export type ShardRequest = MessageOf<(typeof SHARD_CHANGES)[number]>

/** Sent as a flag. */
const splitPolicy: Field<'size' | 'load'> = handWritten(
  (by) => (by === 'size' ? [] : [true]),
  (fields) => (fields.optional(() => fields.flag()) === true ? 'load' : 'size'),
)

export const SHARD_REQUESTS = [
  request('transfer-leader', {
    code: 6,
    target: 'store',
    fields: record({ shard: count, store: text }),
    replies: [DONE],
  }),
  /** A linearizable read of the shard descriptor. `merged` says that the shard was absorbed by `into`. */
  request('read-shard', {
    code: 16,
    target: 'store',
    fields: record({ shard: count }),
    replies: [SHARDS, reply('merged', { code: 13, fields: record({ into: count }) })],
  }),
  /** Finds a key that divides the shard's bytes or requests about evenly. The shard may have none. */
  request('find-middle', {
    code: 17,
    target: 'store',
    fields: record({ shard: count, by: splitPolicy }),
    replies: [reply('middle', { code: 12, fields: record({ key: orNull(key) }) })],
  }),
] as const
