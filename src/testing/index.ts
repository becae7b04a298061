/**
 * The entry point `flotilla/testing`: a deterministic cluster simulator with fault injection, and checkers for
 * simulated or real histories.
 */

export {
  type Action,
  type AppliedEntry,
  type BatchPlace,
  ClusterChecks,
  type Condition,
  checkHistory,
  checkLinearizable,
  checkTransactions,
  type Electorate,
  type EntryView,
  type EpochView,
  type FoundList,
  formatHistory,
  type HardStateView,
  type HighestUse,
  type History,
  type HistoryFocus,
  type HistoryOptions,
  type LeaseView,
  type LinearizabilityOptions,
  type ListStep,
  type ListTransaction,
  type MapView,
  type Operation,
  type Outcome,
  type ParsedHistory,
  type Problem,
  parseHistory,
  type RangeView,
  type ReplicaView,
  type ResourceView,
  type ScannedItem,
  type ScanPage,
  type ShardView,
  type SnapshotClaim,
  type StaleRead,
  type StoreName,
  type Verdict,
} from './check/index.ts'
export { FAULT_FAMILIES, type FaultFamily } from './nemesis/fault-families.ts'
export { simulate, TICK_MS, TICKS_DEFAULT } from './simulate.ts'
export type { SimulationFailure, SimulationOptions, SimulationResult } from './simulation.ts'
