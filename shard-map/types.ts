/**
 * The immutable data types of the shard map. See `map.ts` for lookups, `apply.ts` for changes and `invariants.ts` for
 * validation.
 */

/** A byte string stored as Latin-1 text, one code unit per byte, so that `<` compares keys in byte order. */
export type Key = string
export type ShardId = number
export type StoreId = string
export type ReplicaId = number

/** The id of the placement driver's Raft group. Its shard holds no user keys. */
export const PLACEMENT_SHARD: ShardId = 1

/** The version of a shard descriptor. Replica changes increase `membership`; splits and merges increase `range`. */
export interface Epoch {
  readonly membership: number
  readonly range: number
}

/** In a joint configuration, `incoming` votes only in the new voter set and `outgoing` only in the old one. */
export type ReplicaRole = 'voter' | 'learner' | 'incoming' | 'outgoing'

export interface Replica {
  /** Unique in the cluster and never reused. */
  readonly id: ReplicaId
  readonly store: StoreId
  readonly role: ReplicaRole
}

export interface Shard {
  readonly id: ShardId
  /** Inclusive; '' is the lowest key. */
  readonly start: Key
  /** Exclusive; undefined means unbounded. */
  readonly end: Key | undefined
  readonly epoch: Epoch
  readonly replicas: readonly Replica[]
}

export interface StoreInfo {
  readonly id: StoreId
  /** The `host:port` of the store's gateway, or empty if it has none. */
  readonly address: string
  readonly labels: Readonly<Record<string, string>>
  /** The random id of the data directory, used to detect a store that lost its data. Empty until the store joins. */
  readonly incarnation: string
  readonly version: string
  readonly state: 'registered' | 'up' | 'draining' | 'decommissioning' | 'gone'
}

/** Invariant: `shards` is sorted by start key and covers every key exactly once. It excludes the placement shard. */
export interface ShardMap {
  /** Increases with every change. The empty map has version 0. */
  readonly version: number
  readonly placement: Shard | undefined
  readonly shards: readonly Shard[]
  readonly stores: readonly StoreInfo[]
}
