/** The input of the health model: what one process could learn about the cluster. */
import type { Replica, Shard, ShardId, ShardMap, StoreId } from '../../../shard-map/index.ts'
import type {
  Condition,
  ConsistencyDocument,
  PlacementStatus,
  StoreDescription,
  TokenPolicy,
} from '../../protocol/index.ts'
import type {
  BackupDocument,
  FeedDocument,
  MovementDocument,
  StoreDocument,
  StoreNetworkDocument,
} from '../documents/index.ts'

export interface ClusterState {
  readonly map: ShardMap
  /** The stores that are expected to be running. */
  readonly stores: readonly StoreState[]
  /** May include the placement group. */
  readonly leaderless: readonly ShardId[]
  /** Undefined if the placement driver did not respond. */
  readonly driver: Pick<PlacementStatus, 'replicas' | 'differingSettings'> | undefined
  /** The value of `placement.leaderZone` in this process. */
  readonly leaderZone?: string | undefined
  readonly network: readonly StoreNetworkDocument[]
  /** Undefined if the placement driver did not report them. */
  readonly movements?: readonly MovementDocument[] | undefined
  readonly consistency?: ConsistencyDocument | undefined
  readonly backups: readonly BackupDocument[]
  readonly feeds: readonly FeedDocument[]
  readonly observer: {
    readonly id: string
    readonly hasStore: boolean
    readonly network: Omit<StoreNetworkDocument, 'store'> | undefined
    /** The conditions of a storeless gateway. */
    readonly conditions: readonly Condition[]
    readonly tokenPolicy?: TokenPolicy | undefined
  }
}

export interface StoreState extends Pick<StoreDocument, 'answers' | 'labels' | 'disk'> {
  readonly id: StoreId
  readonly formats?: StoreDescription['formats']
  readonly tokenPolicy?: TokenPolicy | undefined
  readonly conditions: readonly Condition[]
}

/** Every shard, the placement driver's own first. */
export function allShards(map: ShardMap): readonly Shard[] {
  return map.placement === undefined ? map.shards : [map.placement, ...map.shards]
}

export function isVoter(replica: Replica): boolean {
  return replica.role === 'voter' || replica.role === 'incoming'
}

export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1
}
