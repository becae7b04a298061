/**
 * A cached range with all of its live records, packed into one buffer. Integers are little-endian.
 *
 * | offset | size | meaning                                                                          |
 * |--------|------|----------------------------------------------------------------------------------|
 * | 0      | 4    | the bytes in use; the rest is room for writes                                    |
 * | 4      | 4    | the number of its `FollowedScan`, or 0                                           |
 * | 8      | 2    | the length of the range's end; 0 stands for the end of all user keys             |
 * | 10     | 1    | 1 if the scan that found it was reversed                                         |
 * | 11     | 1    | the writes since it was last scanned                                             |
 * | 12     |      | the end in Latin-1, and then the records in ascending order                      |
 *
 * A record is the length of its key (2 bytes) and of its value (4), followed by both. The range's start is kept by
 * `RangeTable`. Writes change the buffer in place, so readers get copies.
 */
import { latin1Slice } from '../../base/index.ts'
import { USER_KEYS_END } from '../data-keys.ts'
import type { DataKey } from '../data-store.ts'

const [USED, FOLLOWED, END_LENGTH, IS_REVERSED, WRITES, HEADER_BYTES] = [0, 4, 8, 10, 11, 12]
const [VALUE_LENGTH, RECORD_HEADER_BYTES] = [2, 6]
const WRITES_MAX = 255
/** The room for writes in a new buffer, as a share of its contents. */
const ROOM_SHARE = 1 / 4

/** `[start, end)`. */
export interface Bounds {
  readonly start: DataKey
  readonly end: DataKey
}

export type CachedRecord = readonly [key: DataKey, value: Uint8Array]

export class RangeBlock implements Bounds {
  readonly start: DataKey
  readonly bytes: Buffer

  constructor(start: DataKey, bytes: Buffer) {
    this.start = start
    this.bytes = bytes
  }

  /** The records are in the order of the scan. */
  static of(bounds: Bounds, reverse: boolean, records: readonly CachedRecord[]): RangeBlock {
    const recordBytes = records.reduce((sum, [key, value]) => sum + weigh(key, value), 0)
    const block = RangeBlock.#empty(bounds, reverse, recordBytes)
    let offset = block.usedBytes
    for (const [key, value] of reverse ? records.toReversed() : records) offset = block.#pack(offset, key, value)
    block.bytes.writeUInt32LE(offset, USED)
    return block
  }

