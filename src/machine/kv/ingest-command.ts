/**
 * The ingest command: a block of unconditional puts in ascending key order, which is applied as one sorted run. Its
 * fields are stored in columns, so that a replica decodes it without an object per record. It starts with the header
 * defined in `command.ts`.
 *
 *   ingest: format 12; flags: 1 has TTLs
 *   6   2      number of records, n
 *   8   6      with TTLs only: their start time, set by the leader
 *       2 * n  length of each key
 *       4 * n  length of each value
 *       4 * n  with TTLs only: the TTL of each record in seconds, or 0
 *              keys, then values
 */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import type { SortedRun } from '../../storage/index.ts'
import { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { HEADER_BYTES, TIME_BYTES } from './basic-commands.ts'
import { limitExceeded } from './operation-codec.ts'
import { encodeExpiringRecord, encodeRecord } from './record.ts'
import type { KvBlock, KvCommand } from './types.ts'

export const FORMAT_BLOCK = 12
export const FLAG_BLOCK_TTLS = 1

type Ingest = KvCommand & { readonly kind: 'ingest' }

interface Put {
  readonly key: Key
  readonly value: Uint8Array
  readonly ttlSeconds?: number | undefined
}

/** The puts must be in ascending key order. */
export function blockOf(puts: readonly Put[]): KvBlock {
  const valueEnds = new Uint32Array(puts.length)
  let end = 0
  for (let i = 0; i < puts.length; i++) {
    end += (puts[i] as Put).value.length
    valueEnds[i] = end
  }
  const hasTtl = puts.some(({ ttlSeconds }) => ttlSeconds !== undefined)
  return {
    keys: puts.map(({ key }) => key),
    values: Buffer.concat(puts.map(({ value }) => value)),
    valueEnds,
    ttlSeconds: hasTtl ? Uint32Array.from(puts, ({ ttlSeconds }) => ttlSeconds ?? 0) : undefined,
  }
}

export function encodeIngest({ rangeEpoch, block, ttlStartMs = 0 }: Ingest): Uint8Array {
  const violation = violationOf(block)
  if (violation !== undefined) limitExceeded(violation)
  const { keys, values, valueEnds, ttlSeconds } = block
  const text = keys.join('')
  const columnBytes = ttlSeconds === undefined ? 6 * keys.length : TIME_BYTES + 10 * keys.length
  const writer = new ByteWriter(HEADER_BYTES + columnBytes + text.length + values.length)
    .u8(FORMAT_BLOCK)
    .u8(ttlSeconds === undefined ? 0 : FLAG_BLOCK_TTLS)
    .u32(rangeEpoch)
    .u16(keys.length)
  if (ttlSeconds !== undefined) writer.u48(ttlStartMs)
  for (const key of keys) writer.u16(key.length)
  for (let i = 0; i < keys.length; i++) writer.u32((valueEnds[i] as number) - valueStart(valueEnds, i))
  for (const seconds of ttlSeconds ?? []) writer.u32(seconds)
  return writer.latin1(text).bytes(values).finish()
}

export function decodeIngest(bytes: Uint8Array): KvCommand | string {
  const flags = bytes[1] as number
  if (flags > FLAG_BLOCK_TTLS) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const count = reader.u16()
  if (count > LIMITS.batchOpsMax) return `a block of ${count} records`
  const ttlStartMs = flags === FLAG_BLOCK_TTLS ? reader.u48() : undefined
  const keyLengths = new Uint16Array(count)
  let keyBytes = 0
  for (let i = 0; i < count; i++) keyBytes += keyLengths[i] = reader.u16()
  const valueEnds = new Uint32Array(count)
  let valueBytes = 0
  for (let i = 0; i < count; i++) valueEnds[i] = valueBytes += reader.u32()
  const ttlSeconds = ttlStartMs === undefined ? undefined : new Uint32Array(count).map(() => reader.u32())
  if (reader.failed || reader.remaining !== keyBytes + valueBytes) return 'the length does not match the contents'
  const keys: Key[] = new Array(count)
  for (let i = 0; i < count; i++) keys[i] = reader.latin1(keyLengths[i] as number)
  const block = { keys, values: reader.rest(), valueEnds, ttlSeconds }
  return violationOf(block) ?? { kind: 'ingest', rangeEpoch, block, ...(ttlSeconds && { ttlStartMs }) }
}

function violationOf({ keys, values, valueEnds, ttlSeconds }: KvBlock): string | undefined {
  if (keys.length < 1 || keys.length > LIMITS.batchOpsMax) return `a block of ${keys.length} records`
  let dataBytes = values.length
  let previous = ''
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i] as Key
    const valueBytes = (valueEnds[i] as number) - valueStart(valueEnds, i)
    if (key.length < 1 || key.length > LIMITS.keyBytesMax) return `a key of ${key.length} bytes`
    if (key <= previous) return `record ${i} out of order`
    if (valueBytes > LIMITS.valueBytesMax) return `a value of ${valueBytes} bytes`
    dataBytes += key.length
    previous = key
  }
  if (dataBytes > LIMITS.batchBytesMax) return `${dataBytes} bytes of keys and values`
  if (ttlSeconds?.some((seconds) => seconds > LIMITS.ttlSecondsMax)) return 'a TTL above the limit'
  if (ttlSeconds?.every((seconds) => seconds === 0)) return 'the TTL flag but no TTL'
  return undefined
}

/** Returns the block's records, which take consecutive revisions. Each is encoded on demand. */
export function recordsOfBlock({ block, ttlStartMs = 0 }: Ingest, firstRevision: number): SortedRun {
  const { keys, valueEnds, ttlSeconds } = block
  // Copy the values, so that the run does not keep their network frame alive.
  const values = new Uint8Array(block.values)
  let bytes = values.length
  for (const key of keys) bytes += key.length
  const valueAt = (index: number): Uint8Array => {
    const value = values.subarray(valueStart(valueEnds, index), valueEnds[index])
    const seconds = ttlSeconds?.[index] ?? 0
    if (seconds === 0) return encodeRecord(firstRevision + index, value)
    return encodeExpiringRecord(firstRevision + index, value, ttlStartMs + 1000 * seconds)
  }
  return { keys, bytes, mayExpire: ttlSeconds !== undefined, valueAt }
}

function valueStart(valueEnds: Uint32Array, index: number): number {
  return index === 0 ? 0 : (valueEnds[index - 1] as number)
}
