/** The part of the public API of `rocksdb-native` that Flotilla uses. The package has no type declarations. */

import { isError } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import { engineError } from '../engine-error.ts'

/**
 * An empty column family that stops the `rocksdb` package from opening the database. That package cannot read newer
 * table files and would report them as corrupt, which makes a store discard its replicas.
 */
export const GUARD_COLUMN_FAMILY = 'requires-rocksdb-native'

export type RocksConstructor = new (directory: string, options: Record<string, unknown>) => RocksSession

/** A database, or a snapshot of one. String keys are encoded as UTF-8. */
export interface RocksSession {
  ready(): Promise<void>
  /** Takes a snapshot synchronously. On a snapshot, returns another reference to it. */
  snapshot(): RocksSession
  read(options: BatchOptions): { get(key: string): Promise<Buffer | null>; tryFlush(): void }
  write(options: BatchOptions & { readonly sync: boolean }): {
    /** Retains the value until the batch is written. */
    tryPut(key: string, value: Uint8Array): void
    tryDelete(key: string): void
    /** Writes the batch. With `sync`, it resolves when the write-ahead log is durable. */
    flush(): Promise<void>
  }
  iterator(options: {
    gte: string
    lt: string
    reverse: boolean
    values: boolean
    limit: number
    capacity: number
  }): RocksStream
  approximateSize(start: string, end: string): Promise<number>
  compactRange(start: string, end: string): Promise<void>
  /** Flushes the memtable. */
  flush(): Promise<void>
  /** A database waits for its batches and streams. A snapshot stays valid for those that were created from it. */
  close(): Promise<void>
}

interface BatchOptions {
  readonly capacity: number
  readonly autoDestroy: true
}

/** A `streamx` readable stream, which closes after its last record or an error. */
export interface RocksStream {
  on(event: 'data', listener: (record: { readonly key: Buffer; readonly value: Buffer | null }) => void): void
  on(event: 'end', listener: () => void): void
  on(event: 'error', listener: (error: Error) => void): void
}

/** The binding reports most failures as EIO and drops RocksDB's status name, so only the message identifies them. */
const CORRUPTION =
  /corrupt(ed|ion)[ .:]|checksum mismatch|bad (table|block|entry)|truncated block|file size mismatch|file is too short|CURRENT file|contains existing log file|(MANIFEST-\d+|\.sst): No such file/i

/** `action` completes the sentence "the data store could not ...". */
export function rocksError(error: unknown, action: string): DataStoreError {
  // A failed batch wraps the engine's error.
  const cause = isError(error) && error.cause !== undefined ? error.cause : error
  const isCorruption = isError(cause) && CORRUPTION.test(cause.message)
  return engineError(isCorruption ? new Error(`Corruption: ${cause.message}`, { cause }) : cause, action)
}

export function bindingUnavailable(reason: string, cause?: unknown): DataStoreError {
  const text = `the engine 'rocksdb' is unavailable: ${reason}; run: npm install rocksdb-native@3.21`
  return new DataStoreError('ENGINE_UNAVAILABLE', text, { cause })
}
