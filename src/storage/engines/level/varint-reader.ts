/** Reads LevelDB's varints and length-prefixed strings. After malformed input, all reads return empty values. */
export class VarintReader {
  readonly #bytes: Uint8Array
  #at = 0
  #isBroken = false

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isBroken(): boolean {
    return this.#isBroken
  }

  get isAtEnd(): boolean {
    return this.#isBroken || this.#at === this.#bytes.length
  }

  /** Seven bits in each byte, the lowest first. */
  number(): number {
    let value = 0
    for (let scale = 1; scale <= 2 ** 56; scale *= 128) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) break
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
    }
    this.#isBroken = true
    return 0
  }

  /** Returns a view of the next bytes. */
  take(length: number): Uint8Array {
    const from = this.#at
    if (this.#isBroken || from + length > this.#bytes.length) {
      this.#isBroken = true
      return this.#bytes.subarray(0, 0)
    }
    this.#at = from + length
    return this.#bytes.subarray(from, this.#at)
  }

  /** Reads a length-prefixed string. */
  text(): Uint8Array {
    return this.take(this.number())
  }
}
