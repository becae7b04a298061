/** The names of partitions, and their place in the key space: `COLLECTION/p/HASH/NAME/`. */
import { utf8DecodeLossy, utf8Encode } from '../../base/index.ts'

export const PARTITIONS = '/p/'
/** Escaped, a name still leaves most of a key for ids and fields. */
const NAME_BYTES_MAX = 512
export const PARTITION_VALUES = `a string of 1 to ${NAME_BYTES_MAX} bytes or a safe integer`
const HASH_CHARS = 4

/** Returns undefined unless the value can name a partition. */
export function toPartitionName(value: unknown): string | undefined {
  if (Number.isSafeInteger(value)) return String(value)
  if (typeof value !== 'string' || value === '' || !value.isWellFormed()) return undefined
  return 3 * value.length <= NAME_BYTES_MAX || utf8Encode(value).length <= NAME_BYTES_MAX ? value : undefined
}

/** The prefix of a partition's keys, without its final slash. */
export function partitionPath(collection: string, name: string): string {
  const hash = (crc32(utf8Encode(name)) & 0xffff).toString(16).padStart(HASH_CHARS, '0')
  return `${collection}${PARTITIONS}${hash}/${name.replaceAll('%', '%25').replaceAll('/', '%2F')}`
}

/** Returns undefined unless the key lies in a partition of the collection. */
export function partitionOfKey(collection: string, key: Uint8Array): string | undefined {
  const text = utf8DecodeLossy(key)
  const start = collection.length + PARTITIONS.length + HASH_CHARS + 1
  const name = text.slice(start, text.indexOf('/', start)).replaceAll('%2F', '/').replaceAll('%25', '%')
  return name !== '' && text.startsWith(`${partitionPath(collection, name)}/`) ? name : undefined
}

/** As in zlib, which browsers lack. */
function crc32(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (0xedb88320 & -(crc & 1))
  }
  return ~crc
}
