/** The public client, over a router or over HTTP. */

export type {
  Admin,
  ChangeOptions,
  ClusterStatus,
  OperatorStatus,
  SendAdmin,
  ShardStatus,
  StoreStatus,
} from './admin/index.ts'
export { invalid, invalidArgument, isPrintableAscii, toBytes, toKey, toList, toRange, toValue } from './arguments.ts'
export type { Backend, CallContext, Operation } from './backend.ts'
export { checkOptions } from './check-options.ts'
export { openHttpClient, toGatewayUrls } from './http/connect.ts'
export { base64, bytesOf } from './http/documents.ts'
export { type BulkResult, HttpBackend, HttpClient, type PageRequest } from './http/http-client.ts'
export { problemError, responseError } from './http/requests.ts'
export { type CommitHooks, type LookUp, leaseOf, snapshotScopeOf, TX_SCOPE, txScopeOf } from './internals.ts'
export { type ClientScope, clientScopeOf } from './locking/client-scope.ts'
export { defineMachine, toJsonText } from './machines.ts'
export { toDelta } from './operations.ts'
export { rejectUnknownFields, throwIfAborted, toCallOptions } from './options.ts'
export type { CallObserver, ObservedCall } from './request-trace.ts'
export { RouterClient } from './router-client.ts'
export { Attempt } from './transaction-attempt.ts'
export type { ClientWorld } from './transactions.ts'
export { toTxn } from './txn.ts'
export type {
  AnyMachine,
  BatchOperation,
  BatchResult,
  Bytes,
  Client,
  CountOptions,
  DeleteRangeOptions,
  EntryOf,
  IncrementOptions,
  Lock,
  LockOptions,
  Machine,
  OwnedBytes,
  PutOptions,
  ReadOptions,
  RequestOptions,
  ScanOptions,
  Signal,
  Snapshot,
  SnapshotOptions,
  SnapshotScanOptions,
  SnapshotView,
  TouchOptions,
  TransactOptions,
  Tx,
  TxnCondition,
  TxnOptions,
  TxnRequest,
  TxnResult,
  TxView,
  View,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './types.ts'
export { type Codec, jsonCodec, keyText } from './views/codecs.ts'
export { KeyPrefix } from './views/key-prefix.ts'
export { mapIterator } from './views/map-iterator.ts'
export type { Schema } from './views/schema.ts'
export { TxBase, type TxIncrement } from './views/tx-base.ts'
export { randomName, webWorld } from './web-world.ts'
