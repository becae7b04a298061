/**
 * Caches the sampled sizes of ranges that have no current count, and limits the rate of sampling for the
 * whole store. An unchanged range is never sampled again.
 */
import type { Clock } from '../../base/index.ts'
import type { DataKey, Interruption, KeyRange } from '../data-store.ts'
import type { Mark } from './record-counter.ts'
import { SAMPLE_COST_BYTES_MAX, type SampledData, sampleRange } from './sample-range.ts'

/** The average cost of all sampling, about 2 MiB per second. */
const COST_BYTES_PER_MS = 2 * 1024
/** Ranges that keep changing share one sample per `REFRESH_MS_PER_RANGE`, within these bounds for each. */
const REFRESH_MS_PER_RANGE = 10_000
const REFRESH_MS_MIN = 30_000
const REFRESH_MS_MAX = 30 * 60_000
/** A range is sampled again once its size on disk has changed by this share. */
const RESIZED_SHARE = { paused: 1 / 8, written: 1 / 2 }
/** The least recently sampled ranges are evicted beyond this count. */
const RANGES_MAX = 20_000

interface Sample {
  readonly end: DataKey | undefined
  readonly keys: number
  readonly bytes: number
  readonly diskBytes: number
  readonly mark: Mark
  readonly takenMs: number
  /** The version at the last call. */
  seenVersion: number | undefined
}

export interface KeyCount {
  readonly keys: number
  readonly bytes: number
  /** The factor by which the size on disk has changed since, which includes sampled records that were in memory. */
  readonly growth: number
  readonly mark: Mark
  /** Whether the sample was taken at this version. */
  readonly isCurrent: boolean
}

export class KeyCounts {
  readonly #data: SampledData
  readonly #clock: Pick<Clock, 'nowMs'>
  readonly #samples = new Map<DataKey, Sample>()
  /** The time until which earlier samples have used up the rate. */
  #spentUntilMs = Number.NEGATIVE_INFINITY

  constructor(data: SampledData, clock: Pick<Clock, 'nowMs'>) {
    this.#data = data
    this.#clock = clock
  }

  /** Returns undefined if the range must wait for its first sample. */
  async estimate(range: KeyRange, now: Mark, diskBytes: number, signal?: Interruption): Promise<KeyCount | undefined> {
    const { version } = now
    let sample = this.#samples.get(range.start)
    if (sample?.end !== range.end) sample = undefined
    const isDue = sample === undefined || this.#isOutdated(sample, version, diskBytes)
    if (isDue && this.#clock.nowMs() >= this.#spentUntilMs) sample = await this.#take(range, now, diskBytes, signal)
    if (sample === undefined) return undefined
    sample.seenVersion = version
    const { keys, bytes, mark } = sample
    const isCurrent = version !== undefined && version === mark.version
    return { keys, bytes, growth: isCurrent ? 1 : diskBytes / Math.max(1, sample.diskBytes), mark, isCurrent }
  }

  #isOutdated(sample: Sample, version: number | undefined, diskBytes: number): boolean {
    if (version !== undefined && version === sample.mark.version) return false
    const hasPaused = version !== undefined && version === sample.seenVersion
    const share = hasPaused ? RESIZED_SHARE.paused : RESIZED_SHARE.written
    if (Math.abs(diskBytes - sample.diskBytes) > share * sample.diskBytes) return true
    const refreshMs = Math.min(REFRESH_MS_MAX, Math.max(REFRESH_MS_MIN, this.#samples.size * REFRESH_MS_PER_RANGE))
    return this.#clock.nowMs() - sample.takenMs >= refreshMs
  }

  async #take(range: KeyRange, mark: Mark, diskBytes: number, signal: Interruption | undefined): Promise<Sample> {
    const takenMs = this.#clock.nowMs()
    const { start, end } = range
    const { keys, bytes, costBytes } = await sampleRange(this.#data, { start, end }, { signal })
    // An idle store saves up for a burst of samples.
    const savedFromMs = takenMs - SAMPLE_COST_BYTES_MAX / COST_BYTES_PER_MS
    this.#spentUntilMs = Math.max(this.#spentUntilMs, savedFromMs) + costBytes / COST_BYTES_PER_MS
    const sample = { end, keys, bytes, diskBytes, mark, takenMs, seenVersion: mark.version }
    this.#samples.delete(start)
    this.#samples.set(start, sample)
    const [oldest] = this.#samples.keys()
    if (this.#samples.size > RANGES_MAX && oldest !== undefined) this.#samples.delete(oldest)
    return sample
  }
}
