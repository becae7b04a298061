/**
 * Estimates the keys and bytes of a range by adaptive stratified sampling, at a bounded cost.
 *
 * The range is divided into strata. A window of records is read at both ends of each, and the unread gap between them is
 * extrapolated from its size on disk. The stratum with the largest possible error is then divided again. Dividing the
 * key space, not the bytes, finds where a prefix changes, and finds many small records that take little space.
 */
import type { DataKey, DataStore, Interruption, KeyRange, ScanPage } from '../data-store.ts'

/** Sizes on disk are accurate to a block of up to 32 KiB in each table, so a window must span several blocks. */
const WINDOW_BYTES = 256 * 1024
/** Lets one page also hold the record that completes the window, unless that is large. */
const PAGE = { keysOnly: false, itemsMax: 4_000, bytesMax: WINDOW_BYTES + 16 * 1024 }
/** The cost of reading a record, in addition to its bytes. */
const RECORD_COST_BYTES = 100
/** Sampling stops at this cost. Records in the memtable have no size on disk, and are read within it. */
export const SAMPLE_COST_BYTES_MAX = 32 * 1024 * 1024
/** Gaps that are this small in total are read. */
const UNREAD_BYTES_MIN = 1024 * 1024
/** The error assumed for a gap whose windows agree, as a share of the gap. */
const BASE_ERROR = 0.25
/** The tolerated error of one gap, as a share of the whole range. */
const GAP_ERROR_MAX = 0.06
/** A window that seems to compress better than this is mostly not on disk yet. Long shared prefixes compress too. */
const COMPRESSION_MAX = 512

export type SampledData = Pick<DataStore, 'scan' | 'diskBytes' | 'settle'>
type Item = ScanPage['items'][number]

export interface RangeSample {
  readonly keys: number
  readonly bytes: number
  /** False if every record was read. */
  readonly isEstimate: boolean
  /** The bytes read, plus a charge for each record. */
  readonly costBytes: number
  /** Disjoint parts of the range in key order, whose bytes add up to the total. */
  readonly strata: readonly Stratum[]
}

interface Stratum extends KeyRange {
  readonly bytes: number
}

interface SampleOptions {
  /** The bytes of a record; by default, those of its key and stored value. */
  readonly sizeOf?: (item: Item) => number
  readonly signal?: Interruption | undefined
}

/** Consecutive records. */
interface Window {
  readonly keys: number
  readonly bytes: number
  readonly diskBytes: number
  /** The key that was read last, which borders on the gap. */
  readonly edge: DataKey
}

interface Gap {
  readonly before: Window
  readonly after: Window
  readonly diskBytes: number
}

type Measure = 'keys' | 'bytes'

/** The result is not a snapshot. Rejects with DataStoreError, or with the reason of `signal`. */
export async function sampleRange(
  data: SampledData,
  range: KeyRange,
  options: SampleOptions = {},
): Promise<RangeSample> {
  const { sizeOf = ({ key, value }) => key.length + value.length, signal } = options
  const sampler = new Sampler(data, sizeOf, signal)
  const first = await sampler.sample(range)
  if (!sampler.hasGapInMemory) return first
  await data.settle()
  const second = await new Sampler(data, sizeOf, signal).sample(range)
  return { ...second, costBytes: first.costBytes + second.costBytes }
}

class Sampler {
  readonly #data: SampledData
  readonly #sizeOf: (item: Item) => number
  readonly #signal: Interruption | undefined
  readonly #gaps = new Set<Gap>()
  readonly #read = { keys: 0, bytes: 0 }
  readonly #windows: Stratum[] = []

  constructor(data: SampledData, sizeOf: (item: Item) => number, signal: Interruption | undefined) {
    this.#data = data
    this.#sizeOf = sizeOf
    this.#signal = signal
  }

