/**
 * `flotilla/shard-map`: the shard map, its lookups and changes, and the placement planners. The module is pure and has
 * no dependencies. See docs/internals/placement.md.
 */
export { type Applied, applyChange, applyChanges } from './apply.ts'
export type { MapChange } from './change.ts'
export { changeFromPlain, changeToPlain, foreignChange } from './change-codec.ts'
export {
  deltaFromPlain,
  deltaToPlain,
  isUnreadable,
  mapFromPlain,
  mapToPlain,
  type Plain,
  shardFromPlain,
  shardToPlain,
  storeFromPlain,
  storeToPlain,
  type Unreadable,
} from './codec.ts'
export { applyDelta, deltaBetween, type MapDelta } from './delta.ts'
export { compareEpochs, type EpochOrder, epochToText } from './epoch.ts'
export { shardProblems, violations } from './invariants.ts'
export {
  keyFromBytes,
  keyFromPathText,
  keyFromText,
  keyPrefixEnd,
  keySuccessor,
  keyToBytes,
  keyToPathText,
  keyToText,
} from './key.ts'
export {
  covering,
  EMPTY_MAP,
  isBootstrapped,
  isRegistered,
  locate,
  shardById,
  shardCovers,
  shardOverlaps,
  shardsById,
  shardsOnStore,
  storeById,
} from './map.ts'
export { type Backlog, type BacklogSubject, backlogOf } from './plan/backlog.ts'
export {
  type LeaderBalanceInput,
  type LeaderStore,
  type LeaderTransfer,
  type LedShard,
  type PlannedTransfer,
  planLeaderBalance,
} from './plan/balance-leaders.ts'
export {
  BOOTSTRAP_SHARDS_DEFAULT,
  type BootstrapPlan,
  planBootstrap,
  planPlacementShard,
} from './plan/bootstrap.ts'
export { planBoundaries } from './plan/boundaries.ts'
export type { DiskTrend } from './plan/disk-trend.ts'
export { explainShard, explainStore } from './plan/explain.ts'
export { HotSpells } from './plan/hot-spells.ts'
export type { Hold, IndexedShard } from './plan/index-entries.ts'
export {
  type Amounts,
  type Dimension,
  type IndexedStore,
  isAccepting,
  isLost,
  mayNeedSpreading,
} from './plan/index-entries.ts'
export { healthyStore, indexOfMap, type KnownStatistics } from './plan/index-of-map.ts'
export { IndexedSet } from './plan/indexed-set.ts'
export { type AppliedStep, applyStep, isJoint } from './plan/operators/apply-step.ts'
export { planUpkeep, type UpkeepKind, type UpkeepOperator, type UpkeepStep } from './plan/operators/maintenance.ts'
export { type HandRequest, planByHand } from './plan/operators/manual.ts'
export {
  type Decision,
  type Influence,
  type Numbers,
  type OperatorKind,
  type OperatorStep,
  type Plan,
  type PlannedOperator,
  type PlanRefusal,
  type PlanRefusalCode,
  SCHEDULERS,
  type SchedulerName,
  type SplitPlace,
  stepToText,
} from './plan/operators/operator.ts'
export {
  foreignOperator,
  foreignStep,
  operatorFromPlain,
  operatorToPlain,
  stepFromPlain,
  stepToPlain,
} from './plan/operators/operator-codec.ts'
export {
  isStoreOperator,
  planAbandoned,
  planRecommission,
  planStoreOperator,
  type StoreOperator,
  type StorePlan,
  type StoreStep,
  storeStepToText,
} from './plan/operators/store-operator.ts'
export { undoSteps } from './plan/operators/undo.ts'
export { PlacementIndex } from './plan/placement-index.ts'
export { type PlanOptions, type PlanRound, type PlanWatch, planRound } from './plan/round.ts'
export { middleOfLoad } from './plan/schedulers/split.ts'
export {
  type KeySample,
  opsPerSecond,
  PLAN_SETTINGS_DEFAULT,
  type PlanSettings,
  QUIET_SHARD,
  type ShardStatistics,
  type StoreStatistics,
} from './plan/statistics.ts'
export { changeReplicas, mergeShards, type Refusal, type RefusalReason, sameShard, splitShard } from './shard.ts'
export { shown } from './shown.ts'
export { sameStore } from './store-changes.ts'
export {
  type Epoch,
  type Key,
  PLACEMENT_SHARD,
  type Replica,
  type ReplicaId,
  type ReplicaRole,
  type Shard,
  type ShardId,
  type ShardMap,
  type StoreId,
  type StoreInfo,
} from './types.ts'
export { type RejectedReport, updateShards } from './update-shards.ts'
export { withShard } from './view.ts'
