/** The public client, over a router or over HTTP. */
export { HttpClient } from './http/http-client.ts'
export { decodeLock } from './lock-value.ts'
export { RouterClient } from './router-client.ts'
export type { ClientWorld } from './transactions.ts'
export type {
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
  PutOptions,
  ReadOptions,
  RequestOptions,
  ScanOptions,
  Snapshot,
  SnapshotOptions,
  SnapshotScanOptions,
  TouchOptions,
  TransactOptions,
  Tx,
  TxnCondition,
  TxnOptions,
  TxnRequest,
  TxnResult,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './types.ts'
