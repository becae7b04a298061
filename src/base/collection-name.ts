/** The CLI and the gateway address a collection by its full name: a namespace, followed by the collection's name. */
import { latin1ToBytes, utf8Decode } from './bytes.ts'

/** The arguments of `Client.namespace` and `new Collection`. */
export interface CollectionName {
  readonly namespace: Uint8Array
  readonly name: string
}

/**
 * A name is text without a slash. A namespace can be any bytes, and need not end with a slash. `fullName` has one
 * character per byte. Returns undefined if it does not end with a name.
 */
export function splitCollectionName(fullName: string): CollectionName | undefined {
  const bytes = latin1ToBytes(fullName)
  for (let start = fullName.lastIndexOf('/') + 1; start < bytes.length; start++) {
    const name = utf8Decode(bytes.subarray(start))
    if (name !== undefined) return { namespace: bytes.subarray(0, start), name }
  }
  return undefined
}
