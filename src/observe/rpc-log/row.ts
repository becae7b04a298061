/**
 * The disk format of an RPC log row (offset, bytes), little-endian:
 *
 *     0   4  checksum of the rest              40  4  entries
 *     4   1  type (index into CALL_TYPES)      44  4  bytes
 *     5   1  1 for a heartbeat                 48  4  latency in microseconds; 2^32 - 1 for none
 *     6   1  error (index into CALL_ERRORS)    52  2  interned sender id
 *     7   1  zero                              54  2  interned receiver id
 *     8   8  sequence number, from 1           56  8  zero
 *     16  8  send time in Unix milliseconds
 *     24  8  term
 *     32  8  group
 *
 * The checksum is a rotate-and-multiply hash of the other 15 words. It must be cheap, because every message produces a
 * row, and it only needs to detect torn writes.
 */
import type { CompletedCall } from './call.ts'

export const ROW_BYTES = 64
const NO_LATENCY = 0xffffffff
/** The largest valid Date value (ECMA-262, "Time Values and Time Range"). */
const DATE_MS_MAX = 8.64e15

export interface Row {
  readonly sequence: number
  readonly type: number
  readonly heartbeat: boolean
  readonly error: number
  readonly wallMs: number
  readonly term: number
  readonly group: number
  readonly entries: number
  readonly bytes: number
  readonly latencyMs: number | undefined
  readonly from: number
  readonly to: number
}

export function writeRow(
  target: DataView,
  offset: number,
  call: CompletedCall,
  sequence: number,
  wallMs: number,
  from: number,
  to: number,
): void {
  const { latencyMs } = call
  // NaN, which means no response, fails this comparison.
  const latencyUs = latencyMs >= 0 ? Math.min(NO_LATENCY - 1, Math.round(latencyMs * 1000)) : NO_LATENCY
  target.setUint32(offset + 4, call.type | (call.heartbeat ? 1 << 8 : 0) | (call.error << 16), true)
  target.setFloat64(offset + 8, sequence, true)
  target.setFloat64(offset + 16, wallMs, true)
  target.setFloat64(offset + 24, call.term, true)
  target.setFloat64(offset + 32, call.group, true)
  target.setUint32(offset + 40, Math.min(call.entries, NO_LATENCY), true)
  target.setUint32(offset + 44, Math.min(call.bytes, NO_LATENCY), true)
  target.setUint32(offset + 48, latencyUs, true)
  target.setUint32(offset + 52, from | (to << 16), true)
  target.setFloat64(offset + 56, 0, true)
  target.setUint32(offset, sumOf(target, offset), true)
}

/** Returns a row's send time without validating the row. */
export function readTime(source: DataView, offset: number): number {
  return source.getFloat64(offset + 16, true)
}

/** Returns undefined for an unwritten or torn row, or one with an invalid timestamp. */
export function readRow(source: DataView, offset: number): Row | undefined {
  if (offset + ROW_BYTES > source.byteLength) return undefined
  if (source.getUint32(offset, true) !== sumOf(source, offset)) return undefined
  const latencyUs = source.getUint32(offset + 48, true)
  const wallMs = readTime(source, offset)
  if (!(Math.abs(wallMs) <= DATE_MS_MAX)) return undefined
  return {
    sequence: source.getFloat64(offset + 8, true),
    type: source.getUint8(offset + 4),
    heartbeat: source.getUint8(offset + 5) === 1,
    error: source.getUint8(offset + 6),
    wallMs,
    term: source.getFloat64(offset + 24, true),
    group: source.getFloat64(offset + 32, true),
    entries: source.getUint32(offset + 40, true),
    bytes: source.getUint32(offset + 44, true),
    latencyMs: latencyUs === NO_LATENCY ? undefined : latencyUs / 1000,
    from: source.getUint16(offset + 52, true),
    to: source.getUint16(offset + 54, true),
  }
}

/**
 * Each step is reversible, so corruption within one word is always detected. The multiplier is the FNV prime. The
 * non-zero seed makes an all-zero row invalid.
 */
export function sumOf(view: DataView, offset: number): number {
  let sum = ROW_BYTES
  for (let at = offset + 4; at < offset + ROW_BYTES; at += 4)
    sum = Math.imul(((sum << 13) | (sum >>> 19)) ^ view.getUint32(at, true), 16_777_619)
  return sum >>> 0
}
