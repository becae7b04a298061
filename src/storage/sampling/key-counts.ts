/**
 * Caches the sampled sizes of ranges that the size scan has not counted, and limits the rate of sampling for the
 * whole store. An unchanged range is never sampled again.
 */
import type { Clock } from '../../base/index.ts'
import type { DataKey, Interruption, KeyRange } from '../data-store.ts'
import { SAMPLE_COST_BYTES_MAX, type SampledData, sampleRange } from './sample-range.ts'

/** The size scan soon counts a range that is smaller on disk. */
const SAMPLED_BYTES_MIN = 4 * 1024 * 1024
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
  readonly scan: number
  readonly version: number | undefined
  readonly takenMs: number
  /** The version at the last call. */
  seenVersion: number | undefined
}

export interface KeyCount {
  readonly keys: number
  readonly bytes: number
  /** The factor by which the size on disk has changed since, which includes sampled records that were in memory. */
  readonly growth: number
  /** The caller's `scan` when the sample was taken. */
  readonly scan: number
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

  /**
   * Returns undefined if the range is small, or must wait for its first sample. `version` is undefined while the range
   * has unflushed writes. `scan` is the number of size scans so far, which orders samples and counts.
   */
  async estimate(
    range: KeyRange,
    version: number | undefined,
    scan: number,
    signal?: Interruption,
  ): Promise<KeyCount | undefined> {
    const diskBytes = await this.#data.diskBytes(range)
    let sample = this.#samples.get(range.start)
    if (sample?.end !== range.end || diskBytes < SAMPLED_BYTES_MIN) {
      this.#samples.delete(range.start)
      sample = undefined
    }
    if (diskBytes < SAMPLED_BYTES_MIN) return undefined
    const isDue = sample === undefined || this.#isOutdated(sample, version, diskBytes)
    if (isDue && this.#clock.nowMs() >= this.#spentUntilMs)
      sample = await this.#take(range, version, diskBytes, scan, signal)
    if (sample === undefined) return undefined
    sample.seenVersion = version
    const isCurrent = version !== undefined && version === sample.version
    const { keys, bytes } = sample
    return { keys, bytes, growth: isCurrent ? 1 : diskBytes / sample.diskBytes, scan: sample.scan, isCurrent }
  }

  #isOutdated(sample: Sample, version: number | undefined, diskBytes: number): boolean {
    if (version !== undefined && version === sample.version) return false
    const hasPaused = version !== undefined && version === sample.seenVersion
    const share = hasPaused ? RESIZED_SHARE.paused : RESIZED_SHARE.written
    if (Math.abs(diskBytes - sample.diskBytes) > share * sample.diskBytes) return true
    const refreshMs = Math.min(REFRESH_MS_MAX, Math.max(REFRESH_MS_MIN, this.#samples.size * REFRESH_MS_PER_RANGE))
    return this.#clock.nowMs() - sample.takenMs >= refreshMs
  }

  async #take(
    range: KeyRange,
    version: number | undefined,
    diskBytes: number,
    scan: number,
    signal: Interruption | undefined,
  ): Promise<Sample> {
    const takenMs = this.#clock.nowMs()
    const { start, end } = range
    const { keys, bytes, costBytes } = await sampleRange(this.#data, { start, end }, storedSize, signal)
    // An idle store saves up for a burst of samples.
    const savedFromMs = takenMs - SAMPLE_COST_BYTES_MAX / COST_BYTES_PER_MS
    this.#spentUntilMs = Math.max(this.#spentUntilMs, savedFromMs) + costBytes / COST_BYTES_PER_MS
    const sample = { end, keys, bytes, diskBytes, scan, version, takenMs, seenVersion: version }
    this.#samples.delete(start)
    this.#samples.set(start, sample)
    const [oldest] = this.#samples.keys()
    if (this.#samples.size > RANGES_MAX && oldest !== undefined) this.#samples.delete(oldest)
    return sample
  }
}

function storedSize({ key, value }: { readonly key: DataKey; readonly value: Uint8Array }): number {
  return key.length + value.length
}
