/** The port through which the transfer engine reads a database. The adapters are in `sources/`. */
import type { Key } from '../../shard-map/index.ts'
import type { Identity } from './identity.ts'

export interface Entry {
  readonly value: Buffer
  /** An upper bound of the expiry time, on this process's monotonic clock. Undefined without a TTL. */
  readonly expiresAtMs: number | undefined
}

export interface KeyPage {
  readonly keys: readonly Key[]
  /** The cursor of the next page, or undefined at the end. */
  readonly next: string | undefined
}

/** The keys that changed in a source. Values are not buffered: the engine reads the current value of each key. */
export class Changes {
  /** True for a key if one of its changes may have been a deletion. */
  readonly keys = new Map<Key, boolean>()
  /** Some changes were missed, and only a full comparison can find them. */
  hasGap = false

  add(key: Key, mayBeDeletion: boolean): void {
    this.keys.set(key, mayBeDeletion || this.keys.get(key) === true)
  }
}

/**
 * An adapter reports only keys under its prefix. Its methods reject with `CliError`, and can be retried if the exit
 * code is `EXIT.unavailable`.
 */
export interface Source {
  /** For messages, such as `etcd` or `the bucket orders`. */
  readonly name: string
  /** Whether a TTL can be extended without a reported change. The engine then polls each key before it expires. */
  readonly renewsSilently: boolean
  /** The number of keys of each unsupported type, such as `hash`, in the latest listing. */
  readonly unsupported?: ReadonlyMap<string, number>
  identify(): Promise<Identity>
  /** Returns the changes since the previous call. The first call subscribes. */
  changes(): Promise<Changes>
  /** Lists keys in any order. The listing may contain duplicates and deleted keys, but omits no unchanged key. */
  list(cursor: string | undefined): Promise<KeyPage>
  /** Reads the current entries. Undefined means that the key certainly has no supported value. */
  read(keys: readonly Key[]): Promise<readonly (Entry | undefined)[]>
  close(): Promise<void>
}

/** PEM texts. */
export interface SourceTls {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
}
