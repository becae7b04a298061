/** Conversions between the forms of a key. A `Key` is the Latin-1 text of the key's bytes, and sorts like the bytes. */
import { type Key, keySuccessor } from '../../shard-map/index.ts'
import { BACKUP_STATUS_PREFIX, bytesToLatin1, LIMITS, latin1ToBytes, prefixEnd } from '../../src/base/index.ts'
import { QUEUE_CATALOG } from '../../src/protocol/coordination/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { percentEncode } from '../cli/index.ts'

export const ALL_KEYS: KeySpan = { start: '', end: undefined }
export const MIRROR_CHECKPOINTS = 'flotilla/mirrors/'
export const FEED_CHECKPOINTS = 'flotilla/feeds/'
/** Ends the key of a collection's definition, as in the recipes, which are too large to load for every command. */
export const DEFINITION = '/_ix/definition'

/** False for the checkpoints of mirrors and feeds and the status of backups, which belong to their own cluster. */
export function isUserKey(key: Key): boolean {
  return (
    !key.startsWith(MIRROR_CHECKPOINTS) && !key.startsWith(FEED_CHECKPOINTS) && !key.startsWith(BACKUP_STATUS_PREFIX)
  )
}

/**
 * Also false for the catalog of queues. It is copied like user keys, but a cluster's own leaders write it, and it outlives
 * deleted queues. It therefore neither makes a target occupied, nor shows that a client has written.
 */
export function isClientKey(key: Key): boolean {
  return isUserKey(key) && !key.startsWith(QUEUE_CATALOG)
}

export function spanOf(prefix: Uint8Array): KeySpan {
  const end = prefixEnd(prefix)
  return { start: bytesToLatin1(prefix), end: end === undefined ? undefined : bytesToLatin1(end) }
}

/** Returns the lowest valid key above `key`, or undefined if there is none. */
export function keyAfter(key: Key): Key | undefined {
  return key.length < LIMITS.keyBytesMax ? keySuccessor(key) : spanOf(latin1ToBytes(key)).end
}

export function keyFromBase64(text: string): Key {
  return Buffer.from(text, 'base64').toString('latin1')
}

export function keyToBase64(key: Key): string {
  return Buffer.from(key, 'latin1').toString('base64')
}

export function jsonKeyOf(key: Key): { readonly key: string; readonly keyEncoding: 'base64' } {
  return { key: keyToBase64(key), keyEncoding: 'base64' }
}

/** Returns the query parameters that select a span. */
export function boundsOf({ start, end }: KeySpan): string[] {
  return [
    ...(start === '' ? [] : [`start=${percentEncode(latin1ToBytes(start))}`]),
    ...(end === undefined ? [] : [`end=${percentEncode(latin1ToBytes(end))}`]),
  ]
}
