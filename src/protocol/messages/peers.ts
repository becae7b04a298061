/** The requests that concern a store or the cluster as a whole. */
import { DISK_STATES, LIMITS } from '../../base/index.ts'
import { instanceToPlain, readInstance, type StoreInstance } from '../cluster/store-instance.ts'
import {
  choice,
  count,
  countIn,
  flag,
  gate,
  handWritten,
  json,
  list,
  marker,
  measure,
  nested,
  optional,
  orNull,
  pair,
  record,
  shardMapOrNull,
  text,
} from '../encoding/fields.ts'
import { DONE, reply, request } from './declare.ts'
import { clusterConfig, leaders } from './heartbeat.ts'

/** Append only: a topic is encoded as its index. `write-parts` is the latency breakdown of a slow write. */
export const DIAGNOSTICS_TOPICS = ['write-parts', 'slow', 'events', 'history', 'network', 'snapshots', 'audit'] as const

export type DiagnosticsTopic = (typeof DIAGNOSTICS_TOPICS)[number]

const instance = nested(handWritten<StoreInstance>(instanceToPlain, readInstance))

export const PEER_REQUESTS = [
  /**
   * Returns the shard map if it is newer than `since`. Any store responds from its cache. With `isConfirmed`, the
   * placement driver responds linearizably, with any map that differs from `since` or from the tag `cachedMap`. The
   * leaders in the reply are hints.
   */
  request('map', {
    code: 3,
    target: 'store',
    fields: record({ since: count, isConfirmed: gate(marker), cachedMap: optional(text) }),
    replies: [reply('map', { code: 5, fields: record({ map: shardMapOrNull, leaders }) })],
  }),
  request('allocate-ids', {
    code: 9,
    target: 'driver',
    // An unbounded count in the log would exhaust the id space on all replicas at once.
    fields: record({ count: countIn(0, LIMITS.idsPerRequestMax) }),
    replies: [reply('allocate-ids', { code: 10, fields: record({ first: count }) })],
  }),
  /** Pushes the cluster settings. An older version is ignored, but still identifies the placement leader. */
  request('learn-settings', { code: 19, target: 'store', fields: record({ config: clusterConfig }), replies: [DONE] }),
  /** Returns the store's cached settings. It is sent only to stores whose frames have a watermark, which know it. */
  request('cached-settings', {
    code: 47,
    target: 'store',
    fields: record({}),
    replies: [reply('cached-settings', { code: 30, fields: record({ config: clusterConfig }) })],
  }),
  /** Flushes applied writes, then compacts the log of the group `compact`, if given. */
  request('upkeep', { code: 20, target: 'store', fields: record({ compact: orNull(count) }), replies: [DONE] }),
  /** Announces the sender's graceful shutdown or return. The reply is DRAINING if the recipient is stopping too. */
  request('store-leaves', {
    code: 21,
    target: 'store',
    fields: record({ store: text, isBack: flag }),
    replies: [DONE],
  }),
  /**
   * Reports the sender's disk state and, by shard id, its sizes of the shards that the recipient leads. Sent repeatedly
   * while the disk is in its reserve, and once on recovery.
   */
  request('store-room', {
    code: 22,
    target: 'store',
    fields: record({ store: text, state: choice(DISK_STATES), bytes: list(pair(count, measure), 2) }),
    replies: [DONE],
  }),
  /**
   * Sent by a starting process, from a temporary address, to find the known instance of `store`. There is none if the
   * store is unknown.
   */
  request('identify', {
    code: 23,
    target: 'store',
    fields: record({ store: text }),
    replies: [reply('identity', { code: 15, fields: record({ instance: orNull(instance) }) })],
  }),
  /** A diagnostics query, which lets any gateway show the whole cluster. The store that serves it validates it. */
  request('recall', {
    code: 26,
    target: 'store',
    fields: record({ what: choice(DIAGNOSTICS_TOPICS), query: json }),
    replies: [reply('recall', { code: 18, fields: record({ document: json }) })],
  }),
] as const
