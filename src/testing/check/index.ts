/**
 * History and invariant checkers, used by the simulator, the process tests and `flotilla/testing`. They are pure, so
 * any recorded history can be checked again.
 */
export type { AppliedEntry } from './applied-order.ts'
export { type Audit, checkAudits } from './audits.ts'
export { ClusterChecks } from './cluster-checks.ts'
export type {
  Action,
  BatchPlace,
  Condition,
  History,
  Operation,
  Outcome,
  ScannedItem,
  ScanPage,
  StaleRead,
} from './history.ts'
export { checkHistory, type HistoryOptions } from './history-check.ts'
export { formatHistory, type ParsedHistory, parseHistory } from './history-lines.ts'
export { checkIdempotency, type IdempotentStep } from './idempotency.ts'
export { checkLinearizable, type LinearizabilityOptions } from './linearizability.ts'
export type { FoundList, ListStep, ListTransaction } from './list-history.ts'
export type { HighestUse } from './resource-bounds.ts'
export { checkSnapshots, type SnapshotSeen } from './snapshots.ts'
export type { SnapshotClaim } from './state-equality.ts'
export { checkTransactions } from './transactions.ts'
export { checkTtls, type TtlStep } from './ttls.ts'
export { type HistoryFocus, type Verdict, worstOf } from './verdict.ts'
export type {
  Electorate,
  EntryView,
  EpochView,
  HardStateView,
  LeaseView,
  MapView,
  Problem,
  RangeView,
  ReplicaView,
  ResourceView,
  ShardView,
  StoreName,
} from './views.ts'
export { AppliedChanges, checkWatch, type KeyChange, type WatchRecord } from './watched-changes.ts'
