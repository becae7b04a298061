/**
 * The memory of a cache: a queue of entries in large buffers ("segments"), which are allocated at the tail and
 * released at the head. An entry's address is its segment's number and its offset, in units of 8 bytes.
 *
 * | offset | size | meaning                                                     |
 * |--------|------|-------------------------------------------------------------|
 * | 0      | 4    | the hash of the key                                         |
 * | 4      | 4    | the epoch; see `RecordCache`                                |
 * | 8      | 4    | the entry's size, a multiple of 8; above bit 16, the key's  |
 * | 12     | 4    | flags; above bit 8, the length of the record if it follows  |
 * | 16     |      | the key in Latin-1, and then the record unless it is shared |
 *
 * Invariant: no view of a segment leaves the caches, because segments are overwritten and reused. `recordAt` copies a
 * small record. A large one has a buffer of its own, which never changes, and which readers share so that they take no memory.
 */
import { latin1Slice } from '../../base/index.ts'
import { unshared } from './unshared.ts'

const HEADER_BYTES = 16
const UNIT_SHIFT = 3
const [HASH, EPOCH, SIZES, STATE] = [0, 1, 2, 3]
/** The lowest bits of the flags count the entry's recent uses. */
const USES_MAX = 3
const [IS_DEAD, IS_SHARED] = [4, 8]

const SEGMENT_BYTES = { min: 256, max: 256 * 1024, perCache: 32 }
/** Node allocates smaller buffers from a pool, which makes their copies cheap. */
const SHARED_BYTES_MIN = 4096
/** The heap objects of a shared record. */
const SHARED_OVERHEAD_BYTES = 256

interface Segment {
  readonly number: number
  readonly bytes: Buffer
  readonly words: Uint32Array
  /** The end of its last entry. */
  end: number
  next: Segment | undefined
}

export class RecordLog {
  readonly #segmentBytes: number
  readonly #sharedBytesMin: number
  /** Extract the segment's number and the offset from an address. */
  readonly #shift: number
  readonly #mask: number
  readonly #segments: (Segment | undefined)[] = []
  readonly #freeNumbers: number[] = []
  /** The segment that was released last. A full cache alternates between releasing and allocating. */
  #spare: Segment | undefined
  #head: Segment | undefined
  #headOffset = 0
  #tail: Segment | undefined
  readonly #shared = new Map<number, Uint8Array>()
  #queuedBytes = 0
  #deadBytes = 0
  #sharedBytes = 0

  constructor(cacheBytes: number) {
    const { min, max, perCache } = SEGMENT_BYTES
    const bits = Math.floor(Math.log2(Math.max(min, Math.min(max, cacheBytes / perCache))))
    this.#segmentBytes = 2 ** bits
    this.#sharedBytesMin = Math.min(SHARED_BYTES_MIN, this.#segmentBytes / 8)
    this.#shift = bits - UNIT_SHIFT
    this.#mask = 2 ** this.#shift - 1
  }

  /** The memory of all entries, including dead ones and shared records. */
  get bytes(): number {
    return this.#queuedBytes + this.#sharedBytes
  }

  /** The most memory that `bytes` omits: the spare segment, and the unused parts of the first and the last. */
  get slackBytes(): number {
    return 3 * this.#segmentBytes
  }

  /** Whether dead entries take up most of the queue. */
  get isFragmented(): boolean {
    return 2 * this.#deadBytes > this.#queuedBytes + this.#segmentBytes
  }

  /** The address of the oldest entry. There must be one. */
  get head(): number {
    return this.#addressOf(this.#head as Segment, this.#headOffset)
  }