  static #empty({ start, end }: Bounds, reverse: boolean, recordBytes: number): RangeBlock {
    const storedEnd = end === USER_KEYS_END ? '' : end
    const used = HEADER_BYTES + storedEnd.length
    const bytes = Buffer.allocUnsafe(used + Math.ceil(recordBytes * (1 + ROOM_SHARE))).fill(0, 0, HEADER_BYTES)
    bytes.writeUInt32LE(used, USED)
    bytes.writeUInt16LE(storedEnd.length, END_LENGTH)
    bytes[IS_REVERSED] = Number(reverse)
    bytes.write(storedEnd, HEADER_BYTES, 'latin1')
    return new RangeBlock(start, bytes)
  }

  /** Whether the range in `bytes` ends after the user key. */
  static endsAfter(bytes: Buffer, key: DataKey): boolean {
    const length = bytes.readUInt16LE(END_LENGTH)
    return length === 0 || compare(bytes, HEADER_BYTES, length, key) > 0
  }

  get end(): DataKey {
    const first = this.#firstOffset
    return first === HEADER_BYTES ? USER_KEYS_END : latin1Slice.call(this.bytes, HEADER_BYTES, first)
  }

  get reverse(): boolean {
    return this.bytes[IS_REVERSED] === 1
  }

  get followed(): number {
    return this.bytes.readUInt32LE(FOLLOWED)
  }

  set followed(number: number) {
    this.bytes.writeUInt32LE(number, FOLLOWED)
  }

  get usedBytes(): number {
    return this.bytes.readUInt32LE(USED)
  }

  get isEmpty(): boolean {
    return this.usedBytes === this.#firstOffset
  }

  get size(): number {
    return this.#offsets().length - 1
  }

  /** Whether applying the writes since the last scan has cost about as much as reading the engine again. */
  get isNeglected(): boolean {
    return this.bytes[WRITES] === WRITES_MAX
  }

  markScanned(): void {
    this.bytes[WRITES] = 0
  }

  /** Passes the records within the bounds to `take` in the order of a scan, until it returns false. It must copy the values. */
  read({ start, end }: Bounds, reverse: boolean, take: (key: DataKey, value: Uint8Array) => boolean): boolean {
    const offsets = this.#offsets()
    const [from, to] = [this.#lowerBound(offsets, start), this.#lowerBound(offsets, end)]
    for (let i = from; i < to; i++) {
      const position = reverse ? from + to - 1 - i : i
      const offset = offsets[position] as number
      const key = this.#keyAt(offset)
      const valueOffset = offset + RECORD_HEADER_BYTES + key.length
      if (!take(key, this.bytes.subarray(valueOffset, offsets[position + 1]))) return false
    }
    return true
  }

  /** Whether the key is that of the record farthest from the origin of the scan. */
  isLast(key: DataKey): boolean {
    if (this.isEmpty) return false
    return this.#compareAt(this.reverse ? this.#firstOffset : (this.#offsets().at(-2) as number), key) === 0
  }

  /**
   * Applies a write to a key of the range; null is a deletion. Returns this block, or another that replaces it. A range
   * that exceeds its limits by a quarter shrinks to them, towards the origin of its scan.
   */
  write(key: DataKey, value: Uint8Array | null, keysMax: number, bytesMax: number): RangeBlock {
    const { bytes, usedBytes } = this
    const offsets = this.#offsets()
    const position = this.#lowerBound(offsets, key)
    const from = offsets[position] as number
    const exists = from < usedBytes && this.#compareAt(from, key) === 0
    const to = exists ? (offsets[position + 1] as number) : from
    const added = value === null ? 0 : weigh(key, value)
    const used = usedBytes - (to - from) + added
    if (used > bytes.length) return this.part(this, added).write(key, value, keysMax, bytesMax)
    bytes.copyWithin(from + added, to, usedBytes)
    bytes.writeUInt32LE(used, USED)
    bytes[WRITES] = Math.min(WRITES_MAX, (bytes[WRITES] as number) + 1)
    if (value === null) return this
    this.#pack(from, key, value)
    const size = exists ? offsets.length - 1 : offsets.length
    const excess = Math.max(size / keysMax, used / bytesMax)
    return excess > 1 + ROOM_SHARE && size > 1 ? this.#shrunk(keysMax, bytesMax) : this
  }

  /** Returns a copy with other bounds, and with the records within them. */
  part(bounds: Bounds, extraBytes = 0): RangeBlock {
    const offsets = this.#offsets()
    const from = offsets[this.#lowerBound(offsets, bounds.start)] as number
    const to = offsets[this.#lowerBound(offsets, bounds.end)] as number
    const part = RangeBlock.#empty(bounds, this.reverse, to - from + extraBytes)
    part.bytes.writeUInt32LE(part.usedBytes + this.bytes.copy(part.bytes, part.usedBytes, from, to), USED)
    part.bytes[WRITES] = this.bytes[WRITES] as number
    part.followed = this.followed
    return part
  }

  #shrunk(keysMax: number, bytesMax: number): RangeBlock {
    const { reverse } = this
    const offsets = reverse ? this.#offsets().reverse() : this.#offsets()
    const bytesOf = (count: number): number => Math.abs((offsets[count] as number) - (offsets[0] as number))
    let count = Math.min(keysMax, offsets.length - 1)
    while (count > 1 && bytesOf(count) > bytesMax) count--
    return this.part(boundsUpTo(this, reverse, this.#keyAt(offsets[reverse ? count : count - 1] as number)))
  }

  get #firstOffset(): number {
    return HEADER_BYTES + this.bytes.readUInt16LE(END_LENGTH)
  }

  /** The offset of each record, and the end of the last. */
  #offsets(): number[] {
    const { bytes, usedBytes } = this
    let offset = this.#firstOffset
    const offsets = [offset]
    while (offset < usedBytes) {
      offset += RECORD_HEADER_BYTES + bytes.readUInt16LE(offset) + bytes.readUInt32LE(offset + VALUE_LENGTH)
      offsets.push(offset)
    }
    return offsets
  }

  /** Returns the position of the first record at or after the key. */
  #lowerBound(offsets: readonly number[], key: DataKey): number {
    let low = 0
    for (let high = offsets.length - 1; low < high;) {
      const middle = (low + high) >>> 1
      if (this.#compareAt(offsets[middle] as number, key) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  #compareAt(offset: number, key: DataKey): number {
    return compare(this.bytes, offset + RECORD_HEADER_BYTES, this.bytes.readUInt16LE(offset), key)
  }

  #keyAt(offset: number): DataKey {
    const start = offset + RECORD_HEADER_BYTES
    return latin1Slice.call(this.bytes, start, start + this.bytes.readUInt16LE(offset))
  }

  /** Returns the offset after the record. */
  #pack(offset: number, key: DataKey, value: Uint8Array): number {
    const { bytes } = this
    bytes.writeUInt16LE(key.length, offset)
    bytes.writeUInt32LE(value.length, offset + VALUE_LENGTH)
    bytes.write(key, offset + RECORD_HEADER_BYTES, 'latin1')
    bytes.set(value, offset + RECORD_HEADER_BYTES + key.length)
    return offset + weigh(key, value)
  }
}

export function weigh(key: DataKey, value: Uint8Array): number {
  return RECORD_HEADER_BYTES + key.length + value.length
}

/**
 * The part of a scan that ends with its record `last`. LevelDB starts a reverse scan with a forward seek, which passes all
 * tombstones up to the next record. A scan must therefore continue exactly at a record.
 */
export function boundsUpTo({ start, end }: Bounds, reverse: boolean, last: DataKey): Bounds {
  return reverse ? { start: last, end } : { start, end: `${last}\0` }
}

/** The part of a scan that lies beyond `covered`, or undefined if there is none. */
export function boundsBeyond({ start, end }: Bounds, reverse: boolean, covered: Bounds): Bounds | undefined {
  const beyond = reverse ? { start, end: covered.start } : { start: covered.end, end }
  return beyond.start < beyond.end ? beyond : undefined
}

/** Negative if the bytes precede the key. */
function compare(bytes: Buffer, offset: number, length: number, key: DataKey): number {
  for (let i = 0, common = Math.min(length, key.length); i < common; i++) {
    const difference = (bytes[offset + i] as number) - key.charCodeAt(i)
    if (difference !== 0) return difference
  }
  return length - key.length
}
