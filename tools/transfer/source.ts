/** What a migration needs of the database that is left: one adapter for each. */
export interface SourceEntry {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** Milliseconds after which it goes by itself; absent for what stays. */
  readonly expiresInMs?: number | undefined
}

export interface Source {
  /** For people: `etcd`, `the bucket orders`. */
  readonly name: string
  /**
   * From now on each key that changes is told, at least once after its last change. `onGap`: some changes were missed, and only a look at everything finds them. Rejects with CliError where this
   * database tells nobody of changes.
   */
  follow(onChanged: (key: Uint8Array) => void, onGap: () => void): Promise<void>
  /** Everything that is there, in any order; a key may come twice. */
  entries(): AsyncIterable<readonly SourceEntry[]>
  /** What is there now under each of these keys. */
  read(keys: readonly Uint8Array[]): Promise<readonly (SourceEntry | undefined)[]>
  /** What it has and cannot hand over, such as `hash`, and how many of them the latest `entries` met. */
  readonly leftOut: ReadonlyMap<string, number>
  close(): Promise<void>
}

/** How a database is reached, beside its address. */
export interface SourceTls {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
}

/** Keys that one question asks for at most. */
export const READ_KEYS_MAX = 100

export function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return Buffer.from(key.buffer, key.byteOffset, Math.min(key.length, prefix.length)).equals(prefix)
}
