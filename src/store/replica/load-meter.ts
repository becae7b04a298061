import type { Key } from '../../../shard-map/index.ts'
import type { Random } from '../../base/index.ts'
import { commandKeys, commandSpan } from '../../machine/index.ts'
import type { Load } from '../../protocol/index.ts'
import { KeySampler } from './key-sampler.ts'

/**
 * Measures a shard's read and write rates as exponential moving averages over about ten seconds, and samples its keys
 * while it is busy. Recording a request only updates counters; the store calls `roll` about once per second.
 */

const SMOOTHING_MS = 5_000
/**
 * Caps the weight of one interval. A longer one means that the process stalled, which must not make a busy shard look
 * cold enough to merge.
 */
const WEIGHED_MS_MAX = 1_500
const SAMPLED_FROM_LEAST = 10
/** Below this many requests per second, a shard is idle. */
const IDLE_RATE = 0.01
/** Target limit on sampled shards per store. Further samples would use memory without being reported. */
const SAMPLED_SHARDS_MAX = 64

/**
 * The request rate at which sampling of a shard starts; it stops at half that rate. The threshold rises while too many
 * shards are sampled.
 */
export class SamplingThreshold {
  #requestsPerSecond = SAMPLED_FROM_LEAST

  get requestsPerSecond(): number {
    return this.#requestsPerSecond
  }

  /** Called once per second with the number of shards being sampled. */
  adapt(sampled: number): void {
    if (sampled > SAMPLED_SHARDS_MAX) this.#requestsPerSecond *= 2
    else if (sampled < SAMPLED_SHARDS_MAX / 4)
      this.#requestsPerSecond = Math.max(SAMPLED_FROM_LEAST, this.#requestsPerSecond / 2)
  }
}

export class LoadMeter {
  readonly #random: Random
  #reads = 0
  #elsewhere = 0
  #writes = 0
  #readsPerSecond = 0
  #elsewherePerSecond = 0
  #writesPerSecond = 0
  #sampler: KeySampler | undefined
  /** Time left until the averages are representative. */
  #warmUpMs = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** Undefined while the shard is not busy enough to be sampled. */
  get sampler(): KeySampler | undefined {
    return this.#sampler
  }

  /** Starts the warm-up period. As a follower, the replica saw few or none of the shard's requests. */
  startWarmUp(): void {
    this.#warmUpMs = SMOOTHING_MS
  }

  get isWarmingUp(): boolean {
    return this.#warmUpMs > 0
  }

  /** `elsewhere` is the number of follower reads reported with this one. */
  read(keys: readonly Key[], elsewhere = 0): void {
    this.#reads += 1 + elsewhere
    this.#elsewhere += elsewhere
    if (this.#sampler?.isDue(1 + elsewhere) !== true) return
    const key = this.#sampler.anyOf(keys)
    if (key !== undefined) this.#sampler.take(key, 'read')
  }

  scanned(start: Key, elsewhere = 0): void {
    this.#reads += 1 + elsewhere
    this.#elsewhere += elsewhere
    if (this.#sampler?.isDue(1 + elsewhere) === true) this.#sampler.take(start, 'scan')
  }

  wrote(command: Uint8Array): void {
    this.#writes++
    if (this.#sampler?.isDue() !== true) return
    const key = this.#sampler.anyOf(commandKeys(command))
    if (key !== undefined) this.#sampler.take(key, 'write', commandSpan(command))
  }

  /** Folds the counts of the last `elapsedMs` into the averages. `sampledFrom` is the sampling threshold. */
  roll(elapsedMs: number, sampledFrom = SAMPLED_FROM_LEAST): void {
    if (elapsedMs <= 0 || this.isIdle) return
    const weighedMs = Math.min(elapsedMs, WEIGHED_MS_MAX)
    const weight = weighedMs / SMOOTHING_MS
    if (this.isWarmingUp) this.#warmUpMs -= Math.ceil(weighedMs)
    const reads = (this.#reads * 1000) / elapsedMs
    const writes = (this.#writes * 1000) / elapsedMs
    this.#readsPerSecond += weight * (reads - this.#readsPerSecond)
    this.#writesPerSecond += weight * (writes - this.#writesPerSecond)
    this.#elsewherePerSecond += weight * ((this.#elsewhere * 1000) / elapsedMs - this.#elsewherePerSecond)
    this.#reads = 0
    this.#elsewhere = 0
    this.#writes = 0
    const smoothed = this.#readsPerSecond + this.#writesPerSecond
    if (this.#sampler === undefined && smoothed >= sampledFrom) this.#sampler = new KeySampler(this.#random)
    else if (smoothed < sampledFrom / 2) this.#sampler = undefined
    this.#sampler?.expect(Math.max(reads + writes, smoothed))
  }

  /** Whether there are no new requests and the averages have decayed to zero. */
  get isIdle(): boolean {
    return (
      !this.isWarmingUp &&
      this.#reads + this.#writes === 0 &&
      this.#readsPerSecond + this.#writesPerSecond < IDLE_RATE &&
      this.#sampler === undefined
    )
  }

  /** Rounded to whole requests, so that a decaying average reaches zero. */
  get rates(): Load {
    return { readsPerSecond: Math.round(this.#readsPerSecond), writesPerSecond: Math.round(this.#writesPerSecond) }
  }

  /** The rates without reads served by other stores. */
  get servedHere(): Load {
    const { readsPerSecond, writesPerSecond } = this.rates
    return { readsPerSecond: Math.max(0, readsPerSecond - Math.round(this.#elsewherePerSecond)), writesPerSecond }
  }

  /**
   * Divides the load at a split. This meter keeps the left share, and the children's meters are returned in key order.
   * Otherwise the parent would appear as busy as before and be split again.
   */
  divide(cuts: readonly Key[]): LoadMeter[] {
    const samplers = this.#sampler?.divided(cuts)
    const samples = this.#sampler?.size ?? 0
    const share = (index: number): number =>
      samples === 0 ? 1 / (cuts.length + 1) : (samplers?.[index]?.size ?? 0) / samples
    const others = cuts.map((_, i) => this.#part(share(i + 1), samplers?.[i + 1]))
    const { readsPerSecond, writesPerSecond } = this.#scaled(share(0))
    this.#readsPerSecond = readsPerSecond
    this.#writesPerSecond = writesPerSecond
    this.#elsewherePerSecond *= share(0)
    this.#sampler = samplers?.[0]
    return others
  }

  #part(share: number, sampler: KeySampler | undefined): LoadMeter {
    const part = new LoadMeter(this.#random)
    const { readsPerSecond, writesPerSecond } = this.#scaled(share)
    part.#readsPerSecond = readsPerSecond
    part.#writesPerSecond = writesPerSecond
    part.#elsewherePerSecond = this.#elsewherePerSecond * share
    part.#sampler = sampler
    return part
  }

  #scaled(share: number): Load {
    return { readsPerSecond: this.#readsPerSecond * share, writesPerSecond: this.#writesPerSecond * share }
  }
}
