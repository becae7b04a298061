/** The index of a LevelDB table, packed into two arrays so that those of thousands of tables can be cached. */
import { type BlockHandle, decodeHandle, INTERNAL_BYTES, visitEntries } from './block.ts'

/** The offset and length of a data block, and the end of its separator key. */
const FIELDS = 3
/** The heap size of an index and its two arrays, without their contents. */
const OVERHEAD_BYTES = 512

/** A data block with keys from `after` to `upTo`. Versions of a boundary key can be on both sides. */
export interface IndexEntry {
  readonly after: Uint8Array | undefined
  readonly handle: BlockHandle
  readonly upTo: Uint8Array
}

export class TableIndex {
  readonly #keys: Buffer
  readonly #fields: Float64Array

  private constructor(keys: Buffer, fields: Float64Array) {
    this.#keys = keys
    this.#fields = fields
  }

  /** Returns undefined if the index block is malformed. */
  static parse(block: Buffer, fileBytes: number): TableIndex | undefined {
    const fields: number[] = []
    let keys: Buffer = Buffer.allocUnsafe(block.length)
    let [previous, end] = [0, 0]
    let isValid = true
    const isWellFormed = visitEntries(block, (key, keyBytes, value) => {
      const handle = decodeHandle(value, fileBytes)
      const length = Math.max(0, keyBytes - INTERNAL_BYTES)
      // A corrupt key that breaks the order hides the keys after it.
      if (handle === undefined || keys.compare(key, 0, length, previous, end) > 0) {
        isValid = false
        return
      }
      if (end + length > keys.length) keys = Buffer.concat([keys], 2 * (end + length))
      previous = end
      end += key.copy(keys, end, 0, length)
      fields.push(handle.offset, handle.bytes, end)
    })
    if (!isWellFormed || !isValid) return undefined
    // An exact copy does not retain a shared buffer pool.
    const exact = Buffer.allocUnsafeSlow(end)
    keys.copy(exact, 0, 0, end)
    return new TableIndex(exact, Float64Array.from(fields))
  }

  /** The number of data blocks. */
  get length(): number {
    return this.#fields.length / FIELDS
  }

  get memoryBytes(): number {
    return OVERHEAD_BYTES + this.#keys.length + this.#fields.byteLength
  }

  /** The number of leading blocks whose keys are all below `key`. */
  blocksBelow(key: Buffer): number {
    let low = 0
    for (let high = this.length; low < high; ) {
      const middle = (low + high) >>> 1
      if (key.compare(this.#keys, this.#keyEnd(middle - 1), this.#keyEnd(middle)) > 0) low = middle + 1
      else high = middle
    }
    return low
  }

  entry(block: number): IndexEntry {
    const handle = { offset: this.#fields[FIELDS * block] as number, bytes: this.#fields[FIELDS * block + 1] as number }
    return { handle, after: block === 0 ? undefined : this.#key(block - 1), upTo: this.#key(block) }
  }

  /** The entries of the first `count` blocks. */
  entries(count = this.length): IndexEntry[] {
    return Array.from({ length: Math.min(count, this.length) }, (_, block) => this.entry(block))
  }

  #key(block: number): Uint8Array {
    return this.#keys.subarray(this.#keyEnd(block - 1), this.#keyEnd(block))
  }

  #keyEnd(block: number): number {
    return block < 0 ? 0 : (this.#fields[FIELDS * block + 2] as number)
  }
}
