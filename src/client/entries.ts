import type { Key } from '../../shard-map/index.ts'
import { latin1ToBytes } from '../base/index.ts'
import type { Found } from '../protocol/index.ts'
import type { EntryOf, OwnedBytes } from './types.ts'

/** Converts router results to the public types. */

/**
 * Copies bytes for the caller. An in-process result aliases the store's own memory, and a remote one is a slice of a
 * large frame.
 */
export function ownBytes(bytes: Uint8Array): OwnedBytes {
  return new Uint8Array(bytes)
}

export function entryOf(key: Key, { value, revision, expiresInSeconds }: Found): EntryOf {
  const entry = { key: ownBytes(latin1ToBytes(key)), value: ownBytes(value), revision }
  return expiresInSeconds === undefined ? entry : { ...entry, expiresIn: expiresInSeconds }
}

/** Adds the age bound of a stale read. */
export function withStaleness(entry: EntryOf, stalenessMs: number | string | undefined): EntryOf {
  return stalenessMs === undefined ? entry : { ...entry, stalenessMs: Math.ceil(Number(stalenessMs)) }
}
