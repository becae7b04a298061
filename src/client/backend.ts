/** The port between `BaseClient` and its two transports, a router and HTTP. All arguments are already validated. */

import type { Key } from '../../shard-map/index.ts'
import type { KeyRange } from '../base/index.ts'
import type { KvOperation } from '../machine/index.ts'
import type { OperationName } from '../protocol/coordination/index.ts'
import type { Consistency, MachineCommand } from '../protocol/index.ts'
import type { LookupRequest, LookupResponse, TxnRequest, WatchRequest, WriteCallOptions } from '../router/index.ts'
import type { AdminRequest } from './admin/index.ts'
import type { BatchResult, EntryOf, OwnedBytes, TxnResult, WatchEvent } from './types.ts'

export interface CallContext {
  /** Whether the caller chose `idempotencyKey`, so that an earlier call may have used it. */
  readonly hasCallerKey?: boolean
  readonly limits: { readonly timeoutMs?: number; readonly signal?: AbortSignal }
  readonly traceparent: string | undefined
  readonly consistency: Consistency
  readonly idempotencyKey: string | undefined
}

export type CommitOptions = Pick<WriteCallOptions, 'revisions' | 'turn'>

export type Operation<Kind extends KvOperation['kind']> = Extract<KvOperation, { readonly kind: Kind }>

export interface ScanRange {
  readonly start: Key
  readonly end: Key | undefined
  readonly reverse: boolean
  readonly limit: number
  /** Returns entries with empty values. */
  readonly keysOnly?: boolean
}

export type DeletedRange = Pick<ScanRange, 'start' | 'end'> & { readonly limit?: number | undefined }

/** The reads that live data and snapshots have in common. */
export interface Reader {
  getMany(keys: readonly Key[], call: CallContext): Promise<(OwnedBytes | undefined)[]>
  /** Fetches each page on demand. */
  scan(range: ScanRange, call: CallContext): AsyncIterable<readonly EntryOf[]>
  lookUp(request: LookupRequest, call: CallContext): Promise<LookupResponse>
  close(): Promise<void>
}

export interface SnapshotReader extends Reader {
  readonly id: string
}

export interface Backend extends Reader {
  /** True if it learns of a new cluster only when that rejects a call. */
  readonly followsOnRejection?: boolean
  get(key: Key, call: CallContext): Promise<OwnedBytes | undefined>
  getEntry(key: Key, call: CallContext): Promise<EntryOf | undefined>
  /** Reads keys with their revisions and TTLs. */
  getEntries(keys: readonly Key[], call: CallContext): Promise<(Omit<EntryOf, 'key'> | undefined)[]>
  /** Reads one page. Returns undefined unless it has the whole result, and shows a single point in time. */
  scanAtOnce(range: ScanRange, call: CallContext): Promise<EntryOf[] | undefined>
  put(operation: Operation<'put'>, call: CallContext): Promise<{ readonly revision: number }>
  increment(operation: Operation<'increment'>, call: CallContext): Promise<number>
  touch(operation: Operation<'touch'>, call: CallContext): Promise<boolean>
  delete(operation: Operation<'delete'>, call: CallContext): Promise<boolean>
  count(range: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<number>
  deleteRange(range: DeletedRange, call: CallContext): Promise<number>
  batch(operations: readonly KvOperation[], atomic: boolean, call: CallContext): Promise<BatchResult[]>
  txn(request: TxnRequest, commit: CommitOptions, call: CallContext): Promise<TxnResult>
  execute(command: MachineCommand, call: CallContext): Promise<unknown>
  /** See `Router.coordinate`. */
  coordinate(name: OperationName, target: Key, fields: object, call: CallContext): Promise<object>
  /** See `ClientScope.cachedShard`. */
  cachedShard(key: Key): KeyRange | undefined
  admin(request: AdminRequest): Promise<unknown>
  snapshot(range: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<SnapshotReader>
  /** `begin` must be called in the iterator's first step, so that validation errors reject that step. */
  watch(begin: () => readonly [WatchRequest, CallContext]): AsyncIterableIterator<WatchEvent>
}

/** A backend serves one cluster. `replace` receives the backend of each cluster that replaces it. */
export type OpenBackend = (replace: (successor: Backend) => void) => Backend
