/**
 * The range cache. A *cached range* holds all live records of a range of user keys, outside the heap. A scan that begins in
 * one takes them from memory, and reads the overlay and the engine only beyond it. That saves an iterator for a page of an
 * index, and a walk over tombstones at the head of a queue. Views and Raft snapshots bypass it.
 *
 * Life cycle of a range:
 * 1. A scan is observed if one from the same origin has missed recently, or if it may cross many tombstones. Its first
 *    records are collected, and so are concurrent writes. A page that continues an uncached one does not count, so
 *    a long scan displaces nothing, and adds at most one page when it is repeated.
 * 2. If it succeeds, the range that it covered is cached, and those writes are applied to it. A page that exceeds the limits
 *    of a range is cached only in part, and only if it did cross many tombstones (see `FollowedScans`).
 * 3. Every later write is applied to it, in the turn in which it reaches the overlay. Flushes do not concern it.
 * 4. It ends when a scan replaces it, when it is evicted, when it is written often and not scanned, or when records change
 *    without a write: a replica is installed or removed, or a key is repaired.
 *
 * Invariant: the ranges are disjoint, and each has exactly the records that a scan of the overlay and the engine would find.
 * Splits and merges change no record. Tombstones are only estimated, and the estimate decides only what is cached.
 *
 * Ending a range at each write would be simpler, but the newest entries of an index are both written and scanned most.
 */
import { fnv1a, lowerBound } from '../../base/index.ts'
import { inRange, USER_KEYS_END } from '../data-keys.ts'
import type { DataKey, ScanPage, SortedRun } from '../data-store.ts'
import type { OverlaySlice } from '../overlay/overlay-scan.ts'
import { Doorkeeper } from './doorkeeper.ts'
import { type DirectedScan, type FollowedScan, FollowedScans, haveSameOrigin, originOf } from './followed-scans.ts'
import { type Bounds, boundsBeyond, boundsUpTo, type CachedRecord, RangeBlock, weigh } from './range-block.ts'
import { RANGES_MAX, RangeTable } from './range-table.ts'

export interface RangeCacheLimits {
  /** The most records that a scan leaves. At least 1. */
  readonly keysMax: number
  /** A scan is followed if its range has this many tombstones for each of its records, and for a few more. */
  readonly tombstonesPerKey: number
  /** The range of a followed scan is extended after this many deletions beyond it. */
  readonly extensionDeletes: number
  /** If its share of `storage.cacheBytes` is less, the cache takes this much beside it, for followed scans only. */
  readonly bytesMin: number
}

const LIMITS_DEFAULT: RangeCacheLimits = { keysMax: 128, tombstonesPerKey: 8, extensionDeletes: 256, bytesMin: 2 << 20 }
/** For tests with few keys: every scan is followed, and ranges soon shrink, are extended and are evicted. */
export const EAGER_RANGE_CACHE: RangeCacheLimits = {
  keysMax: 4,
  tombstonesPerKey: 0,
  extensionDeletes: 2,
  bytesMin: 8192,
}

export const RANGE_BYTES_MAX = 256 * 1024
/** The most of `storage.cacheBytes` that ranges take from the records. */
const CACHE_SHARE = 1 / 4
/** The doorkeeper remembers about as many origins as the cache holds ranges of this size. */
const TYPICAL_RANGE_BYTES = 2048
/** The cost of a range without records, in records. */
const RANGE_KEYS = 8
/** The most origins at which uncached pages are expected to continue. */
const CONTINUATIONS_MAX = 512
/** The most adjacent ranges that one scan reads. */
const ADJACENT_MAX = 16
/** Every write is compared with each observed scan. Half of them are reserved for scans over tombstones. */
const OBSERVATIONS_MAX = 32
/** A scan is not cached if more is written to its range while it runs. */
const OBSERVED_WRITE_BYTES_MAX = 16 * 1024 * 1024
/** The heap objects of an observed write. */
const OBSERVED_WRITE_OVERHEAD_BYTES = 250

interface RangeCacheOptions {
  readonly cacheBytes: number
  readonly limits: RangeCacheLimits | undefined
  /** Estimates the tombstones in the engine. */
  readonly storedTombstones: (bounds: Bounds) => number
  /** Starts the scan in the background. */
  readonly extend: (scan: DirectedScan) => void
}

