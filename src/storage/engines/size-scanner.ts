/**
 * Incrementally counts the records of ranges in the engine, every few seconds. LevelDB's own estimate omits the
 * memtable, which may be all of a small database, and includes garbage. Comparing the two also reveals that garbage.
 * The overlay is not counted.
 */
import type { DataKey, KeyRange } from '../data-store.ts'
import type { EngineKey, EngineRange, KvStore } from '../kv-store.ts'
import { DATA_RANGE, dataKeyOf, engineRange } from '../layout.ts'

/** Limits per read and per call, small enough not to delay requests. */
const STEP_ITEMS = 256
const SCAN_BYTES_MAX = 1024 * 1024
/** The bytes of a larger range are the engine's estimate, where the memtables (16 MiB each) matter less. */
const COUNTED_BYTES_MAX = 64 * 1024 * 1024
/** The distance between checkpoints, which grows with their keys so that they take little memory. */
const CHECKPOINT_BYTES = 4 * 1024 * 1024
const CHECKPOINT_BYTES_PER_KEY_BYTE = 8 * 1024
/** Covers that distance for the longest keys. */
const CHECKPOINT_READS_MAX = 40
/** An outdated count is still used while its bytes are within this share of a sample's. */
const CHANGED_SHARE_MAX = 0.15
/** The checksum, sequence number and lengths that a table stores with each record. */
const RECORD_OVERHEAD_BYTES = 16
/** The least recently used ranges are evicted beyond this count. */
const RANGES_MAX = 20_000

export interface Count {
  readonly bytes: number
  readonly keys: number
}

export interface SizeScan {
  /** The last complete count, or the partial count before the first completes. */
  readonly count: Count
  readonly isWhole: boolean
  /** The caller's version when that count started. */
  readonly asOf: number | undefined
  /** The value of `scans` when that count started. */
  readonly startScan: number
  /** The engine's estimate should be used instead of the counted bytes. */
  readonly isLarge: boolean
  readonly walked: Walked
}

/** The part of a range scanned so far. */
export interface Walked {
  readonly range: KeyRange
  /** The size of its live records. */
  readonly bytes: number
  /** Its size on disk. */
  readonly engineBytes: number
}

/** A key of a range, and the count of the range's records below it. */
interface Position {
  next: DataKey
  bytes: number
  keys: number
}

/** One pass over a range. Invariant: all keys below `next` have been counted since `asOf`. */
interface Pass extends Position {
  readonly end: DataKey | undefined
  /** Earlier positions, in key order. */
  readonly checkpoints: Readonly<Position>[]
  asOf: number | undefined
  startScan: number
  /** The garbage found by this pass and by the previous one. It is measured per slice, so later writes do not count. */
  garbageBytes: number
  lastGarbageBytes: number
  last: (Count & Pick<Pass, 'asOf' | 'startScan' | 'checkpoints'>) | undefined
}

export class SizeScanner {
  readonly #kv: KvStore
  readonly #scanner: Pick<KvStore, 'iterate'>
  readonly #passes = new Map<DataKey, Pass>()
  #scans = 0

  constructor(kv: KvStore, scanner: Pick<KvStore, 'iterate'>) {
    this.#scanner = scanner
    this.#kv = kv
  }

  /** The number of completed calls of `advance`. */
  get scans(): number {
    return this.#scans
  }

  /** Whether a whole pass has counted this version of the range. */
  isCounted({ start, end }: KeyRange, version: number | undefined): boolean {
    const pass = this.#passes.get(start)
    return version !== undefined && pass?.end === end && pass?.last?.asOf === version
  }

