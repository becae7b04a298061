/**
 * A sequential reader for the msgpack types used in frames. It deliberately rejects nested values, floats, maps,
 * negative numbers and extensions (see `frame.ts`). Errors set `failed` instead of throwing, and the caller checks it
 * once per entry.
 */
import { EMPTY_BYTES, joinWords } from '../base/index.ts'

/** The size of the string cache. */
const KNOWN_MAX = 8

export class MsgpackReader {
  /** Set by the first unexpected value. All later results are invalid. */
  failed = false
  #bytes = EMPTY_BYTES
  /** Caches `#bytes.buffer`, whose getter is a runtime call. */
  #memory = EMPTY_BYTES.buffer
  #position = 0
  /** Recent strings. Most frames repeat an earlier address and incarnation. */
  readonly #known: string[] = []
  #decodedCount = 0

  open(bytes: Uint8Array, from = 0): void {
    this.failed = false
    if (bytes !== this.#bytes) this.#memory = bytes.buffer
    this.#bytes = bytes
    this.#position = from
  }

  /** The offset of the next value. */
  get position(): number {
    return this.#position
  }

  get atEnd(): boolean {
    return this.#position === this.#bytes.length
  }

  /** Reads an array header and returns the length. Fails if the remaining bytes cannot hold that many values. */
  array(): number {
    const head = this.#byte()
    let count = 0
    if (head >= 0x90 && head <= 0x9f) count = head & 0x0f
    else if (head === 0xdc) count = this.#big(2)
    else if (head === 0xdd) count = this.#big(4)
    else this.failed = true
    if (count > this.#bytes.length - this.#position) this.failed = true
    return this.failed ? 0 : count
  }

  /** Reads an integer from 0 to 2^53 - 1. */
  uint(): number {
    const head = this.#byte()
    if (head < 0x80) return head
    switch (head) {
      case 0xcc:
        return this.#byte()
      case 0xcd:
        return this.#big(2)
      case 0xce:
        return this.#big(4)
      case 0xcf: {
        const high = this.#big(4)
        const low = this.#big(4)
        if (high >= 0x20_0000) this.failed = true
        return joinWords(high, low)
      }
      default:
        this.failed = true
        return 0
    }
  }

  /** Reads a bin as a view of the input. */
  bin(): Uint8Array {
    const head = this.#byte()
    let length = 0
    if (head === 0xc4) length = this.#byte()
    else if (head === 0xc5) length = this.#big(2)
    else if (head === 0xc6) length = this.#big(4)
    else this.failed = true
    return this.#take(length)
  }

  /** Reads a str, which must be printable ASCII like all addresses and incarnations. */
  text(charsMax: number): string {
    const head = this.#byte()
    let length = 0
    if (head >= 0xa0 && head <= 0xbf) length = head & 0x1f
    else if (head === 0xd9) length = this.#byte()
    else this.failed = true
    if (length > charsMax || length > this.#bytes.length - this.#position) this.failed = true
    if (this.failed) return ''
    const start = this.#position
    this.#position += length
    for (const text of this.#known) if (text.length === length && this.#isAt(start, text)) return text
    return this.#makeText(start)
  }

  #isAt(start: number, text: string): boolean {
    // Compare backwards, because addresses usually differ at the end.
    for (let i = text.length - 1; i >= 0; i--) if (text.charCodeAt(i) !== this.#bytes[start + i]) return false
    return true
  }

  #makeText(start: number): string {
    let text = ''
    for (let i = start; i < this.#position; i++) {
      const code = this.#bytes[i] as number
      if (code <= 0x20 || code >= 0x7f) this.failed = true
      text += String.fromCharCode(code)
    }
    if (!this.failed) this.#known[this.#decodedCount++ % KNOWN_MAX] = text
    return text
  }

  #byte(): number {
    const byte = this.#bytes[this.#position]
    if (byte === undefined) {
      this.failed = true
      return 0
    }
    this.#position++
    return byte
  }

  #big(length: number): number {
    let value = 0
    for (let i = 0; i < length; i++) value = value * 256 + this.#byte()
    return value
  }

  #take(length: number): Uint8Array {
    if (this.failed || length > this.#bytes.length - this.#position) {
      this.failed = true
      return EMPTY_BYTES
    }
    const start = this.#bytes.byteOffset + this.#position
    this.#position += length
    // Return a plain Uint8Array even for Buffer input, so that all adapters deliver the same type.
    return new Uint8Array(this.#memory, start, length)
  }
}
