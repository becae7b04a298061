/** Encodes the records in a reply: 4 count, then for each 2 key length, 8 revision, 4 value length, key, value. */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import type { ByteReader, ByteWriter } from '../../machine/index.ts'

/** A record in a reply. `value` is empty for a keys-only request. */
export interface Item {
  readonly key: Key
  readonly value: Uint8Array
  readonly revision: number
  readonly expiresInSeconds?: number
}

/** If remaining TTLs are requested, they follow the last item, with this many bytes each. */
export const TTL_BYTES = 4

export function itemsBytes(items: readonly Item[]): number {
  let bytes = 4
  for (const { key, value } of items) bytes += 14 + key.length + value.length
  return bytes
}

export function writeItems(writer: ByteWriter, items: readonly Item[]): ByteWriter {
  writer.u32(items.length)
  for (const { key, value, revision } of items) {
    writer.u16(key.length).u53(revision).u32(value.length).latin1(key).bytes(value)
  }
  return writer
}

/** Values are views of the input. */
export function readItems(reader: ByteReader): Item[] {
  const count = reader.u32()
  const items: Item[] = []
  for (let i = 0; i < count && !reader.failed; i++) {
    const keyBytes = reader.u16()
    if (keyBytes < 1 || keyBytes > LIMITS.keyBytesMax) reader.fail()
    const revision = reader.u53()
    const valueBytes = reader.u32()
    const key = reader.latin1(keyBytes)
    items.push({ key, value: reader.bytes(valueBytes), revision })
  }
  return items
}

/** Writes each item's remaining seconds plus one, or 0 if it has no TTL. */
export function writeTtls(writer: ByteWriter, items: readonly Item[]): void {
  for (const { expiresInSeconds } of items) writer.u32(expiresInSeconds === undefined ? 0 : expiresInSeconds + 1)
}

export function readTtls(reader: ByteReader, items: Item[]): void {
  for (let i = 0; i < items.length; i++) {
    const left = reader.u32()
    if (left > 0) items[i] = { ...(items[i] as Item), expiresInSeconds: left - 1 }
  }
}