  /** See `DataStore.correctedKeys`. */
  async correctedKeys(range: KeyRange, version: number, part: KeyRange, sample: Count): Promise<number> {
    const pass = this.#passes.get(range.start)
    const count = pass?.end === range.end ? pass?.last : undefined
    if (count === undefined) return sample.keys
    const countBelow = async (end: DataKey | undefined): Promise<Count | undefined> => {
      if (end === undefined || end === range.end) return count
      const position = { ...(count.checkpoints.findLast(({ next }) => next <= end) ?? begin(range, version)) }
      for (let read = 0; read < CHECKPOINT_READS_MAX; read++)
        if (position.next >= end || (await this.#walk(position, end))) return position
      // The range has grown since the count.
      return undefined
    }
    const [low, high] = [await countBelow(part.start), await countBelow(part.end)]
    if (low === undefined || high === undefined) return sample.keys
    const counted = { keys: Math.max(0, high.keys - low.keys), bytes: high.bytes - low.bytes }
    return count.asOf === version ? counted.keys : combinedKeys(counted, sample)
  }

  /** Estimates how much of the range's `engineBytes` is garbage. Data that no pass has reached counts as live. */
  garbageIn({ start, end }: KeyRange, engineBytes: number, isCounted: boolean): number {
    const pass = this.#passes.get(start)
    if (pass === undefined || pass.end !== end) return 0
    const uncounted = engineBytes - storedBytes(pass.last ?? pass)
    if (isCounted) return Math.max(0, uncounted)
    const found = Math.min(pass.garbageBytes, engineBytes - storedBytes(pass))
    return Math.max(0, found, Math.min(pass.lastGarbageBytes, uncounted))
  }

  /** Records that the range with this first key has been compacted. */
  forgetGarbage(start: EngineKey): void {
    const pass = start < DATA_RANGE.start ? undefined : this.#passes.get(dataKeyOf(start))
    if (pass === undefined) return
    pass.garbageBytes = 0
    pass.lastGarbageBytes = 0
  }

  /**
   * Counts up to `itemsMax` more records. `asOf` applies if this call starts a pass. Calls for one range must not
   * overlap.
   */
  async advance(range: KeyRange, itemsMax: number, asOf: number | undefined): Promise<SizeScan> {
    const isLarge = (await this.#kv.approximateBytes(engineRange(range))) > COUNTED_BYTES_MAX
    const pass = this.#passOf(range, asOf)
    const before = { next: pass.next, bytes: storedBytes(pass) }
    const isThrough = await this.#walk(pass, range.end, itemsMax)
    addCheckpoint(pass)
    const part = { start: range.start, end: isThrough ? range.end : pass.next }
    const engineBytes = await this.#kv.approximateBytes(engineRange(part))
    const slice = engineRange({ start: before.next, end: part.end })
    const sliceBytes = before.next === range.start ? engineBytes : await this.#kv.approximateBytes(slice)
    pass.garbageBytes += sliceBytes - (storedBytes(pass) - before.bytes)
    if (isThrough) {
      const { bytes, keys, startScan, checkpoints } = pass
      pass.last = { bytes, keys, asOf: pass.asOf, startScan, checkpoints }
      this.#passes.set(range.start, { ...begin(range, asOf), last: pass.last, lastGarbageBytes: pass.garbageBytes })
    }
    this.#scans++
    const walked = { range: part, bytes: pass.bytes, engineBytes }
    const { last } = pass
    if (last === undefined)
      return { count: pass, isWhole: false, asOf: undefined, startScan: pass.startScan, isLarge, walked }
    // Report growth before the pass completes.
    const count = { bytes: Math.max(last.bytes, pass.bytes), keys: Math.max(last.keys, pass.keys) }
    return { count, isWhole: true, asOf: last.asOf, startScan: last.startScan, isLarge, walked }
  }

  #passOf(range: KeyRange, asOf: number | undefined): Pass {
    const known = this.#passes.get(range.start)
    const isUsable = known !== undefined && known.end === range.end
    const pass = isUsable ? known : begin(range, asOf)
    if (pass.next === range.start) {
      pass.asOf = asOf
      pass.startScan = this.#scans
    }
    // Reinsert to maintain LRU order.
    this.#passes.delete(range.start)
    this.#passes.set(range.start, pass)
    if (this.#passes.size > RANGES_MAX) {
      for (const oldest of this.#passes.keys()) {
        this.#passes.delete(oldest)
        break
      }
    }
    return pass
  }

  /** Advances the position. Returns whether the end was reached. */
  async #walk(position: Position, end: DataKey | undefined, itemsMax = Number.POSITIVE_INFINITY): Promise<boolean> {
    const rest: EngineRange = engineRange({ start: position.next, end })
    const iterator = this.#scanner.iterate(rest, { reverse: false, keysOnly: false, pageBytes: SCAN_BYTES_MAX })
    let items = 0
    let bytes = 0
    try {
      while (items < itemsMax && bytes < SCAN_BYTES_MAX) {
        const entries = await iterator.next(Math.min(STEP_ITEMS, itemsMax - items))
        const last = entries.at(-1)
        if (last === undefined) return true
        for (const [key, value] of entries) bytes += key.length + value.length
        items += entries.length
        // The key after this one.
        position.next = `${dataKeyOf(last[0])}\0`
      }
      return false
    } finally {
      position.keys += items
      position.bytes += bytes
      await iterator.close()
    }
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
  const distance = storedBytes({ bytes, keys }) - storedBytes(checkpoints.at(-1) ?? { bytes: 0, keys: 0 })
  if (distance >= Math.max(CHECKPOINT_BYTES, next.length * CHECKPOINT_BYTES_PER_KEY_BYTE))
    checkpoints.push({ next, bytes, keys })
}

function begin({ start, end }: KeyRange, asOf: number | undefined): Pass {
  return {
    end,
    checkpoints: [],
    next: start,
    bytes: 0,
    keys: 0,
    asOf,
    startScan: 0,
    garbageBytes: 0,
    lastGarbageBytes: 0,
    last: undefined,
  }
}

export function storedBytes({ bytes, keys }: Count): number {
  return bytes + keys * RECORD_OVERHEAD_BYTES
}
