/** The place of a collection and of its partitions in the key space, as in `docs/internals/collections.md`. */
import { byteString, utf8Bytes, utf8Text } from '../kv/keys.ts'

export interface CollectionName {
  /** Includes any namespace. */
  readonly collection: Uint8Array
  readonly partition?: string | undefined
}

/** The prefix of the keys, without its final slash. */
export function pathOf({ collection, partition }: CollectionName): Uint8Array {
  if (partition === undefined) return collection
  const hash = (crc32(utf8Bytes(partition)) & 0xffff).toString(16).padStart(4, '0')
  const escaped = partition.replaceAll('%', '%25').replaceAll('/', '%2F')
  return Uint8Array.from([...collection, ...utf8Bytes(`/p/${hash}/${escaped}`)])
}

/** The prefix that lists the records. Undefined if the name is not text. */
export function prefixOf(name: CollectionName): string | undefined {
  const path = utf8Text(pathOf(name))
  return path && `${path}/`
}

/** The inverse of `pathOf`. A path names a partition only if its hash is right. */
export function nameOf(path: Uint8Array): CollectionName {
  const text = byteString(path)
  const [suffix, escaped] = /\/p\/[0-9a-f]{4}\/([^/]+)$/.exec(text) ?? []
  if (suffix === undefined || escaped === undefined) return { collection: path }
  const partition = utf8Text(path.subarray(-escaped.length))?.replaceAll('%2F', '/').replaceAll('%25', '%')
  const name = { collection: path.subarray(0, -suffix.length), partition }
  return byteString(pathOf(name)) === text ? name : { collection: path }
}

function crc32(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (0xedb88320 & -(crc & 1))
  }
  return ~crc
}
