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
/** Samples are reported as this many buckets of equal load. */
const PARTS = 32
/** A key is hot if it receives this share of its shard's reads or writes. */
const HOT_SHARE_MIN = 0.04
const HOT_SAMPLES_MIN = 5
const HOT_KEYS_MAX = 8
/**
 * A request that a split key cuts outweighs this many that it moves to the smaller side, because a two-shard transaction
 * costs as much as three writes.
 */
const CUT_COST = 4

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

/** A possible split key between two neighbouring sampled keys. */
interface Gap {
  readonly key: Key
  readonly previous: Key
  /** The sampled key that follows, which has `hits` samples. */
  readonly next: Key
  readonly hits: number
  /** The number of samples below the key, and of those whose span it divides. */
  readonly left: number
  readonly cut: number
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
   * the one before. A hot key gets its own bucket, and keys that transactions use together share one. The best split key
   * starts the bucket nearest to the median, where the split scheduler divides a shard. Returns nothing below
   * `samplesMin` samples.
   */
  parts(samplesMin: number): readonly KeySample[] {
    return this.size < Math.max(1, samplesMin) ? [] : this.#buckets(() => true)
  }

  /**
   * Like `parts`, but the split key must divide the load over time: a key next to it occurs in the oldest half of the
   * samples, and it also divides the newest quarter, or those of its samples that are of `kind`. Returns nothing if that
   * rules out all of them, as for ascending keys, whose load would all go to one side of any split.
   */
  stableParts(kind?: SampleKind): readonly KeySample[] {
    const { size } = this
    if (size < SAMPLES_MIN) return []
    const slots = this.#slots.toSorted((a, b) => a.sequence - b.sequence)
    const oldest = new Set(slots.slice(0, size >> 1).map(({ key }) => key))
    const newest = slots.slice(-(size >> 2)).filter((slot) => slot.kind === (kind ?? slot.kind))
    return this.#buckets(
      ({ previous, next }) =>
        (oldest.has(previous) || oldest.has(next)) &&
        divides(newest.filter(({ key }) => key < next).length, newest.length),
    )
  }

  /** Returns the best key on either side of `key` that cuts far fewer transactions, if it cuts any. */
  alternativesTo(key: Key): readonly Key[] {
    const cut = this.#slots.filter(({ span }) => span !== undefined && span.first < key && key <= span.last).length
    if (cut === 0) return []
    const left = this.#slots.filter((slot) => slot.key < key).length
    const gaps = this.#gaps().filter((gap) => gap.left > 0 && gap.cut * CUT_COST <= cut)
    const sides = [gaps.filter((gap) => gap.key < key), gaps.filter((gap) => gap.key > key)]
    return sides.flatMap((side) => bestOf(side, left)[0]?.key ?? [])
  }

  #buckets(isStable: (gap: Gap) => boolean): readonly KeySample[] {
    const { size } = this
    const smallerSide = ({ left }: Gap): number => Math.min(left, size - left)
    const isWorthwhile = (gap: Gap): boolean => gap.cut * CUT_COST <= smallerSide(gap)
    const gaps = this.#gaps()
    const candidates = gaps.filter((gap) => isWorthwhile(gap) && divides(gap.left, size))
    // A good key can seem unstable by chance. Later samples will offer one, whereas a worse split would be permanent.
    const costLimit = Math.min(...bestOf(candidates, size / 2).map(costOf)) + CUT_COST
    const stable = candidates.filter((gap) => costOf(gap) < costLimit && isStable(gap))
    const chosen = bestOf(stable, size / 2)
    if (chosen.length === 0 && candidates.length > 0) return []
    const sideMax = Math.min(size, ...chosen.map(smallerSide))
    const hitsMin = size / PARTS
    const parts: { readonly key: Key; hits: number }[] = []
    for (const gap of gaps) {
      const { key, hits } = gap
      const last = parts.at(-1)
      const mayStart = isWorthwhile(gap) && smallerSide(gap) < sideMax
      if (last === undefined || chosen.includes(gap) || (mayStart && Math.max(last.hits, hits) >= hitsMin))
        parts.push({ key, hits })
      else last.hits += hits
    }
    return parts
  }

  /** Returns the gap below each sampled key, in key order. */
  #gaps(): readonly Gap[] {
    const spans = this.#slots.flatMap(({ span }) => span ?? [])
    const firsts = spans.map(({ first }) => first).sort()
    const lasts = spans.map(({ last }) => last).sort()
    const gaps: Gap[] = []
    let opened = 0
    let closed = 0
    for (const { key: next, hits } of countKeys(this.#slots)) {
      const before = gaps.at(-1)
      if (before === undefined) {
        gaps.push({ key: next, previous: next, next, hits, left: 0, cut: 0 })
        continue
      }
      // The key follows the transactions that end in the gap, and precedes those that begin after them.
      while (closed < lasts.length && (lasts[closed] as Key) < next) closed++
      const last = lasts[closed - 1] ?? ''
      const lower = last > before.next ? last : before.next
      while (opened < firsts.length && (firsts[opened] as Key) <= lower) opened++
      const first = firsts[opened] ?? next
      const key = shortestSeparator(lower, first < next ? first : next)
      gaps.push({ key, previous: before.next, next, hits, left: before.left + before.hits, cut: opened - closed })
    }
    return gaps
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

/**
 * The cost of a split key, in samples. Each of its bytes counts one, because a short key lies between prefixes, and is
 * less likely to cut a scan or a transaction that was not sampled.
 */
function costOf({ key, cut }: Gap): number {
  return cut * CUT_COST + key.length
}

/** Returns the gaps with the least sum of their cost and their distance from the place with `left` samples below it. */
function bestOf(gaps: readonly Gap[], left: number): readonly Gap[] {
  const total = (gap: Gap): number => costOf(gap) + Math.abs(gap.left - left)
  const least = Math.min(...gaps.map(total))
  return gaps.filter((gap) => total(gap) === least)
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
