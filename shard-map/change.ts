/**
 * The commands that modify a shard map; `apply.ts` validates and applies them. They are replicated through the
 * placement driver's Raft log, so applying them must not depend on time or randomness.
 */
import type { Epoch, Key, Replica, ReplicaId, Shard, ShardId, StoreId, StoreInfo } from './types.ts'

export type MapChange =
  /** Creates the initial shards and stores. Allowed only once. */
  | {
      readonly kind: 'bootstrap'
      readonly placement: Shard
      readonly shards: readonly Shard[]
      readonly stores: readonly StoreInfo[]
    }
  /**
   * Registers a running store or, with an empty incarnation, a store that will join later. New labels are added, but
   * existing labels take precedence because an administrator may have changed them.
   */
  | { readonly kind: 'register-store'; readonly store: StoreInfo }
  /** Updates a store's address and version if its incarnation matches. Cannot change its labels or state. */
  | {
      readonly kind: 'update-store'
      readonly store: StoreId
      readonly incarnation: string
      readonly address: string
      readonly version: string
    }
  /** null removes a label. */
  | { readonly kind: 'label-store'; readonly store: StoreId; readonly labels: Readonly<Record<string, string | null>> }
  | { readonly kind: 'set-store-state'; readonly store: StoreId; readonly state: StoreInfo['state'] }
  | { readonly kind: 'forget-store'; readonly store: StoreId }
  /**
   * A batch of descriptors reported by the shards' own groups, which are authoritative. Newer descriptors replace those
   * they overlap, and older ones are ignored. The map learns of completed splits and merges this way.
   */
  | { readonly kind: 'update-shards'; readonly shards: readonly Shard[] }
  | {
      readonly kind: 'split'
      readonly shard: ShardId
      readonly epoch: Epoch
      readonly key: Key
      readonly rightId: ShardId
      readonly rightReplicas: readonly ReplicaId[]
    }
  /** The left shard absorbs the right one and keeps its id. */
  | {
      readonly kind: 'merge'
      readonly left: ShardId
      readonly leftEpoch: Epoch
      readonly right: ShardId
      readonly rightEpoch: Epoch
    }
  | {
      readonly kind: 'change-replicas'
      readonly shard: ShardId
      readonly epoch: Epoch
      readonly replicas: readonly Replica[]
    }
