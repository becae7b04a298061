/**
 * Reads numbers, text and slices from bytes that nobody has checked yet. It never throws and never reads outside: the first
 * thing that does not fit sets `failed`, and from then on everything reads as zero or empty, so a decoder checks once, at its
 * end. Numbers are big-endian. The decoders of this folder and of `protocol` use it.
 */
import { EMPTY_BYTES, joinWords, latin1Slice } from '../base/index.ts'

/** A `DataView` over the input would cost a call into the runtime for each number. */
const FLOAT = new DataView(new ArrayBuffer(8))
/** Up to this length a text is made faster from its code units than by a call into the runtime. */
const SHORT_CHARS_MAX = 32
/** Room for the code units of a short text, by its length. */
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

  /** Bytes not read yet; bounds every count that the bytes claim. */
  get remaining(): number {
    return this.#bytes.length - this.#position
  }

  /** Whether everything was read, and nothing failed. */
  get isComplete(): boolean {
    return !this.#failed && this.#position === this.#bytes.length
  }

  /** Declares the bytes unusable, for reasons that only the caller can see. */
  fail(): void {
    this.#failed = true
    this.#position = this.#bytes.length
  }

  /** Moves over `length` bytes; their position, or -1 when there are fewer. */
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

  /** Eight bytes that must be a safe integer. */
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

  /** Eight bytes of IEEE 754 that must be a finite number, not below zero. */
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

  /** One byte that must be 0 or 1. */
  flag(): boolean {
    const value = this.u8()
    if (value > 1) this.fail()
    return value === 1
  }

  /** A part of the input, not a copy: it keeps the whole input in memory for as long as it lives. */
  bytes(length: number): Uint8Array {
    const at = this.#take(length)
    return at < 0 ? EMPTY_BYTES : this.#bytes.subarray(at, at + length)
  }

  rest(): Uint8Array {
    return this.bytes(this.remaining)
  }

  /** Bytes as a string of code units 0 to 255: how keys are held. `likely`: returned where the bytes spell it, which saves making and later hashing a second string. */
  latin1(length: number, likely?: string): string {
    const at = this.#take(length)
    if (at < 0) return ''
    if (likely?.length === length && this.#spells(at, likely)) return likely
    const bytes = this.#bytes
    if (length > SHORT_CHARS_MAX) return latin1Slice.call(bytes as Buffer, at, at + length)
    const units = UNITS[length] as number[]
    for (let i = 0; i < length; i++) units[i] = bytes[at + i] as number
    return String.fromCharCode.apply(null, units)
  }

  #spells(at: number, text: string): boolean {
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
