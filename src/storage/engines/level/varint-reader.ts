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

  /** Passes over the next bytes, and returns their offset. */
  skip(length: number): number {
    const from = this.#at
    if (from + length > this.#bytes.length) this.#isBroken = true
    if (!this.#isBroken) this.#at = from + length
    return from
  }

  /** Returns a view of the next bytes. */
  take(length: number): Uint8Array {
    const from = this.skip(length)
    return this.#bytes.subarray(from, this.#at)
  }

  /** Reads a length-prefixed string. */
  text(): Uint8Array {
    return this.take(this.number())
  }
}
