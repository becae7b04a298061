/** Incrementally counts the records of ranges in the engine, and their uncompressed bytes. The overlay is not counted. */
import type { DataKey, KeyRange } from '../data-store.ts'
import type { KvStore } from '../kv-store.ts'
import { dataKeyOf, engineRange } from '../layout.ts'

/** Limits per read and per call, small enough not to delay requests. */
const STEP_ITEMS = 256
const SCAN_BYTES_MAX = 1024 * 1024
/** The distance between checkpoints, which grows with their keys so that they take little memory. */
const CHECKPOINT_BYTES = 4 * 1024 * 1024
const CHECKPOINT_BYTES_PER_KEY_BYTE = 8 * 1024
/** Covers that distance for the longest keys. */
const CHECKPOINT_READS_MAX = 40
/** The cost of reading a record, in addition to its bytes. */
const RECORD_COST_BYTES = 16
/** An outdated count is still used while its bytes are within this share of a sample's. */
const CHANGED_SHARE_MAX = 0.15
/** The least recently used ranges are evicted beyond this count. */
const RANGES_MAX = 20_000

export interface Count {
  readonly bytes: number
  readonly keys: number
}

/** The state of a range when a measurement of it started. */
export interface Mark {
  /** The caller's version, or undefined if the range had unflushed writes. */
  readonly version: number | undefined
  /** Orders the measurements. */
  readonly sequence: number
  /** The running totals of the range's ledger. */
  readonly writtenBytes: number
  readonly deletedBytes: number
  readonly unflushedBytes: number
}

export interface CountProgress {
  /** The last complete count, if any. */
  readonly whole: (Count & { readonly mark: Mark }) | undefined
  /** The mark of the complete count before that one, if any. */
  readonly previous: Mark | undefined
  /** What the current pass has counted so far. */
  readonly partial: Count
}

/** A key of a range, and the count of the range's records below it. */
interface Position {
  next: DataKey
  bytes: number
  keys: number
}

/** One pass over a range. Invariant: all keys below `next` have been counted since `mark`. */
interface Pass extends Position {
  /** Earlier positions, in key order. */
  readonly checkpoints: Readonly<Position>[]
  readonly mark: Mark
}

interface Passes {
  readonly end: DataKey | undefined
  current?: Pass | undefined
  whole?: Pass
  previous?: Mark | undefined
}

export class RecordCounter {
  readonly #kv: KvStore
  readonly #ranges = new Map<DataKey, Passes>()

  constructor(kv: KvStore) {
    this.#kv = kv
  }

  /** See `SizeEstimates.correctedKeys`. */
  async correctedKeys(range: KeyRange, version: number, part: KeyRange, sample: Count): Promise<number> {
    const passes = this.#ranges.get(range.start)
    const count = passes?.end === range.end ? passes?.whole : undefined
    if (count === undefined) return sample.keys
    const countBelow = async (end: DataKey | undefined): Promise<Count | undefined> => {
      if (end === undefined || end === range.end) return count
      const position = { ...(count.checkpoints.findLast(({ next }) => next <= end) ?? startOf(range)) }
      for (let read = 0; read < CHECKPOINT_READS_MAX; read++)
        if (position.next >= end || (await this.#walk(position, end))) return position
      // The range has grown since the count.
      return undefined
    }
    const [low, high] = [await countBelow(part.start), await countBelow(part.end)]
    if (low === undefined || high === undefined) return sample.keys
    const counted = { keys: Math.max(0, high.keys - low.keys), bytes: high.bytes - low.bytes }
    return count.mark.version === version ? counted.keys : combinedKeys(counted, sample)
  }

  /** Counts up to `itemsMax` more records. `mark` applies if this call starts a pass. Calls must not overlap. */
  async advance(range: KeyRange, itemsMax: number, mark: Mark): Promise<CountProgress> {
    const known = this.#ranges.get(range.start)
    const passes: Passes = known !== undefined && known.end === range.end ? known : { end: range.end }
    // Reinsert to maintain LRU order.
    this.#ranges.delete(range.start)
    this.#ranges.set(range.start, passes)
    const [oldest] = this.#ranges.keys()
    if (this.#ranges.size > RANGES_MAX && oldest !== undefined) this.#ranges.delete(oldest)
    const pass = passes.current ?? { ...startOf(range), checkpoints: [], mark }
    passes.current = pass
    if (await this.#walk(pass, range.end, itemsMax)) {
      passes.previous = passes.whole?.mark
      passes.whole = pass
      passes.current = undefined
    }
    addCheckpoint(pass)
    return { whole: passes.whole, previous: passes.previous, partial: pass }
  }

  /** Advances the position. Returns whether the end was reached. */
  async #walk(position: Position, end: DataKey | undefined, itemsMax = Number.POSITIVE_INFINITY): Promise<boolean> {
    const rest = engineRange({ start: position.next, end })
    const iterator = this.#kv.iterate(rest, { reverse: false, keysOnly: false, pageBytes: SCAN_BYTES_MAX })
    let { next } = position
    let items = 0
    let bytes = 0
    let isAtEnd = false
    try {
      while (!isAtEnd && items < itemsMax && bytes < SCAN_BYTES_MAX) {
        const entries = await iterator.next(Math.min(STEP_ITEMS, itemsMax - items))
        const last = entries.at(-1)
        for (const [key, value] of entries) bytes += key.length + value.length
        items += entries.length
        if (last === undefined) isAtEnd = true
        else next = `${dataKeyOf(last[0])}\0`
      }
      if (!isAtEnd) await iterator.verify()
    } finally {
      await iterator.close()
    }
    position.next = next
    position.keys += items
    position.bytes += bytes
    return isAtEnd
  }
}

/**
 * Combines an outdated count with a sample. The sample measures bytes well, but can miss many small records between large
 * ones. If such records are deleted, the result is too high until the next count.
 */
export function combinedKeys(count: Count, sample: Count): number {
  const isSimilar = Math.abs(count.bytes - sample.bytes) <= CHANGED_SHARE_MAX * count.bytes
  return isSimilar ? Math.max(count.keys, sample.keys) : sample.keys
}

function addCheckpoint({ next, bytes, keys, checkpoints }: Pass): void {
  const last = checkpoints.at(-1) ?? { bytes: 0, keys: 0 }
  const distance = bytes - last.bytes + (keys - last.keys) * RECORD_COST_BYTES
  if (distance >= Math.max(CHECKPOINT_BYTES, next.length * CHECKPOINT_BYTES_PER_KEY_BYTE))
    checkpoints.push({ next, bytes, keys })
}

function startOf({ start }: KeyRange): Position {
  return { next: start, bytes: 0, keys: 0 }
}
