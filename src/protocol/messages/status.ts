/** The requests that describe stores, shards and the placement driver's view of the cluster. */
import type { ShardMap, StoreId } from '../../../shard-map/index.ts'
import { DISK_STATES } from '../../base/index.ts'
import {
  choice,
  converted,
  count,
  dictionary,
  flag,
  json,
  list,
  marker,
  measure,
  nested,
  nestedList,
  nullable,
  omittable,
  optional,
  orDefault,
  orNull,
  pair,
  record,
  shard,
  shardMapOrNull,
  storeInfo,
  text,
  trailing,
  type ValueOf,
} from '../encoding/fields.ts'
import { reply, request } from './declare.ts'
import { leaders } from './heartbeat.ts'

const load = nested(record({ readsPerSecond: measure, writesPerSecond: measure }))

/** Undefined if unknown. */
const disk = omittable(
  orNull(
    nested(
      record({ capacityBytes: measure, availableBytes: measure, reserveBytes: measure, state: choice(DISK_STATES) }),
    ),
  ),
)

const replica = record({
  store: text,
  role: choice(['voter', 'learner']),
  matchIndex: nullable(count),
  state: nullable(choice(['probe', 'replicate', 'snapshot'])),
})
export type ReplicaDescription = ValueOf<typeof replica>

const followedShard = record({
  shard: count,
  term: count,
  commitIndex: count,
  appliedIndex: count,
  /** Undefined until the size has been estimated. */
  size: converted(
    record({ bytes: orNull(measure), keys: orNull(measure) }),
    ({ bytes, keys }) => (bytes === undefined || keys === undefined ? undefined : { bytes, keys }),
    (size) => ({ bytes: size?.bytes, keys: size?.keys }),
  ),
  /** The time since the replica last knew a leader, or 0 if it knows one. */
  leaderlessMs: measure,
})
/** A follower's view of a shard, used when the shard has no leader. */
export type FollowedShard = ValueOf<typeof followedShard>

const ledShard = record({
  shard,
  leader: orNull(text),
  term: count,
  commitIndex: count,
  appliedIndex: count,
  replicas: list(nested(replica)),
  bytes: measure,
  keys: measure,
  load,
  /** If the shard is frozen, the merge target's descriptor at prepare time. */
  merging: orNull(shard),
  /** The most recently absorbed shards. */
  absorbed: orDefault(list(count), []),
  /** False until `bytes` and `keys` have been estimated. */
  isSized: omittable(orDefault(flag, true)),
})

/** A leader's view of a shard. If no leader responds, the descriptor comes from the map and all statistics are 0. */
export interface ShardDescription extends ValueOf<typeof ledShard> {
  /** If no leader responds, the most up-to-date member that does. */
  readonly lastKnown?: (FollowedShard & { readonly store: StoreId }) | undefined
}

const condition = record({
  /** A finding code. A newer release may send unknown ones. */
  code: text,
  detail: text,
  /** The affected replicas, if the problem is confined to some. */
  shards: omittable(
    converted(
      list(count),
      (ids) => ids,
      (ids = []) => ids,
    ),
  ),
  /** The store that has the problem, if that is not the reporting one. */
  peer: trailing(text),
})
/** A problem that only the process itself can observe. The health model turns it into a finding. */
export type Condition = ValueOf<typeof condition>

const tokenPolicy = choice(['required', 'waived', 'missing'])
/** Whether a gateway requires tokens. `waived` means that it allows anonymous clients or verifies certificates instead. */
export type TokenPolicy = ValueOf<typeof tokenPolicy>

const storeDescription = record({
  info: storeInfo,
  replicas: count,
  leaders: count,
  bytes: measure,
  load,
  /** The replication lag of each other store in entries, over the groups that this store leads. */
  lag: dictionary(list(pair(text, count), 2)),
  uptimeSeconds: measure,
  /** The reasons why the store is not ready, if any. */
  notReady: list(text),
  disk,
  /** False shortly after startup, until `bytes` has been estimated. */
  isSized: omittable(orDefault(flag, true)),
  conditions: optional(list(nested(condition))),
  /** Omitted by a store that serves no HTTP clients. */
  tokenPolicy: optional(tokenPolicy),
  /** The newest format that the store reads, and the cluster's as far as it knows. An outdated store omits them. */
  formats: trailing(nested(record({ reads: count, inUse: count }))),
})
export type StoreDescription = ValueOf<typeof storeDescription>

/** A store learns a peer's release from this reply, so it must decode that of every release. */
const DESCRIPTION = reply('describe', {
  code: 6,
  fields: record({
    store: nested(storeDescription),
    shards: list(nested(ledShard)),
    /** The requested shards that this store follows. */
    followed: omittable(orDefault(list(nested(followedShard)), [])),
    /** The requested shards that this store leads, in reply to `leadersOnly`. */
    terms: trailing(nestedList({ shard: count, term: count })),
  }),
})

const settingDifference = record({ name: text, stores: list(text) })
/** A placement setting, and the stores whose configuration differs from its value in force. */
export type SettingDifference = ValueOf<typeof settingDifference>

const placementStatus = record({
  term: count,
  leader: text,
  /** Undefined if the caller's cached map is current. */
  map: shardMapOrNull,
  leaders,
  stores: nestedList({
    id: text,
    liveness: choice(['up', 'suspect', 'down']),
    lastHeartbeatAgoMs: measure,
    replicas: count,
    bytes: measure,
    load,
    uptimeSeconds: measure,
    /** From the store's last heartbeat. */
    disk,
  }),
  /** The configured replication factor. */
  replicas: optional(count),
  differingSettings: optional(list(nested(settingDifference))),
})

export interface PlacementStatus extends ValueOf<typeof placementStatus> {
  readonly map: ShardMap
}

export const STATUS_REQUESTS = [
  /**
   * Describes the store and the given shards that it leads, or all of them if `shards` is empty. With `leadersOnly`,
   * the reply has `terms` instead of `shards`.
   */
  request('describe', {
    code: 4,
    target: 'store',
    fields: record({ shards: list(count), leadersOnly: trailing(marker) }),
    replies: [DESCRIPTION],
  }),
  /** Debug view of one replica on this store. */
  request('describe-replica', {
    code: 5,
    target: 'store',
    fields: record({ shard: count }),
    replies: [reply('describe-replica', { code: 7, fields: record({ replica: json }) })],
  }),
  /** `cachedMap` is the `mapTagOf` the caller's map. */
  request('placement-status', {
    code: 8,
    target: 'driver',
    fields: record({ cachedMap: trailing(text) }),
    replies: [reply('placement-status', { code: 9, fields: record({ status: placementStatus }) })],
  }),
] as const

/** Identifies a map, as an HTTP entity tag does. The version alone can repeat after a new bootstrap. */
export function mapTagOf({ version, stores }: ShardMap): string {
  return [version, ...stores.map(({ incarnation }) => incarnation)].join('/')
}
