/** The replicated state machines for data shards and the placement driver. See docs/internals/state-machine.md. */
export { ByteReader } from './byte-reader.ts'
export { ByteWriter } from './byte-writer.ts'
export {
  commandRangeEpoch,
  decodeKvCommand,
  encodeKvCommand,
  isAtomicCommand,
  type MalformedCommand,
} from './kv/command.ts'
export { commandKeys, commandSpan } from './kv/command-keys.ts'
export { isOvertaken } from './kv/comparison.ts'
export { attemptOfRow, COMMITTED_KEPT_MS, decisionRow, decodeDecision } from './kv/decision.ts'
export { KvMachine, type KvShard } from './kv/kv-machine.ts'
export { holderBytes, readHolder, writeHolder } from './kv/lock-codec.ts'
export type { LockTable, Met } from './kv/lock-table.ts'
export type { KvAttempt, KvDecision, KvHolder, KvPartName, KvPreparedPart } from './kv/lock-types.ts'
export { ATTEMPT_ID_CHARS } from './kv/lock-types.ts'
export { decodeRecord, encodeRecord, RECORD_HEAD_BYTES, recordRevision } from './kv/record.ts'
export { excessOf as transactionExcess } from './kv/transaction-codec.ts'
export type {
  Comparison,
  KvCheck,
  KvCommand,
  KvCommit,
  KvCondition,
  KvDue,
  KvOnce,
  KvOperation,
  KvOperationResult,
  KvRangeCheck,
  KvRecord,
  KvRepeatable,
  KvResult,
  KvTransaction,
  KvWrite,
} from './kv/types.ts'
export type { FoundKey, MachineData, NeededRange, Needs, StateMachine, TransactionStep } from './machine.ts'
export { pack, unpack } from './msgpack.ts'
export { encodePlacementCommand, readSettings } from './placement/command.ts'
export { FORMATS_SETTING, formatInUse, raiseFormat } from './placement/formats.ts'
export { shardsOf, stepsBegun } from './placement/operator-book.ts'
export type {
  OperatorEnd,
  OperatorRecord,
  StartedOperator,
  StepRecord,
  WantedLearner,
} from './placement/operator-types.ts'
export { PlacementMachine } from './placement/placement-machine.ts'
export { rangesMadeBy } from './placement/range-changes.ts'
export type { ClusterConfig, ConfigChange, JsonValue, PlacementCommand, PlacementResult } from './placement/types.ts'
export { UnreadableStateError } from './unreadable-state.ts'