  async sample(range: KeyRange): Promise<RangeSample> {
    await this.#addStratum(range, undefined, undefined)
    for (let gap = this.#worstGap(); gap !== undefined; gap = this.#worstGap()) {
      this.#gaps.delete(gap)
      const { before, after } = gap
      const start = `${before.edge}\0`
      const middle = keyBetween(before.edge, after.edge) ?? start
      await this.#addStratum({ start, end: middle }, before, undefined)
      await this.#addStratum({ start: middle, end: after.edge }, undefined, after)
    }
    const gaps = [...this.#gaps].map(({ before, after, diskBytes }) => ({
      start: `${before.edge}\0`,
      end: after.edge,
      bytes: diskBytes * density('bytes', before, after),
    }))
    return {
      strata: [...this.#windows, ...gaps].sort((a, b) => (a.start < b.start ? -1 : 1)),
      keys: Math.round(this.#total('keys')),
      bytes: Math.round(this.#total('bytes')),
      isEstimate: this.#gaps.size > 0,
      costBytes: this.#costBytes,
    }
  }

  /** Whether the budget ended before all records in the memtable had been read. */
  get hasGapInMemory(): boolean {
    return [...this.#gaps].some(({ before, after }) => !isOnDisk(before) || !isOnDisk(after))
  }

  get #costBytes(): number {
    return this.#read.bytes + this.#read.keys * RECORD_COST_BYTES
  }

  /** Reads the windows that an unread range lacks, and records the gap that remains. */
  async #addStratum(range: KeyRange, head: Window | undefined, tail: Window | undefined): Promise<void> {
    const before = head ?? (await this.#readWindow(range, false))
    if (before === undefined) return
    const start = `${before.edge}\0`
    const after = tail ?? (await this.#readWindow({ start, end: range.end }, true))
    if (after === undefined) return
    this.#gaps.add({ before, after, diskBytes: await this.#data.diskBytes({ start, end: after.edge }) })
  }

  /**
   * Counts the records at one end of the range. Returns undefined if that were all. The window includes the record that
   * fills it; otherwise it would tend to omit large records.
   */
  async #readWindow(range: KeyRange, reverse: boolean): Promise<Window | undefined> {
    let keys = 0
    let bytes = 0
    for (let rest = range; ;) {
      this.#signal?.throwIfAborted()
      const { items, more } = await this.#data.scan({ ...rest, ...PAGE, reverse })
      let edge = ''
      for (const item of items) {
        if (more && isFull(keys, bytes)) break
        keys++
        bytes += this.#sizeOf(item)
        edge = item.key
      }
      rest = reverse ? { start: range.start, end: edge } : { start: `${edge}\0`, end: range.end }
      if (more && !isFull(keys, bytes)) continue
      this.#read.keys += keys
      this.#read.bytes += bytes
      const covered = reverse ? { start: edge, end: range.end } : { start: range.start, end: rest.start }
      this.#windows.push(more ? { ...covered, bytes } : { start: range.start, end: range.end, bytes })
      return more ? { keys, bytes, diskBytes: await this.#data.diskBytes(covered), edge } : undefined
    }
  }

  #total(measure: Measure): number {
    let total = this.#read[measure]
    for (const gap of this.#gaps) total += gap.diskBytes * density(measure, gap.before, gap.after)
    return total
  }

  /** Returns the gap to divide next, or undefined if the estimate is good enough or the budget is spent. */
  #worstGap(): Gap | undefined {
    if (this.#costBytes >= SAMPLE_COST_BYTES_MAX) return undefined
    const keys = this.#total('keys')
    const bytes = this.#total('bytes')
    let unreadBytes = 0
    let worst: Gap | undefined
    let worstError = -1
    for (const gap of this.#gaps) {
      if (!isOnDisk(gap.before) || !isOnDisk(gap.after)) return gap
      unreadBytes += gap.diskBytes
      const error = Math.max(errorOf(gap, 'keys') / keys, errorOf(gap, 'bytes') / bytes)
      if (error <= worstError) continue
      worst = gap
      worstError = error
    }
    return worstError > GAP_ERROR_MAX || unreadBytes < UNREAD_BYTES_MIN ? worst : undefined
  }
}

function isFull(keys: number, bytes: number): boolean {
  return keys >= PAGE.itemsMax || bytes >= WINDOW_BYTES
}

function isOnDisk({ bytes, diskBytes }: Window): boolean {
  return diskBytes * COMPRESSION_MAX >= bytes
}

/** Keys or bytes per byte on disk, which allows for compression and for garbage. */
function density(measure: Measure, one: Window, other = one): number {
  const diskBytes = Math.max(one.diskBytes + other.diskBytes, (one.bytes + other.bytes) / COMPRESSION_MAX)
  return (one[measure] + other[measure]) / diskBytes
}

function errorOf({ before, after, diskBytes }: Gap, measure: Measure): number {
  const one = density(measure, before)
  const other = density(measure, after)
  return diskBytes * (Math.abs(one - other) + BASE_ERROR * Math.max(one, other))
}

/** Key bytes considered in one bisection step. */
const DIGITS = 6

/**
 * Bisects the key space.
 *
 * Returns a key, not necessarily stored, about halfway between two keys; undefined if one step finds none.
 */
function keyBetween(low: DataKey, high: DataKey): DataKey | undefined {
  let common = 0
  while (common < low.length && low.charCodeAt(common) === high.charCodeAt(common)) common++
  const digits = (key: DataKey): number => {
    let value = 0
    for (let i = common; i < common + DIGITS; i++) value = value * 256 + (i < key.length ? key.charCodeAt(i) : 0)
    return value
  }
  let value = Math.floor((digits(low) + digits(high)) / 2)
  let tail = ''
  for (let i = 0; i < DIGITS; i++) {
    tail = String.fromCharCode(value % 256) + tail
    value = Math.floor(value / 256)
  }
  const middle = low.slice(0, common) + tail
  return middle > low && middle < high ? middle : undefined
}
