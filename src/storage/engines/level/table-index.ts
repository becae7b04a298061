/** The index of a LevelDB table, packed into three arrays so that those of thousands of tables can be cached. */
import { type BlockHandle, FOOTER_BYTES, INTERNAL_BYTES, TRAILER_BYTES } from './block.ts'
import { compareKeys } from './stored-keys.ts'
import { VarintReader } from './varint-reader.ts'

/** The heap size of an index and its arrays, without their contents. */
const OVERHEAD_BYTES = 512

/** A data block with keys from `after` to `upTo`. Versions of a boundary key can be on both sides. */
export interface IndexEntry {
  readonly after: Uint8Array | undefined
  readonly handle: BlockHandle
  readonly upTo: Uint8Array
}

export class TableIndex {
  readonly #keys: Uint8Array
  /** The offset of each separator key, and the end of the last. */
  readonly #keyOffsets: Uint32Array
  /** The offset of each data block, and the end of the last. */
  readonly #offsets: Float64Array

  private constructor(keys: Uint8Array, keyOffsets: Uint32Array, offsets: Float64Array) {
    this.#keys = keys
    this.#keyOffsets = keyOffsets
    this.#offsets = offsets
  }

  /**
   * Returns undefined if the index block is malformed. Each of its entries is a restart point, so it shares no bytes
   * with the previous key. A get may wait for this, so it allocates nothing per entry.
   */
  static parse(block: Buffer, fileBytes: number): TableIndex | undefined {
    const restarts = block.length < 4 ? 1 : block.readUInt32LE(block.length - 4)
    const entriesBytes = block.length - 4 - 4 * restarts
    if (entriesBytes < 0) return undefined
    // A table without keys has one restart point, and an excised one none.
    const length = entriesBytes === 0 ? 0 : restarts
    const reader = new VarintReader(block.subarray(0, length === 0 ? 0 : entriesBytes))
    const keys = new Uint8Array(entriesBytes)
    const keyOffsets = new Uint32Array(length + 1)
    const offsets = new Float64Array(length + 1)
    for (let i = 0, previous = 0, start = 0; i < length; i++) {
      const shared = reader.number()
      const keyBytes = reader.number()
      reader.number()
      const from = reader.skip(keyBytes)
      const offset = reader.number()
      const blockEnd = offset + reader.number() + TRAILER_BYTES
      if (reader.isBroken || shared !== 0 || offset !== offsets[i] || blockEnd + FOOTER_BYTES > fileBytes)
        return undefined
      let end = start
      for (let at = from; at < from + keyBytes - INTERNAL_BYTES; at++) keys[end++] = block[at] as number
      // A corrupt key that breaks the order hides the keys after it.
      if (compareKeys(keys, keys, start, end, previous, start) > 0) return undefined
      offsets[i + 1] = blockEnd
      keyOffsets[i + 1] = end
      previous = start
      start = end
    }
    return reader.isAtEnd ? new TableIndex(keys.slice(0, keyOffsets[length]), keyOffsets, offsets) : undefined
  }

  /** The number of data blocks. */
  get length(): number {
    return this.#offsets.length - 1
  }

  get memoryBytes(): number {
    return OVERHEAD_BYTES + this.#keys.length + this.#keyOffsets.byteLength + this.#offsets.byteLength
  }

  /** Whether all keys of the block are below `key`. */
  isBelow(block: number, key: Uint8Array): boolean {
    return compareKeys(key, this.#keys, this.#keyOffsets[block], this.#keyOffsets[block + 1]) > 0
  }

  /**
   * Whether the block certainly has a key at or above `key`. Its separator is its last key, or a prefix of that whose last
   * byte has been incremented.
   */
  reaches(block: number, key: Uint8Array): boolean {
    const from = this.#keyOffsets[block] as number
    const prefixBytes = (this.#keyOffsets[block + 1] as number) - from - 1
    if (prefixBytes < 0) return false
    const order = compareKeys(key, this.#keys, from, from + prefixBytes, 0, Math.min(key.length, prefixBytes))
    return order === 0 ? (key[prefixBytes] ?? -1) < (this.#keys[from + prefixBytes] as number) - 1 : order < 0
  }

  /** The number of leading blocks whose keys are all below `key`. */
  blocksBelow(key: Uint8Array): number {
    let low = 0
    for (let high = this.length; low < high;) {
      const middle = (low + high) >>> 1
      if (this.isBelow(middle, key)) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Where the block starts in the file. The block after the last one is the end of the data. */
  offsetOf(block: number): number {
    return this.#offsets[block] as number
  }

  entry(block: number): IndexEntry {
    const offset = this.offsetOf(block)
    const handle = { offset, bytes: this.offsetOf(block + 1) - offset - TRAILER_BYTES }
    return { handle, after: block === 0 ? undefined : this.#key(block - 1), upTo: this.#key(block) }
  }

  /** The entries of the first `count` blocks. */
  entries(count = this.length): IndexEntry[] {
    return Array.from({ length: Math.min(count, this.length) }, (_, block) => this.entry(block))
  }

  #key(block: number): Uint8Array {
    return this.#keys.subarray(this.#keyOffsets[block], this.#keyOffsets[block + 1])
  }
}
