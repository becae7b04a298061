/**
 * The flow-control window of a `Progress`: a ring buffer with the last index and size of each unacknowledged
 * AppendEntries message, limited by count and by bytes.
 */
export class InflightWindow {
  readonly #countMax: number
  readonly #bytesMax: number
  #indexes: number[] = []
  #sizes: number[] = []
  #head = 0
  #count = 0
  #bytes = 0

  /** Either limit may be Infinity. */
  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax
    this.#bytesMax = bytesMax
  }

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    return this.#count >= this.#countMax || this.#bytes >= this.#bytesMax
  }

  /** Records a sent message whose last entry is `index`. Indexes must not decrease. */
  add(index: number, bytes: number): void {
    if (this.#count === this.#indexes.length) this.#grow()
    const slot = (this.#head + this.#count) % this.#indexes.length
    this.#indexes[slot] = index
    this.#sizes[slot] = bytes
    this.#count += 1
    this.#bytes += bytes
  }

  /** Releases the messages acknowledged through `index`. */
  freeTo(index: number): void {
    while (this.#count > 0 && (this.#indexes[this.#head] as number) <= index) {
      this.#bytes -= this.#sizes[this.#head] as number
      this.#head = (this.#head + 1) % this.#indexes.length
      this.#count -= 1
    }
  }

  reset(): void {
    this.#head = 0
    this.#count = 0
    this.#bytes = 0
  }

  /** Doubles the ring on demand. The limit can be thousands of messages, but most groups need only a few slots. */
  #grow(): void {
    const length = this.#indexes.length
    const indexes: number[] = new Array<number>(Math.max(4, length * 2)).fill(0)
    const sizes: number[] = new Array<number>(indexes.length).fill(0)
    for (let i = 0; i < this.#count; i++) {
      const slot = (this.#head + i) % length
      indexes[i] = this.#indexes[slot] as number
      sizes[i] = this.#sizes[slot] as number
    }
    this.#indexes = indexes
    this.#sizes = sizes
    this.#head = 0
  }
}
