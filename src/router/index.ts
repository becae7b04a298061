/**
 * The router sends requests by key to the leader of the key's shard, and retries where that is safe. The gateway and
 * the public client are built on it.
 */

export { authorized, requireAuthority } from './authority.ts'
export type { Channel, LocalStore } from './channel.ts'
export { type AdminHooks, DRIVER_WAIT_MS } from './cluster-admin.ts'
export { createRouter } from './create-router.ts'
export { FollowingRouter } from './following-router.ts'
export { raiseRevisions } from './raise-revisions.ts'
export { deadlineOf, until } from './route.ts'
export type { RoutingContext } from './routing-context.ts'
export type {
  AdminRouter,
  Authority,
  BatchItemResponse,
  CallAccount,
  CallOptions,
  CallWitness,
  CommitRequest,
  CommitResponse,
  DeleteRangeResponse,
  Detour,
  GetResponse,
  LookupEntry,
  LookupRequest,
  LookupResponse,
  PositionConsistency,
  Router,
  ScanRequest,
  ScanResponse,
  Served,
  ShardLeadership,
  Snapshot,
  SnapshotScan,
  StoreRouter,
  StreamPosition,
  TxnCondition,
  TxnRequest,
  TxnResponse,
  Watch,
  WatchEvent,
  WatchRequest,
  WriteCallOptions,
  WriteResponse,
} from './types.ts'
export { tokenCoverage, tokenReaches, tokenRevision } from './watch/compare-tokens.ts'
