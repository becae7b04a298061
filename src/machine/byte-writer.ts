/**
 * A big-endian writer into a buffer of known size, so that a message costs one allocation and one copy. Callers
 * validate limits beforehand; a value that does not fit its field fails an assertion.
 */
import { AssertionFailure } from '../base/index.ts'

const U32 = 0x1_0000_0000
/** Up to this length, a loop is faster than a native encoding call. */
const LOOP_CHARS_MAX = 48
const U48 = 0x1_0000_0000_0000

export class ByteWriter {
  readonly #buffer: Buffer
  #position = 0

  constructor(length: number) {
    this.#buffer = Buffer.allocUnsafe(length)
  }

  u8(value: number): this {
    this.#buffer[this.#position++] = value
    return this
  }

  u16(value: number): this {
    if (value < 0 || value > 0xffff) outOfRange(value, '16 bits')
    const buffer = this.#buffer
    const at = this.#position
    buffer[at] = value >>> 8
    buffer[at + 1] = value
    this.#position = at + 2
    return this
  }

  u32(value: number): this {
    if (value < 0 || value >= U32) outOfRange(value, '32 bits')
    this.#u32(value)
    return this
  }

  u48(value: number): this {
    if (value < 0 || value >= U48) outOfRange(value, '48 bits')
    const buffer = this.#buffer
    const high = Math.floor(value / U32)
    const at = this.#position
    buffer[at] = high >>> 8
    buffer[at + 1] = high
    this.#position = at + 2
    this.#u32(value)
    return this
  }

  /** Writes a non-negative safe integer as eight bytes. */
  u53(value: number): this {
    if (value < 0 || !Number.isSafeInteger(value)) outOfRange(value, 'a safe integer')
    this.#u32(Math.floor(value / U32))
    this.#u32(value)
    return this
  }

  /** Writes a signed safe integer in nine bytes: a sign flag and the magnitude. */
  i53(value: number): this {
    return this.flag(value < 0).u53(Math.abs(value))
  }

  /** Writes a finite, non-negative IEEE 754 double. */
  duration(value: number): this {
    if (value < 0 || !Number.isFinite(value)) outOfRange(value, 'a duration')
    this.#position = this.#buffer.writeDoubleBE(value, this.#position)
    return this
  }

  flag(value: boolean): this {
    return this.u8(value ? 1 : 0)
  }

  bytes(value: Uint8Array): this {
    this.#buffer.set(value, this.#position)
    this.#position += value.length
    return this
  }

  /** Writes one byte per code unit. */
  latin1(text: string): this {
    const at = this.#position
    this.#position = at + text.length
    if (text.length > LOOP_CHARS_MAX) {
      this.#buffer.write(text, at, 'latin1')
      return this
    }
    const buffer = this.#buffer
    for (let i = 0; i < text.length; i++) buffer[at + i] = text.charCodeAt(i)
    return this
  }

  /** Returns the buffer. Asserts that it was filled exactly. */
  finish(): Uint8Array {
    if (this.#position !== this.#buffer.length) outOfRange(this.#position, `${this.#buffer.length} bytes`)
    return this.#buffer
  }

  /** Writes the low 32 bits of an integer. */
  #u32(value: number): void {
    const buffer = this.#buffer
    const at = this.#position
    const low = value >>> 0
    buffer[at] = low >>> 24
    buffer[at + 1] = low >>> 16
    buffer[at + 2] = low >>> 8
    buffer[at + 3] = low
    this.#position = at + 4
  }
}

/** A separate function, so that the hot path formats no message unless the check fails. */
function outOfRange(value: number, type: string): never {
  throw new AssertionFailure(`${value} does not fit ${type}`)
}
