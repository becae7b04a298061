/** The internal wire protocol: requests, replies, Raft messages, errors and their codecs. Decoders never throw. */
export { decodeMsgpack, type MsgpackFailure, type MsgpackRules } from '../machine/index.ts'
export { callStore } from './call-store.ts'
export {
  BEACON_TOPICS,
  type Beacon,
  decodeBeacon,
  encodeBeacon,
  provisionalIdentity,
  sharesIncarnation,
} from './cluster/beacon.ts'
export {
  type ComparisonDocument,
  type ComparisonReport,
  type ConsistencyDocument,
  type DifferencesDocument,
  type InconsistencyDocument,
  inconsistencyDocuments,
  NO_HASH_REASONS,
  type NoHashReason,
  type RowVersionDocument,
} from './cluster/consistency-documents.ts'
export { isKeptRangeSetting, type KeptRange, keptRangeChange, keptRangesIn } from './cluster/kept-ranges.ts'
export { MapCache } from './cluster/map-cache.ts'
export {
  decodeAnnouncement,
  encodeAnnouncement,
  instanceToPlain,
  type ProcessInfo,
  readInstance,
  type StoreInstance,
} from './cluster/store-instance.ts'
export { invalidField, isOperationName, OPERATION_FIELDS, type OperationField } from './coordination/fields.ts'
export type { Decoded, DecodeError } from './encoding/decoded.ts'
export { FieldReader } from './encoding/field-reader.ts'
export { ERROR_TABLE, type ErrorMeaning, exitCodeOf, isErrorCode } from './errors/error-table.ts'
export {
  draining,
  errorValue,
  internal,
  isFromOlderStore,
  memoryExhausted,
  notLeader,
  overloaded,
  preconditionFailed,
  staleEpoch,
  timeout,
  tokenExpired,
  tokenListOutdated,
  tokenRevoked,
} from './errors/error-values.ts'
export { clusterReplaced, type ErrorCode, type ErrorValue, FlotillaError, type Outcome } from './errors/errors.ts'
export { IdentityError } from './errors/identity-error.ts'
export { incrementFailed } from './errors/increment-error.ts'
export { isProcessErrorCode, PROCESS_ERRORS } from './errors/process-errors.ts'
export type { Item } from './kv/item-codec.ts'
export {
  CHECKPOINT_ID_MAX,
  type ComparedPage,
  type CompareRequest,
  type CompareResult,
  type CompareStep,
  checkpointCommand,
  REBUILD_REVISION_GAP,
  type RebuildProgress,
  type RebuildReply,
  type RebuildRequest,
  type RebuildStep,
  type ReplicaHash,
} from './messages/consistency.ts'
export type { Consistency, Found, RequestedShard, RequestTiming, Ticket, Voucher } from './messages/data.ts'
export { type DeleteOrigin, isRenewal, ORIGIN_CHARS_MAX } from './messages/data.ts'
export {
  ANY_STORE,
  type CommandOutcome,
  decodeOutcome,
  type ExecuteRequest,
  encodeOutcome,
  type MachineCommand,
} from './messages/execute.ts'
export type {
  FormatsResponse,
  HotKey,
  LedShard,
  Load,
  ShardStats,
  SilentMember,
  StoreFormats,
  StoreHeartbeat,
  StoreHeartbeatResponse,
  StoreTime,
} from './messages/heartbeat.ts'
export type { CommittedParticipant, DecisionRequest, LockResolver } from './messages/locks.ts'
export type { OperateRequest, OperateResponse } from './messages/operate.ts'
export { DIAGNOSTICS_TOPICS, type DiagnosticsTopic } from './messages/peers.ts'
export type { MembershipStep, ShardCut, ShardRequest } from './messages/shard-changes.ts'
export {
  type Condition,
  type FollowedShard,
  mapTagOf,
  type PlacementStatus,
  type ReplicaDescription,
  type SettingDifference,
  type ShardDescription,
  type StoreDescription,
  type TokenPolicy,
} from './messages/status.ts'
export type { CompactStoreReply } from './messages/store-compaction.ts'
export {
  isReplyTo,
  type KindFor,
  kindsFor,
  type Reply,
  type ReplyTo,
  type Request,
  type RequestKind,
  type RequestOf,
  unexpectedReply,
} from './messages/table.ts'
export type { FencedStore, InventoryEntry, RecoveryStep, StoreInventory } from './messages/unsafe-recovery.ts'
export type { PrefixUsage, UsageReply, UsageRequest } from './messages/usage.ts'
export type { PinnedReply, ViewChunkReply, ViewRequest } from './messages/views.ts'
export type { ChangesReply, ChangesRequest, ChangesSection, ListReply, ListRequest } from './messages/watches.ts'
export { decodeRaftMessage, encodeRaftMessage, type GroupMessage } from './replication/raft-codec.ts'
export { decodeSnapshotItem, encodeSnapshotItem, type SnapshotItem } from './replication/snapshot-codec.ts'
export {
  type DefortificationNotice,
  decodeSupportItem,
  encodeSupportItem,
  type FortifiedGroup,
  type SupportItem,
  type SupportRequest,
  type SupportResponse,
} from './replication/support-codec.ts'
export { decodeTraceNote, encodeTraceNote, isTraceNote, type TraceNote } from './replication/trace-note-codec.ts'
export { bytesOfItems, decodeReply, encodeReply, storedBytesOf } from './reply-codec.ts'
export {
  decodeRequest,
  encodeRequest,
  encodeVouched,
  isLinearizableRead,
  withTrace,
} from './request-codec.ts'
export { type Change, ChangeScan, decodeChanges, encodeChange, encodeExpiry } from './watch/change-codec.ts'
export { InterestIndex } from './watch/interest-index.ts'
export {
  changeWithin,
  commonSpan,
  type KeySpan,
  lowestWithin,
  type Position,
  type Positions,
  positionAt,
  positionsWithin,
  raiseWithin,
  UNREAD,
} from './watch/positions.ts'
