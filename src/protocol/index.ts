/** The internal wire protocol: requests, replies, Raft messages, errors and their codecs. Decoders never throw. */
export { callStore } from './ask-store.ts'
export { type Change, ChangeScan, decodeChanges, encodeChange } from './change-codec.ts'
export type { Decoded, DecodeError } from './decoded.ts'
export { DIAGNOSTICS_TOPICS, type DiagnosticsTopic } from './diagnostics-topics.ts'
export { ERROR_TABLE, type ErrorMeaning, exitCodeOf, isErrorCode } from './error-table.ts'
export {
  draining,
  errorValue,
  internal,
  memoryExhausted,
  notLeader,
  overloaded,
  preconditionFailed,
  staleEpoch,
  timeout,
} from './error-values.ts'
export { type ErrorCode, type ErrorValue, FlotillaError, type Outcome } from './errors.ts'
export {
  ANY_STORE,
  type CommandOutcome,
  decodeOutcome,
  type ExecuteRequest,
  encodeOutcome,
  type MachineCommand,
} from './execute-codec.ts'
export { FieldReader } from './field-reader.ts'
export { incrementFailed } from './increment-error.ts'
export type { Item } from './item.ts'
export type { CommittedParticipant, LockResolver } from './lock-resolver.ts'
export { MapCache } from './map-cache.ts'
export { decodeMembership, encodeMembership } from './membership-codec.ts'
export type { OperateAnswer, OperateRequest } from './operate.ts'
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
} from './positions.ts'
export { isProcessErrorCode, PROCESS_ERRORS } from './process-errors.ts'
export { decodeRaftMessage, encodeRaftMessage, type GroupMessage } from './raft-codec.ts'
export type { FencedStore, InventoryEntry, RecoveryStep, StoreInventory } from './recovery.ts'
export { decodeReply, encodeReply } from './reply-codec.ts'
export { bytesOfItems, storedBytesOf } from './reply-size.ts'
export type {
  Condition,
  FollowedShard,
  FormatsAnswer,
  HotKey,
  LedShard,
  Load,
  PlacementStatus,
  ReplicaDescription,
  ShardDescription,
  ShardStats,
  SilentMember,
  StoreDescription,
  StoreFormats,
  StoreHeartbeat,
  StoreHeartbeatAnswer,
  StoreTime,
} from './reports.ts'
export {
  decodeRequest,
  encodeRequest,
  encodeVouched,
  isLinearizableRead,
  requestsTtls,
  withLifetimes,
  withTrace,
} from './request-codec.ts'
export type {
  ChangesReply,
  ChangesRequest,
  ChangesSection,
  Consistency,
  DecisionRequest,
  Found,
  ListReply,
  ListRequest,
  MembershipStep,
  QueueTicket,
  Reply,
  Request,
  RequestTiming,
  ShardCut,
  ShardRequest,
  Voucher,
} from './requests.ts'
export { decodeSnapshotItem, encodeSnapshotItem, type SnapshotItem } from './snapshot-codec.ts'
export {
  decodeAnnouncement,
  encodeAnnouncement,
  instanceToPlain,
  type ProcessInfo,
  readInstance,
  type StoreInstance,
} from './store-instance.ts'
export {
  type DefortificationNotice,
  decodeSupportItem,
  encodeSupportItem,
  type FortifiedGroup,
  type SupportItem,
  type SupportRequest,
  type SupportResponse,
} from './support-codec.ts'
export { decodeTraceNote, encodeTraceNote, isTraceNote, type TraceNote } from './trace-note-codec.ts'
export type { PinnedReply, RequestedShard, ViewChunkReply, ViewRequest } from './view-requests.ts'
