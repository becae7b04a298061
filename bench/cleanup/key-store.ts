/** The operations that finding and deleting keys require of a database. Each character of a key is one byte. */

export interface StoredValue {
  readonly value: Uint8Array
  readonly revision: number
}

export interface KeyStore {
  /**
   * Returns the first `limit` keys in [start, end), without their values. An undefined `end` is unbounded. Rejects with
   * the code PERMISSION_DENIED if the token does not cover the range.
   */
  list(start: string, end: string | undefined, limit: number): Promise<readonly string[]>
  get(key: string): Promise<StoredValue | undefined>
  /** Atomically deletes the key if it still has this revision, and returns whether it did. */
  deleteIfUnchanged(key: string, revision: number): Promise<boolean>
  close(): Promise<void>
}

export const PAGE_KEYS = 256

/** The smallest key that sorts after `key`. */
export function successor(key: string): string {
  return `${key}\0`
}

export function hasCode(error: unknown, code: string): boolean {
  return error instanceof Error && 'code' in error && error.code === code
}
