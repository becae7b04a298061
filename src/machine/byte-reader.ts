/**
 * A bounds-checked, big-endian reader for untrusted bytes. It never throws. The first invalid read sets `failed`, and
 * all later reads return zero or empty values, so a decoder needs only one check at its end.
 */
import { EMPTY_BYTES, joinWords, latin1Slice } from '../base/index.ts'

/** Scratch space for floats. A `DataView` over the input would cost a runtime call per number. */
const FLOAT = new DataView(new ArrayBuffer(8))
/** Up to this length, `String.fromCharCode` is faster than a native decoding call. */
const SHORT_CHARS_MAX = 32
/** Reusable argument arrays, indexed by string length. */
const UNITS = Array.from({ length: SHORT_CHARS_MAX + 1 }, (_, length) => Array.from({ length }, () => 0))

export class ByteReader {
  readonly #bytes: Uint8Array
  #position: number
  #failed = false

  constructor(bytes: Uint8Array, position = 0) {
    this.#bytes = bytes
    this.#position = position
    if (position > bytes.length) this.fail()
  }

  get failed(): boolean {
    return this.#failed
  }

  get position(): number {
    return this.#position
  }

  /** The number of unread bytes. Use it to bound counts read from the input. */
  get remaining(): number {
    return this.#bytes.length - this.#position
  }

  /** Whether the whole input was consumed without a failure. */
  get isComplete(): boolean {
    return !this.#failed && this.#position === this.#bytes.length
  }

  /** Marks the input as invalid, for checks made by the caller. */
  fail(): void {
    this.#failed = true
    this.#position = this.#bytes.length
  }

  /** Consumes `length` bytes and returns their offset, or -1 if the input is too short. */
  #take(length: number): number {
    const at = this.#position
    if (length > this.#bytes.length - at) {
      this.fail()
      return -1
    }
    this.#position = at + length
    return at
  }

  u8(): number {
    const at = this.#take(1)
    return at < 0 ? 0 : (this.#bytes[at] as number)
  }

  u16(): number {
    const at = this.#take(2)
    if (at < 0) return 0
    const bytes = this.#bytes
    return ((bytes[at] as number) << 8) | (bytes[at + 1] as number)
  }

  u32(): number {
    const at = this.#take(4)
    return at < 0 ? 0 : this.#u32At(at)
  }

  u48(): number {
    const at = this.#take(6)
    if (at < 0) return 0
    const bytes = this.#bytes
    return joinWords(((bytes[at] as number) << 8) | (bytes[at + 1] as number), this.#u32At(at + 2))
  }

  /** Reads an eight-byte integer. Fails above `Number.MAX_SAFE_INTEGER`. */
  u53(): number {
    const at = this.#take(8)
    if (at < 0) return 0
    const high = this.#u32At(at)
    if (high > 0x1f_ffff) {
      this.fail()
      return 0
    }
    return joinWords(high, this.#u32At(at + 4))
  }

  /** Reads a sign flag and a magnitude. Negative zero is invalid. */
  i53(): number {
    const isNegative = this.flag()
    const magnitude = this.u53()
    if (isNegative && magnitude === 0) this.fail()
    return isNegative ? -magnitude : magnitude
  }

  /** Reads an IEEE 754 double. Fails unless it is finite and non-negative. */
  duration(): number {
    const at = this.#take(8)
    if (at < 0) return 0
    FLOAT.setUint32(0, this.#u32At(at))
    FLOAT.setUint32(4, this.#u32At(at + 4))
    const value = FLOAT.getFloat64(0)
    if (Number.isFinite(value) && value >= 0) return value
    this.fail()
    return 0
  }

  /** Reads a boolean byte. Fails unless it is 0 or 1. */
  flag(): boolean {
    const value = this.u8()
    if (value > 1) this.fail()
    return value === 1
  }

  /** Returns a view without copying. The view keeps the whole input alive. */
  bytes(length: number): Uint8Array {
    const at = this.#take(length)
    return at < 0 ? EMPTY_BYTES : this.#bytes.subarray(at, at + length)
  }

  rest(): Uint8Array {
    return this.bytes(this.remaining)
  }

  /** Reads a Latin-1 string. Returns `likely` itself if it matches, which saves allocating and hashing a new string. */
  latin1(length: number, likely?: string): string {
    const at = this.#take(length)
    if (at < 0) return ''
    if (likely?.length === length && this.#matchesText(at, likely)) return likely
    const bytes = this.#bytes
    if (length > SHORT_CHARS_MAX) return latin1Slice.call(bytes as Buffer, at, at + length)
    const units = UNITS[length] as number[]
    for (let i = 0; i < length; i++) units[i] = bytes[at + i] as number
    return String.fromCharCode.apply(null, units)
  }

  #matchesText(at: number, text: string): boolean {
    const bytes = this.#bytes
    for (let i = 0; i < text.length; i++) if (bytes[at + i] !== text.charCodeAt(i)) return false
    return true
  }

  #u32At(at: number): number {
    const bytes = this.#bytes
    return (
      (((bytes[at] as number) << 24) |
        ((bytes[at + 1] as number) << 16) |
        ((bytes[at + 2] as number) << 8) |
        (bytes[at + 3] as number)) >>>
      0
    )
  }
}
