/**
 * A bounded pool of memory blocks for the change histories of all watched shards of a store. When it is full, the
 * oldest block of any shard is evicted. `ChangeBuffer` writes and interprets the contents.
 */
import { present } from '../../base/index.ts'

/** A full block holds several hundred small changes. A shard starts with a smaller block. */
const BLOCK_BYTES = 64 * 1024
const BLOCK_BYTES_FIRST = 4 * 1024
/** Spacing of the sparse revision index, which bounds the bytes scanned to find a revision. */
const MARK_EVERY_BYTES = 4 * 1024

/** Encoded changes in log order. After a split, the resulting shards share the existing blocks. */
export class ChangeBlock {
  readonly bytes: Uint8Array
  readonly holders = new Set<BlockHolder>()
  used = 0
  lastRevision = 0
  /** Whether the block was appended to since eviction last considered it. */
  isFresh = true
  /** A sealed block accepts no more changes. */
  isSealed = false
  /** Sparse index of ascending pairs: a revision, and the offset of the changes that follow it. */
  readonly #marks: number[] = []
  #markedAt = 0

  constructor(bytes: number) {
    this.bytes = Buffer.allocUnsafeSlow(bytes)
  }

  hasRoom(bytes: number): boolean {
    return !this.isSealed && this.bytes.length - this.used >= bytes
  }

  add(change: Uint8Array, revision: number): void {
    if (this.used - this.#markedAt >= MARK_EVERY_BYTES) {
      this.#marks.push(this.lastRevision, this.used)
      this.#markedAt = this.used
    }
    this.bytes.set(change, this.used)
    this.used += change.length
    this.lastRevision = revision
    this.isFresh = true
  }

  /** Returns an offset before which no change is newer than `revision`. */
  offsetAfter(revision: number): number {
    for (let i = this.#marks.length - 2; i >= 0; i -= 2)
      if ((this.#marks[i] as number) <= revision) return this.#marks[i + 1] as number
    return 0
  }
}

/** Notified when a block that it references is evicted. */
export interface BlockHolder {
  dropped(block: ChangeBlock): void
}

export class ChangeHistory {
  readonly #bytesMax: number
  /** Oldest first. */
  #blocks: ChangeBlock[] = []
  #bytes = 0
  #dropped = 0
  #openedBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  /** How often the whole pool has been written, as a fraction that only grows. */
  get turnover(): number {
    return this.#openedBytes / this.#bytesMax
  }

  /** The number of evicted blocks. */
  get dropped(): number {
    return this.#dropped
  }

  /** Allocates a block of at least `bytes`. `before` is the size of the holder's previous block, which is doubled. */
  open(bytes: number, before: number): ChangeBlock {
    const size = Math.max(bytes, Math.min(BLOCK_BYTES, Math.max(BLOCK_BYTES_FIRST, 2 * before)))
    while (this.#blocks.length > 0 && this.#bytes + size > this.#bytesMax) this.#dropOldest()
    const block = new ChangeBlock(size)
    this.#blocks.push(block)
    this.#bytes += size
    this.#openedBytes += size
    return block
  }

  /** Releases a block that has no holders left. */
  free(block: ChangeBlock): void {
    const index = this.#blocks.indexOf(block)
    if (index < 0) return
    this.#blocks.splice(index, 1)
    this.#bytes -= block.bytes.length
  }

  #dropOldest(): void {
    const block = present(this.#blocks.shift(), 'the oldest block')
    if (!block.isSealed && block.isFresh) {
      // Second chance: an old block that is still being appended to contains recent changes.
      block.isFresh = false
      this.#blocks.push(block)
      return
    }
    this.#bytes -= block.bytes.length
    this.#dropped++
    for (const holder of [...block.holders]) holder.dropped(block)
    block.holders.clear()
  }
}
