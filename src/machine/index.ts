/** The replicated state machines for data shards and the placement driver. See docs/internals/state-machine.md. */
export { ByteReader } from './byte-reader.ts'
export { ByteWriter } from './byte-writer.ts'
export { expandRun } from './expand-run.ts'
export {
  decodeKvCommand,
  encodeKvCommand,
  isAtomicCommand,
  isCleanup,
  isRangeDelete,
  type MalformedCommand,
  transactionStepOf,
  withLargerSlice,
  withTouchRevision,
} from './kv/command.ts'
export { commandFootprint, commandKeys, type Footprint } from './kv/command-keys.ts'
export { hasTouchRevision } from './kv/extended-commands.ts'
export { type ReceiptConflict, receiptConflictOf } from './kv/idempotency/receipts.ts'
export { blockOf } from './kv/ingest-command.ts'
export { KvMachine, type KvShard } from './kv/kv-machine.ts'
export { canonicalState } from './kv/machine-state.ts'
export { limitedBytesOf, withReadLimit } from './kv/read-limit.ts'
export { decodeRecord, encodeExpiringRecord, encodeRecord, RECORD_HEAD_BYTES, recordRevision } from './kv/record.ts'
export {
  rangeResultBytes,
  readFailedIncrement,
  readRangeResult,
  readWireResults,
  wireResultsBytes,
  writeFailedIncrement,
  writeRangeResult,
  writeWireResults,
} from './kv/result-codec.ts'
export { type Access, accessOf, blockingLocks, excludes, invalidates, NO_ACCESS, overwrites } from './kv/txn/access.ts'
export { isInvalidated } from './kv/txn/early-validation.ts'
export { holderBytes, readHolder, writeHolder } from './kv/txn/lock-codec.ts'
export type { LockConflict, LockTable } from './kv/txn/lock-table.ts'
export {
  ATTEMPT_ID_CHARS,
  type KvAttempt,
  type KvHolder,
  type ParticipantId,
  type PreparedParticipant,
  type TransactionRecord,
} from './kv/txn/lock-types.ts'
export { excessOf as transactionExcess } from './kv/txn/transaction-codec.ts'
export {
  attemptOfRow,
  COMMIT_RETENTION_MS,
  decodeTransactionRecord,
  transactionRecordRow,
} from './kv/txn/transaction-record.ts'
export type {
  Comparison,
  InstanceReceipts,
  KvCheck,
  KvCommand,
  KvCommit,
  KvCondition,
  KvExpiry,
  KvIdempotency,
  KvIdempotentWrite,
  KvOperation,
  KvOperationResult,
  KvRangeCheck,
  KvReceipt,
  KvRecord,
  KvResult,
  KvTransaction,
  KvWrite,
} from './kv/types.ts'
export type { FoundKey, MachineData, NeededRange, Needs, StateMachine, TransactionStep } from './machine.ts'
export { pack, unpack } from './msgpack.ts'
export { decodeMsgpack, type MsgpackFailure, type MsgpackRules } from './msgpack-decoder.ts'
export { encodePlacementCommand, readSettings } from './placement/command.ts'
export { clearFindings, inconsistentShards, recordFinding, type SettingChanges } from './placement/findings.ts'
export { isForgotten, recordForgotten } from './placement/forgotten-stores.ts'
export { formatInUse, raiseFormat } from './placement/formats.ts'
export { assignIdentity, clusterIdentityIn } from './placement/identity.ts'
export { shardsChangedBy, shardsOf, startedStepCount } from './placement/operator-table.ts'
export type {
  OperatorEnd,
  OperatorRecord,
  StartedOperator,
  StepRecord,
  WantedLearner,
} from './placement/operator-types.ts'
export { PlacementMachine } from './placement/placement-machine.ts'
export type { ClusterConfig, ConfigChange, JsonValue, PlacementCommand, PlacementResult } from './placement/types.ts'
export { UnreadableStateError } from './unreadable-state.ts'