  /** What the record would add to `bytes`, or Infinity if it is too large for a segment. */
  weigh(key: string, record: Uint8Array): number {
    const size = this.#sizeFor(key, record)
    if (size > this.#segmentBytes / 4) return Number.POSITIVE_INFINITY
    return this.#isShared(record) ? size + weighShared(record) : size
  }

  /** Returns the address of the new entry. */
  append(hash: number, epoch: number, key: string, record: Uint8Array): number {
    const size = this.#sizeFor(key, record)
    const address = this.#allocate(size)
    const { bytes, words } = this.#segmentOf(address)
    const offset = this.#offsetOf(address)
    const header = offset >>> 2
    words[header + HASH] = hash
    words[header + EPOCH] = epoch
    words[header + SIZES] = size | (key.length << 16)
    for (let i = 0; i < key.length; i++) bytes[offset + HEADER_BYTES + i] = key.charCodeAt(i)
    if (this.#isShared(record)) {
      words[header + STATE] = IS_SHARED
      this.#shared.set(address, unshared(record))
      this.#sharedBytes += weighShared(record)
    } else {
      words[header + STATE] = record.length << 8
      bytes.set(record, offset + HEADER_BYTES + key.length)
    }
    return address
  }

  /** Replaces the record in place, and returns true, if it fills at least half of the entry. */
  overwrite(address: number, key: string, record: Uint8Array): boolean {
    const state = this.#word(address, STATE)
    const needed = this.#sizeFor(key, record)
    const size = this.sizeOf(address)
    if ((state & IS_SHARED) !== 0 || this.#isShared(record) || needed > size || 2 * needed < size) return false
    this.#segmentOf(address).bytes.set(record, this.#offsetOf(address) + HEADER_BYTES + key.length)
    this.#setWord(address, STATE, (state & 0xff) | (record.length << 8))
    return true
  }

  hasKey(address: number, key: string): boolean {
    if (this.#word(address, SIZES) >>> 16 !== key.length) return false
    const { bytes } = this.#segmentOf(address)
    const start = this.#offsetOf(address) + HEADER_BYTES
    for (let i = 0; i < key.length; i++) if (bytes[start + i] !== key.charCodeAt(i)) return false
    return true
  }

  keyAt(address: number): string {
    const start = this.#offsetOf(address) + HEADER_BYTES
    return latin1Slice.call(this.#segmentOf(address).bytes, start, start + (this.#word(address, SIZES) >>> 16))
  }

  /** Counts the entries whose keys are at most `key`, among the first `size` addresses, which are in key order. */
  countUpTo(addresses: Uint32Array, size: number, key: string): number {
    let low = 0
    // The entries between two others share with the key the shorter of their common prefixes.
    let [lowCommon, highCommon] = [0, 0]
    for (let high = size; low < high;) {
      const middle = (low + high) >>> 1
      const address = addresses[middle] as number
      const { bytes, words } = this.#segmentOf(address)
      const offset = this.#offsetOf(address)
      const length = (words[(offset >>> 2) + SIZES] as number) >>> 16
      const shorter = Math.min(length, key.length)
      const start = offset + HEADER_BYTES
      let common = Math.min(lowCommon, highCommon)
      while (common < shorter && bytes[start + common] === key.charCodeAt(common)) common++
      if (common < shorter ? (bytes[start + common] as number) < key.charCodeAt(common) : length <= key.length) {
        low = middle + 1
        lowCommon = common
      } else {
        high = middle
        highCommon = common
      }
    }
    return low
  }

  /** The record's own memory, for a log whose records are buffers that change in place. Valid until the entry moves. */
  viewAt(address: number): Buffer {
    const state = this.#word(address, STATE)
    if ((state & IS_SHARED) !== 0) return this.#shared.get(address) as Buffer
    const start = this.#offsetOf(address) + HEADER_BYTES + (this.#word(address, SIZES) >>> 16)
    return this.#segmentOf(address).bytes.subarray(start, start + (state >>> 8))
  }

  recordAt(address: number): Uint8Array {
    const state = this.#word(address, STATE)
    if ((state & IS_SHARED) !== 0) return this.#shared.get(address) as Uint8Array
    const start = this.#offsetOf(address) + HEADER_BYTES + (this.#word(address, SIZES) >>> 16)
    const record = Buffer.allocUnsafe(state >>> 8)
    this.#segmentOf(address).bytes.copy(record, 0, start, start + record.length)
    return record
  }

  /** The bytes that `recordAt` copies. */
  copiedBytesAt(address: number): number {
    return this.#word(address, STATE) >>> 8
  }

  hashOf(address: number): number {
    return this.#word(address, HASH)
  }

  /** The entry's size in its segment. */
  sizeOf(address: number): number {
    return this.#word(address, SIZES) & 0xffff
  }

  epochOf(address: number): number {
    return this.#word(address, EPOCH)
  }

  setEpoch(address: number, epoch: number): void {
    this.#setWord(address, EPOCH, epoch)
  }

  usesOf(address: number): number {
    return this.#word(address, STATE) & USES_MAX
  }

  setUses(address: number, uses: number): void {
    this.#setWord(address, STATE, (this.#word(address, STATE) & ~USES_MAX) | Math.min(uses, USES_MAX))
  }

  isDead(address: number): boolean {
    return (this.#word(address, STATE) & IS_DEAD) !== 0
  }

  /** The entry keeps its place until it reaches the head. */
  kill(address: number): void {
    if ((this.#word(address, STATE) & IS_SHARED) !== 0) this.#sharedBytes -= weighShared(this.#takeShared(address))
    this.#setWord(address, STATE, IS_DEAD)
    this.#deadBytes += this.sizeOf(address)
  }

  /** Removes the oldest entry, which must be dead. */
  dropHead(): void {
    const size = this.sizeOf(this.head)
    this.#deadBytes -= size
    this.#advanceHead(size)
  }

  /** Moves the oldest entry to the tail, and returns its new address. */
  requeueHead(): number {
    const from = this.head
    const size = this.sizeOf(from)
    const to = this.#allocate(size)
    const start = this.#offsetOf(from)
    this.#segmentOf(from).bytes.copy(this.#segmentOf(to).bytes, this.#offsetOf(to), start, start + size)
    if ((this.#word(to, STATE) & IS_SHARED) !== 0) this.#shared.set(to, this.#takeShared(from))
    this.#advanceHead(size)
    return to
  }

  #takeShared(address: number): Uint8Array {
    const record = this.#shared.get(address) as Uint8Array
    this.#shared.delete(address)
    return record
  }

  #allocate(size: number): number {
    let tail = this.#tail
    if (tail === undefined || tail.end + size > this.#segmentBytes) {
      const next = this.#takeSegment()
      if (tail === undefined) this.#head = next
      else {
        tail.next = next
        this.#queuedBytes += this.#segmentBytes - tail.end
      }
      this.#tail = next
      tail = next
    }
    this.#queuedBytes += size
    tail.end += size
    return this.#addressOf(tail, tail.end - size)
  }

  #takeSegment(): Segment {
    const spare = this.#spare
    this.#spare = undefined
    if (spare !== undefined) return spare
    const number = this.#freeNumbers.pop() ?? this.#segments.length
    const memory = new ArrayBuffer(this.#segmentBytes)
    const segment = { number, bytes: Buffer.from(memory), words: new Uint32Array(memory), end: 0, next: undefined }
    this.#segments[number] = segment
    return segment
  }

  #advanceHead(size: number): void {
    const head = this.#head as Segment
    this.#queuedBytes -= size
    this.#headOffset += size
    if (this.#headOffset < head.end) return
    if (head.next === undefined) this.#tail = undefined
    else this.#queuedBytes -= this.#segmentBytes - head.end
    this.#head = head.next
    this.#headOffset = 0
    if (this.#spare !== undefined) {
      this.#segments[this.#spare.number] = undefined
      this.#freeNumbers.push(this.#spare.number)
    }
    head.end = 0
    head.next = undefined
    this.#spare = head
  }

  #isShared(record: Uint8Array): boolean {
    return record.length >= this.#sharedBytesMin
  }

  #sizeFor(key: string, record: Uint8Array): number {
    return (HEADER_BYTES + key.length + (this.#isShared(record) ? 0 : record.length) + 7) & ~7
  }

  #addressOf({ number }: Segment, offset: number): number {
    return ((number << this.#shift) | (offset >>> UNIT_SHIFT)) >>> 0
  }

  #segmentOf(address: number): Segment {
    return this.#segments[address >>> this.#shift] as Segment
  }

  #offsetOf(address: number): number {
    return (address & this.#mask) << UNIT_SHIFT
  }

  #word(address: number, field: number): number {
    return this.#segmentOf(address).words[(this.#offsetOf(address) >>> 2) + field] as number
  }

  #setWord(address: number, field: number, value: number): void {
    this.#segmentOf(address).words[(this.#offsetOf(address) >>> 2) + field] = value
  }
}

function weighShared(record: Uint8Array): number {
  return SHARED_OVERHEAD_BYTES + record.length
}
