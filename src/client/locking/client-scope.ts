/** Gives recipes access to the leases and bulk reads of a client, through any number of namespaces. */
import type { Key } from '../../../shard-map/index.ts'
import type { KeyRange } from '../../base/index.ts'
import type { LookUp } from '../internals.ts'
import type { ClientWorld } from '../transactions.ts'
import type { EntryOf, Lock, LockOptions, RequestOptions, ScanOptions } from '../types.ts'
import type { Locks } from './locks.ts'

export const CLIENT_SCOPE: unique symbol = Symbol.for('flotilla.client')

export interface ClientScope {
  readonly namespace: Uint8Array
  readonly world: ClientWorld
  readonly locks: Locks
  /** Reads up to 1,000 keys, which include any namespace, with their revisions and TTLs. */
  getEntries(keys: readonly Key[], options: RequestOptions): Promise<(Omit<EntryOf, 'key'> | undefined)[]>
  /**
   * Scans keys, which include any namespace, with one request. Returns undefined unless that gave the whole result from
   * a single point in time, as a snapshot would. The limit must be positive.
   */
  scanAtOnce(options: ScanOptions): Promise<EntryOf[] | undefined>
  readonly lookUp: LookUp
  /** A range of one shard around a key, if earlier calls have revealed one. It may be outdated, and includes any namespace. */
  cachedShard(key: Key): KeyRange | undefined
  /** Runs an acquisition so that closing a namespace cancels it, or releases its lock. */
  track<Held extends { readonly lock?: Lock }>(
    options: LockOptions,
    acquire: (options: LockOptions) => Promise<Held>,
  ): Promise<Held>
}

/** Throws if the client is closed. Returns undefined for an application's own implementation of `Client`. */
export function clientScopeOf(client: object): ClientScope | undefined {
  return (client as { [CLIENT_SCOPE]?: () => ClientScope | undefined })[CLIENT_SCOPE]?.()
}
