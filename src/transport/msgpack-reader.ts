/**
 * Reads the few msgpack types that frames consist of, one value after the other, without building objects for what it skips over.
 * It is no general decoder: nested values, floats, maps, negative numbers and extensions are failures here, on purpose (see `frame.ts`).
 * A failure is remembered, not thrown: the reader looks at `failed` once per entry.
 */
import { EMPTY_BYTES, joinWords } from '../base/index.ts'

/** So many texts that were read last are known. */
const KNOWN_MAX = 8

export class MsgpackReader {
  /** Set by the first value that is not what was asked for; everything read after it is void. */
  failed = false
  #bytes = EMPTY_BYTES
  /** Of `#bytes`, whose getter is a call into the runtime. */
  #memory = EMPTY_BYTES.buffer
  #position = 0
  /** Nearly every frame begins with the texts of one before it, and those need not be made anew. */
  readonly #known: string[] = []
  #made = 0

  open(bytes: Uint8Array, from = 0): void {
    this.failed = false
    if (bytes !== this.#bytes) this.#memory = bytes.buffer
    this.#bytes = bytes
    this.#position = from
  }

  /** Where the next value begins. */
  get position(): number {
    return this.#position
  }

  get atEnd(): boolean {
    return this.#position === this.#bytes.length
  }

  /** The number of values of an array whose head comes next. A count that these bytes cannot hold is a failure. */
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

  /** A whole number from 0 to 2^53 - 1. */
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

  /** A view of the bytes of a bin. */
  bin(): Uint8Array {
    const head = this.#byte()
    let length = 0
    if (head === 0xc4) length = this.#byte()
    else if (head === 0xc5) length = this.#big(2)
    else if (head === 0xc6) length = this.#big(4)
    else this.failed = true
    return this.#take(length)
  }

  /** A str of printable ASCII; anything else is a failure, because our addresses and incarnations are nothing else. */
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
    // From the end: what tells two of our texts apart stands there more often.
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
    if (!this.failed) this.#known[this.#made++ % KNOWN_MAX] = text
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
    // A plain Uint8Array also where the wire hands us Buffers, so that every adapter delivers the same kind of bytes.
    return new Uint8Array(this.#memory, start, length)
  }
}
