/**
 * Biased reservoir sampling of the keys requested in a busy shard, used to find load-based split keys and hot keys. It
 * costs one counter update per request and about 64 slot replacements per second at any load. `LoadMeter` owns the
 * sampler and supplies the rate.
 *
 * Each sample replaces a random slot, so old samples decay exponentially and no sliding window is needed (Aggarwal
 * 2006, "On biased reservoir sampling in the presence of stream evolution").
 *
 * Keys are sampled in proportion to their load. Range deletes and ingestion count one operation per log command. Reads
 * from a read snapshot do not count, because no split or move would redirect them.
 */
import { type Key, type KeySample, PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { type Random, rangeContains, shortestSeparator } from '../../base/index.ts'
import type { HotKey } from '../../protocol/index.ts'

/** Gives a standard error of at most about 3 percentage points for a key's share. */
const SLOTS = 256
const SAMPLES_PER_SECOND = 64
/** Minimum sample size for automatic decisions. */
export const SAMPLES_MIN = 64
/** Samples are reported as this many buckets of equal load. A split key is off by at most one bucket. */
const PARTS = 32
/** A key is hot if it receives this share of its shard's reads or writes. */
const HOT_SHARE_MIN = 0.04
const HOT_SAMPLES_MIN = 5
const HOT_KEYS_MAX = 8
/**
 * A split key is rejected if the requests spanning it exceed this share of the smaller side, because a two-shard
 * transaction costs as much as three writes.
 */
const CUT_SHARE_MAX = 0.25

/** The keys of a scan are sampled, but are not reported as hot. */
export type SampleKind = 'read' | 'write' | 'scan'

/** The key range of an atomic write. A split inside it would turn the write into a cross-shard transaction. */
export interface SampleSpan {
  readonly first: Key
  readonly last: Key
}

interface Slot {
  readonly key: Key
  readonly kind: SampleKind
  readonly span?: SampleSpan | undefined
  /** Increases with each sample. */
  readonly sequence: number
}

export class KeySampler {
  readonly #random: Random
  readonly #slots: Slot[]
  /** On average, one in this many operations is sampled. */
  #period = 1
  #skip = 0
  #sequence: number

  constructor(random: Random, slots: readonly Slot[] = []) {
    this.#random = random
    this.#slots = [...slots]
    this.#sequence = Math.max(0, ...slots.map(({ sequence }) => sequence))
  }

  get size(): number {
    return this.#slots.length
  }

  /** Adapts the sampling period to the recent rate. */
  expect(opsPerSecond: number): void {
    this.#period = Math.max(1, Math.round(opsPerSecond / SAMPLES_PER_SECOND))
    this.#skip = Math.min(this.#skip, 2 * this.#period)
  }

  /** Counts a request of `operations`, and returns how many samples to take from it: at most those of a second. */
  due(operations = 1): number {
    this.#skip -= operations
    let count = 0
    for (; this.#skip < 0 && count < SAMPLES_PER_SECOND; count++) {
      // Randomise the interval to avoid aliasing with periodic workloads.
      this.#skip += this.#period === 1 ? 1 : 1 + this.#random.below(2 * this.#period - 1)
    }
    if (this.#skip < 0) this.#skip = 0
    return count
  }

  take(key: Key, kind: SampleKind, span?: SampleSpan): void {
    const slot = { key, kind, span, sequence: ++this.#sequence }
    if (this.#slots.length < SLOTS) this.#slots.push(slot)
    else this.#slots[this.#random.below(SLOTS)] = slot
  }

  /** Partitions the samples at the ascending split keys, and returns one sampler per resulting shard. */
  divided(cuts: readonly Key[]): KeySampler[] {
    return [...cuts, undefined].map((end, index) => {
      const range = { start: cuts[index - 1] ?? '', end }
      const own = this.#slots.filter(({ key }) => rangeContains(range, key))
      return new KeySampler(this.#random, own)
    })
  }

  /**
   * Groups the samples into about 32 buckets of equal load, each identified by the shortest key that separates it from
   * the one before. A hot key gets its own bucket, and keys that transactions use together share one. Returns nothing
   * below `samplesMin` samples.
   */
  parts(samplesMin: number): readonly KeySample[] {
    return this.#slots.length < Math.max(1, samplesMin) ? [] : this.#buckets(this.#cuts())
  }

  /**
   * Like `parts`, but a possible split key starts a bucket only if it divides the load over time: it occurs in the
   * oldest half of the samples, and also divides the newest quarter. Returns nothing if that rules out all of them, as
   * for ascending keys, whose load would all go to one side of any split.
   */
  stableParts(): readonly KeySample[] {
    const { size } = this
    if (size < SAMPLES_MIN) return []
    const keys = this.#slots.toSorted((a, b) => a.sequence - b.sequence).map(({ key }) => key)
    const oldest = new Set(keys.slice(0, size >> 1))
    const newest = keys.slice(-(size >> 2))
    const keepsTransactions = this.#cuts()
    let candidates = 0
    let stable = 0
    const parts = this.#buckets((key, left) => {
      if (!keepsTransactions(key, left)) return false
      if (!divides(left, size)) return true
      candidates++
      if (!oldest.has(key) || !divides(newest.filter((each) => each < key).length, newest.length)) return false
      stable++
      return true
    })
    return candidates > 0 && stable === 0 ? [] : parts
  }

  #buckets(mayCut: (key: Key, left: number) => boolean): readonly KeySample[] {
    const hitsMin = this.#slots.length / PARTS
    const parts: { readonly key: Key; hits: number }[] = []
    let isOpen = false
    let left = 0
    let before: Key | undefined
    for (const { key, hits } of countKeys(this.#slots)) {
      const last = parts.at(-1)
      if (last !== undefined && ((isOpen && hits < hitsMin) || !mayCut(key, left))) last.hits += hits
      else parts.push({ key: before === undefined ? key : this.#separator(before, key), hits })
      isOpen = (parts.at(-1)?.hits ?? 0) < hitsMin
      left += hits
      before = key
    }
    return parts
  }

  /** The shortest key after `before` that divides no sampled transaction that `key` would not divide. */
  #separator(before: Key, key: Key): Key {
    let lower = before
    for (const { span } of this.#slots)
      if (span !== undefined && span.last < key && span.last > lower) lower = span.last
    return shortestSeparator(lower, key)
  }

  /** Returns a predicate for acceptable split keys. `left` counts the samples below the key. Keys must ascend. */
  #cuts(): (key: Key, left: number) => boolean {
    const spans = this.#slots.flatMap(({ span }) => span ?? [])
    const firsts = spans.map(({ first }) => first).sort()
    const lasts = spans.map(({ last }) => last).sort()
    let opened = 0
    let closed = 0
    return (key, left) => {
      while (opened < firsts.length && (firsts[opened] as Key) < key) opened++
      while (closed < lasts.length && (lasts[closed] as Key) < key) closed++
      return opened - closed <= CUT_SHARE_MAX * Math.min(left, this.#slots.length - left)
    }
  }

  /** Returns the hot keys, hottest first, with rates scaled to the shard's `load`. */
  hotKeys(load: { readonly readsPerSecond: number; readonly writesPerSecond: number }): readonly HotKey[] {
    if (this.#slots.length < SAMPLES_MIN) return []
    const reads = this.#slots.filter(({ kind }) => kind === 'read')
    const writes = this.#slots.filter(({ kind }) => kind === 'write')
    const scans = this.#slots.length - reads.length - writes.length
    const hot = new Map<Key, { readsPerSecond: number; writesPerSecond: number }>()
    const accumulate = (slots: readonly Slot[], all: number, field: 'readsPerSecond' | 'writesPerSecond'): void => {
      for (const { key, hits } of countKeys(slots)) {
        if (hits < HOT_SAMPLES_MIN || hits < all * HOT_SHARE_MIN) continue
        const known = hot.get(key) ?? { readsPerSecond: 0, writesPerSecond: 0 }
        known[field] = Math.round((hits / all) * load[field])
        hot.set(key, known)
      }
    }
    // Scans count as reads in the shard's load.
    accumulate(reads, reads.length + scans, 'readsPerSecond')
    accumulate(writes, writes.length, 'writesPerSecond')
    const keys = [...hot].map(([key, rates]): HotKey => ({ key, ...rates }))
    const busy = ({ readsPerSecond, writesPerSecond }: HotKey): number => readsPerSecond + writesPerSecond
    return keys.sort((a, b) => busy(b) - busy(a) || (a.key < b.key ? -1 : 1)).slice(0, HOT_KEYS_MAX)
  }
}

/** Whether the split scheduler accepts a key that has `left` of `total` samples below it. */
function divides(left: number, total: number): boolean {
  return Math.min(left, total - left) / total >= PLAN_SETTINGS_DEFAULT.split.sideShareMin
}

/** Counts the samples per key, in key order. */
function countKeys(slots: readonly Slot[]): KeySample[] {
  const hits = new Map<Key, number>()
  for (const { key } of slots) hits.set(key, (hits.get(key) ?? 0) + 1)
  return [...hits].map(([key, count]) => ({ key, hits: count })).sort((a, b) => (a.key < b.key ? -1 : 1))
}