/** The beginning of a scan. */
export interface CachedPart {
  readonly records: readonly CachedRecord[]
  /** The part of the scan that follows them, if any. */
  readonly rest: Bounds | undefined
  /** The followed scan from the same origin. */
  readonly followed: FollowedScan | undefined
}

/** A running scan whose range may be cached. */
export interface Observation {
  readonly scan: DirectedScan
  /** The overlay's part of the scan. */
  readonly slice: OverlaySlice
  readonly previous: FollowedScan | undefined
  readonly isRepeated: boolean
  /** Its first records, in its order. */
  readonly records: CachedRecord[]
  recordBytes: number
  hasMoreRecords: boolean
  readonly writes: (readonly [key: DataKey, value: Uint8Array | null])[]
  writeBytes: number
}

export class RangeCache {
  readonly #options: RangeCacheOptions
  readonly #limits: RangeCacheLimits
  readonly #hasShare: boolean
  readonly #bytesMax: number
  readonly #followed: FollowedScans
  readonly #doorkeeper = new Doorkeeper()
  /** Oldest first. */
  readonly #continuations = new Set<DataKey>()
  #table: RangeTable
  #observations: Observation[] = []

  constructor(options: RangeCacheOptions) {
    this.#options = options
    this.#limits = options.limits ?? LIMITS_DEFAULT
    const { bytesMin, keysMax, extensionDeletes } = this.#limits
    this.#hasShare = CACHE_SHARE * options.cacheBytes >= bytesMin
    this.#bytesMax = Math.max(bytesMin, CACHE_SHARE * options.cacheBytes)
    this.#table = new RangeTable(this.#bytesMax)
    this.#followed = new FollowedScans(extensionDeletes, (scan) => {
      if (!this.#canObserve(scan)) return false
      const size = this.#table.at(this.#find(scan, scan.reverse))?.size ?? 0
      options.extend({ ...scan, itemsMax: Math.max(size, Math.min(scan.itemsMax, keysMax)) })
      return true
    })
  }

  /** The part of `storage.cacheBytes` that it takes. */
  get bytes(): number {
    return this.#hasShare ? this.#table.bytes : 0
  }

  /**
   * Copies the first records of the scan, until they exceed its `itemsMax` or `bytesMax`. Returns undefined if it does not
   * begin in a cached range. So does a peek at a record above `bytesMax`. An extension does not count as a use.
   */
  read(scan: DirectedScan, bytesMax: number, purpose: 'scan' | 'peek' | 'extension'): CachedPart | undefined {
    const { reverse, itemsMax } = scan
    let position = this.#find(scan, reverse)
    if (position < 0) return undefined
    const records: CachedRecord[] = []
    let bytes = 0
    let isTooLarge = false
    const take = (key: DataKey, value: Uint8Array): boolean => {
      isTooLarge = purpose === 'peek' && value.length > bytesMax
      if (isTooLarge) return false
      bytes += key.length + value.length
      return records.push([key, Buffer.from(value)]) <= itemsMax && (bytes <= bytesMax || records.length < 2)
    }
    let rest: Bounds | undefined = scan
    let followed: FollowedScan | undefined
    for (let count = 0; count < ADJACENT_MAX && position >= 0 && rest !== undefined; count++) {
      const block = this.#table.at(position) as RangeBlock
      const own = this.#followed.get(block.followed)
      if (own !== undefined && haveSameOrigin(own.scan, scan)) followed = own
      if (purpose !== 'extension') this.#use(position, block, own)
      const isWhole = block.read(rest, reverse, take)
      if (isTooLarge) return undefined
      rest = boundsBeyond(rest, reverse, isWhole ? block : boundsUpTo(rest, reverse, lastKeyOf(records)))
      position = isWhole && rest !== undefined ? this.#find(rest, reverse) : -1
    }
    return { records, rest, followed }
  }

  /** Must be called in the turn in which the scan captures the overlay and the engine. */
  observe(scan: DirectedScan, previous: FollowedScan | undefined, slice: OverlaySlice): Observation | undefined {
    if (!this.#canObserve(scan)) return undefined
    const isRepeated = previous === undefined && this.#hasMissedBefore(scan)
    if (previous === undefined && !isRepeated && !this.#hasManyTombstones(scan, 0, slice)) return undefined
    const collected = { records: [], recordBytes: 0, hasMoreRecords: false, writes: [], writeBytes: 0 }
    const observation: Observation = { scan, slice, previous, isRepeated, ...collected }
    this.#observations.push(observation)
    return observation
  }

  /** Receives each record of the scan, including the one that no longer fits on its page. */
  collect(observation: Observation, key: DataKey, value: Uint8Array): void {
    if (observation.records.length === this.#limits.keysMax || observation.recordBytes > RANGE_BYTES_MAX) {
      observation.hasMoreRecords = true
    } else {
      observation.records.push([key, value])
      observation.recordBytes += weigh(key, value)
    }
  }

  /** Receives the page of a scan that was not observed. Its reader may have read the last key only to see if there are more. */
  skip({ reverse }: DirectedScan, { items, more }: ScanPage): void {
    if (!more || !this.#hasShare) return
    const origins = this.#continuations
    for (const { key } of items.slice(-2)) origins.add(reverse ? key : `${key}\0`)
    for (const origin of origins) {
      if (origins.size <= CONTINUATIONS_MAX) break
      origins.delete(origin)
    }
  }

  /** Ends the observation, and returns whether it was still running. */
  abandon(observation: Observation): boolean {
    const running = this.#observations
    this.#observations = running.filter((each) => each !== observation)
    return this.#observations.length < running.length
  }

  /** Ends the observation of a scan that has succeeded. `more` is that of its page. */
  remember(observation: Observation, more: boolean): void {
    if (!this.abandon(observation)) return
    const { scan, slice, previous, isRepeated, records, recordBytes, hasMoreRecords, writes } = observation
    const bounds = more || hasMoreRecords ? boundsUpTo(scan, scan.reverse, lastKeyOf(records)) : scan
    const isFollowed = previous !== undefined || this.#hasManyTombstones(bounds, records.length, slice)
    if (!isFollowed && (!isRepeated || hasMoreRecords || recordBytes > RANGE_BYTES_MAX)) return
    let block = RangeBlock.of(bounds, scan.reverse, records)
    if (isFollowed) block.followed = this.#followed.follow(scan, previous).number
    for (const [key, value] of writes) {
      if (inRange(key, block)) block = this.#apply(block, key, value)
      else if (value === null) this.#followed.deleted(key)
    }
    this.#add(block)
    this.#settle()
  }

  /** Must be called right after each write to the overlay. Null is a deletion. */
  write(key: DataKey, value: Uint8Array | null): void {
    if (key.charCodeAt(0) > 0xff) return
    for (const observation of this.#observations)
      if (inRange(key, observation.scan)) this.#note(observation, key, value)
    if (this.#table.size === 0) return
    const position = this.#table.mayContain(key) ? this.#table.lastStartingBy(key) : -1
    if (this.#table.endsAfter(position, key)) this.#writeAt(position, key, value)
    else if (value !== null) return
    if (value === null) this.#followed.deleted(key)
    this.#settle()
  }

  /** Builds only the values that are needed. */
  writeRun(run: SortedRun): void {
    const { keys, valueAt } = run
    for (const observation of this.#observations) {
      const { start, end } = observation.scan
      for (let i = lowerBound(keys, start); i < keys.length && (keys[i] as DataKey) < end; i++)
        this.#note(observation, keys[i] as DataKey, valueAt(i))
    }
    const table = this.#table
    for (let i = 0, to = lowerBound(keys, USER_KEYS_END); i < to;) {
      const key = keys[i] as DataKey
      const position = table.lastStartingBy(key)
      if (table.endsAfter(position, key)) this.#writeAt(position, key, valueAt(i++))
      else i = lowerBound(keys, table.at(position + 1)?.start ?? USER_KEYS_END)
    }
    this.#followed.runWritten(run)
    this.#settle()
  }

  beforeFlush(): void {
    this.#followed.beforeFlush()
  }

  /** Must be called whenever records change without a write. */
  clear(): void {
    this.#table = new RangeTable(this.#bytesMax)
    this.#observations = []
    this.#followed.clear()
  }

  /** Returns the position of the range in which a scan begins, or -1. */
  #find({ start, end }: Bounds, reverse: boolean): number {
    const table = this.#table
    let position = table.lastStartingBy(reverse ? end : start)
    if (!reverse) return table.endsAfter(position, start) ? position : -1
    let block = table.at(position)
    if (block?.start === end) block = table.at(--position)
    return block !== undefined && end <= block.end ? position : -1
  }

  #use(position: number, block: RangeBlock, followed: FollowedScan | undefined): void {
    this.#table.use(position)
    block.markScanned()
    if (followed !== undefined) this.#followed.use(followed)
  }

  #canObserve(scan: DirectedScan): boolean {
    const running = this.#observations
    return running.length < OBSERVATIONS_MAX && !running.some((each) => haveSameOrigin(each.scan, scan))
  }

  #hasMissedBefore(scan: DirectedScan): boolean {
    if (!this.#hasShare || this.#observations.length >= OBSERVATIONS_MAX / 2) return false
    if (this.#continuations.delete(originOf(scan))) return false
    const slots = Math.min(RANGES_MAX, Math.ceil(this.#bytesMax / TYPICAL_RANGE_BYTES))
    return this.#doorkeeper.hasMissedBefore(fnv1a(originOf(scan), Number(scan.reverse)), slots)
  }

  #hasManyTombstones(bounds: Bounds, records: number, { keys, values }: OverlaySlice): boolean {
    let missing = this.#limits.tombstonesPerKey * (RANGE_KEYS + records)
    for (let i = 0; i < keys.length && missing > 0; i++)
      if (values[i] === null && inRange(keys[i] as DataKey, bounds)) missing--
    return missing <= 0 || this.#options.storedTombstones(bounds) >= missing
  }

  #note(observation: Observation, key: DataKey, value: Uint8Array | null): void {
    observation.writeBytes += OBSERVED_WRITE_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
    if (observation.writeBytes > OBSERVED_WRITE_BYTES_MAX) this.abandon(observation)
    else observation.writes.push([key, value])
  }

  #writeAt(position: number, key: DataKey, value: Uint8Array | null): void {
    const block = this.#table.at(position) as RangeBlock
    const isGivenUp = block.isNeglected && this.#followed.get(block.followed) === undefined
    const written = isGivenUp ? undefined : this.#apply(block, key, value)
    if (written !== block) this.#table.splice(position, position + 1, written === undefined ? [] : [written])
  }

  #apply(block: RangeBlock, key: DataKey, value: Uint8Array | null): RangeBlock {
    const scan = this.#followed.get(block.followed)?.scan
    if (scan !== undefined && value === null && block.isLast(key))
      this.#followed.setDrained(block.followed, boundsBeyond(scan, scan.reverse, block))
    const written = block.write(key, value, this.#limits.keysMax, RANGE_BYTES_MAX)
    if (scan !== undefined && written !== block && (written.start !== block.start || written.end !== block.end))
      this.#followed.setDrained(block.followed, undefined)
    return written
  }

  /** Cuts the range out of the others. A followed one absorbs an empty part at its origin, which a moving origin leaves. */
  #add(block: RangeBlock): void {
    const table = this.#table
    const { start, end, reverse } = block
    // The neighbours that only touch the range are included.
    let from = table.lastStartingBy(start)
    if (table.at(from)?.start === start) from--
    if (from < 0 || (table.at(from) as RangeBlock).end < start) from++
    const to = table.lastStartingBy(end) + 1
    const [first, last] = from < to ? [table.at(from), table.at(to - 1)] : []
    let below = first !== undefined && first.start < start ? first.part({ start: first.start, end: start }) : undefined
    let above = last !== undefined && last.end > end ? last.part({ start: end, end: last.end }) : undefined
    // Of two parts, the one at the origin stays followed.
    if (below !== undefined && above !== undefined && from === to - 1) (below.reverse ? below : above).followed = 0
    let added = block
    if (block.followed !== 0 && reverse && above?.isEmpty === true) {
      added = block.part({ start, end: above.end })
      above = undefined
    } else if (block.followed !== 0 && !reverse && below?.isEmpty === true) {
      added = block.part({ start: below.start, end })
      below = undefined
    }
    for (let position = from; position < to; position++) {
      const { followed } = table.at(position) as RangeBlock
      if (followed !== below?.followed && followed !== above?.followed) this.#followed.end(followed)
    }
    table.splice(
      from,
      to,
      [below, added, above].filter((each) => each !== undefined),
    )
  }

  /** Must be called after a change, when all ranges are current. */
  #settle(): void {
    this.#table.trim((block) => this.#followed.reprieve(block.followed))
    this.#followed.extendThoseBehind()
  }
}

function lastKeyOf(records: readonly CachedRecord[]): DataKey {
  return (records.at(-1) as CachedRecord)[0]
}
