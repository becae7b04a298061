/** The gateway's response types, under shorter names. */
import type { OperatorDocument } from '../../gateway/documents/index.ts'

export type {
  AccessDocument as Access,
  CallDocument as Call,
  DecisionDocument as Decision,
  EntryDocument as Entry,
  EventDocument as EventRow,
  HeatMapDocument as Heatmap,
  HistoryDocument as History,
  MissingStoreDocument as MissingStore,
  MovementDocument as Movement,
  OpenSnapshotsDocument as OpenSnapshots,
  ReplicaDocument as Replica,
  SchedulerDocument as Scheduler,
  SettingDocument as Setting,
  ShardDocument as Shard,
  SlowRequestDocument as SlowRequest,
  StatusDocument as Status,
  StoreDocument as Store,
  TokenDocument as Token,
  UsageDocument as Usage,
  WatchDocument as Change,
} from '../../gateway/documents/index.ts'
export type Operator = OperatorDocument
export type OperatorStep = OperatorDocument['steps'][number]
