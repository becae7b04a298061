/**
 * FIFO accounting for the recent entries of all groups, which replication and apply read from memory. Each group holds
 * its own entries and is told when to evict them. Entries that are not durable cannot be reread, so they are never
 * evicted. Entries are not copied, so their data should not be small views of large buffers.
 *
 * The entry count is bounded too. Each entry is about six objects, which become costly once promoted to V8's old
 * generation. Entries are normally sent and applied immediately; only a lagging follower needs older ones, from disk.
 */
export interface CachedLog {
  /** Incremented whenever indexes are reused for different entries. */
  readonly cacheEpoch: number
  /** Evicts the entries through `index` that were added in `epoch`. Their replacements may not be durable yet. */
  evict(index: number, epoch: number): void
}

/** The memory overhead per entry. */
const ENTRY_OVERHEAD_BYTES = 160
/** The total for all groups. Four times as many doubled the rate of full garbage collections. */
export const CACHED_ENTRIES_MAX = 256

interface Chunk {
  readonly log: CachedLog
  readonly lastIndex: number
  readonly epoch: number
  readonly entries: number
  readonly bytes: number
}

export class EntryCache {
  readonly #bytesMax: number
  #bytes = 0
  #entries = 0
  #chunks: Chunk[] = []
  #head = 0
  /** Chunks before this one are durable. */
  #durableChunks = 0
  /** Chunks before this one are being written. */
  #writing = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  add(log: CachedLog, lastIndex: number, entries: number, dataBytes: number): void {
    const bytes = entries * ENTRY_OVERHEAD_BYTES + dataBytes
    this.#chunks.push({ log, lastIndex, epoch: log.cacheEpoch, entries, bytes })
    this.#bytes += bytes
    this.#entries += entries
  }

  /** Marks all added entries as being written. */
  writing(): void {
    this.#writing = this.#chunks.length
  }

  /** Marks those entries as durable and evictable. */
  written(): void {
    this.#durableChunks = this.#writing
    while (this.#isFull && this.#head < this.#durableChunks) {
      const chunk = this.#chunks[this.#head++] as Chunk
      this.#bytes -= chunk.bytes
      this.#entries -= chunk.entries
      chunk.log.evict(chunk.lastIndex, chunk.epoch)
    }
    if (this.#head > 1024 && this.#head * 2 > this.#chunks.length) this.#forgetDropped()
  }

  get #isFull(): boolean {
    return this.#bytes > this.#bytesMax || this.#entries > CACHED_ENTRIES_MAX
  }

  #forgetDropped(): void {
    this.#chunks.splice(0, this.#head)
    this.#durableChunks -= this.#head
    this.#writing -= this.#head
    this.#head = 0
  }
}
