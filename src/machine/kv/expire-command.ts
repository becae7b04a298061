/**
 * Encodes `expire`, which a shard leader proposes for expiry index entries whose time has passed.
 *
 *   0   1  format: 4
 *   1   1  flags: 1 includes metadata rows
 *   2   4  range epoch
 *   6   2  number of rows
 *   8   6  the leader's lower bound of cluster time
 *   14     each row: 6 expiry time, 2 key length, 1 is a metadata row (only with flag 1), key
 *
 * For a metadata row, the key is the row name without its prefix.
 */
import { assert, isMetadataRow, LIMITS, METADATA_ROWS } from '../../base/index.ts'
import { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import type { KvCommand, KvExpiry } from './types.ts'

export const FORMAT_EXPIRE = 4
const HEADER_BYTES = 14
const ROW_HEADER_BYTES = 8
export const FLAG_METADATA = 1
/** Escaping can double the length of a key, and the id of a deduplication record follows it. */
const METADATA_ROW_CHARS_MAX = 2 * (LIMITS.keyBytesMax + 1) + 2 + 2 + LIMITS.idempotencyKeyCharsMax

type Expire = KvCommand & { kind: 'expire' }

export function encodeExpire({ rangeEpoch, clockMs, rows }: Expire): Uint8Array {
  assert(rows.length <= LIMITS.expireKeysMax, `too many keys in an expire command: ${rows.length}`)
  const hasMetadata = rows.some(({ key }) => isMetadataRow(key))
  let bytes = HEADER_BYTES
  for (const { key } of rows) bytes += ROW_HEADER_BYTES + key.length + (hasMetadata && !isMetadataRow(key) ? 1 : 0)
  const writer = new ByteWriter(bytes)
    .u8(FORMAT_EXPIRE)
    .u8(hasMetadata ? FLAG_METADATA : 0)
    .u32(rangeEpoch)
    .u16(rows.length)
    .u48(clockMs)
  for (const { key, dueMs } of rows) {
    const isMetadata = isMetadataRow(key)
    const name = isMetadata ? key.slice(METADATA_ROWS.length) : key
    writer.u48(dueMs).u16(name.length)
    if (hasMetadata) writer.flag(isMetadata)
    writer.latin1(name)
  }
  return writer.finish()
}

/** Returns the command or an error message. */
export function decodeExpire(bytes: Uint8Array): Expire | string {
  const flags = bytes[1] as number
  if (flags > FLAG_METADATA) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const count = reader.u16()
  const clockMs = reader.u48()
  if (count > LIMITS.expireKeysMax) return `${count} keys, at most ${LIMITS.expireKeysMax}`
  const rows: KvExpiry[] = []
  let hasMetadata = false
  for (let i = 0; i < count; i++) {
    const dueMs = reader.u48()
    const keyBytes = reader.u16()
    const isMetadata = flags === FLAG_METADATA && reader.flag()
    if (keyBytes < 1 || keyBytes > (isMetadata ? METADATA_ROW_CHARS_MAX : LIMITS.keyBytesMax))
      return `invalid key length ${keyBytes}`
    if (dueMs > clockMs) return `expiry time ${dueMs} is after the command time ${clockMs}`
    hasMetadata ||= isMetadata
    const name = reader.latin1(keyBytes)
    rows.push({ key: isMetadata ? METADATA_ROWS + name : name, dueMs })
  }
  if (hasMetadata !== (flags === FLAG_METADATA)) return 'the metadata flag does not match the rows'
  if (!reader.isComplete) return 'the length does not match the contents'
  return { kind: 'expire', rangeEpoch, clockMs, rows }
}
