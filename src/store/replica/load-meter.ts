import type { Key } from '../../../shard-map/index.ts'
import type { Random } from '../../base/index.ts'
import { commandFootprint, type Footprint, type KvRecord, type KvResult } from '../../machine/index.ts'
import { groupSlashesOf } from '../../protocol/calls/index.ts'
import type { Load } from '../../protocol/index.ts'
import { KeySampler, type SampleKind, type SampleSpan } from './key-sampler.ts'
import { PagingReaders, type Scan } from './paging-readers.ts'

/**
 * Measures a shard's read and write rates as exponential moving averages over about ten seconds, and samples its keys
 * while it is busy. Recording a request only updates counters; the store calls `roll` about once per second.
 *
 * The unit is the operation, which costs about as much as a get of one key. A request counts one for each written key or
 * each `READ_KEYS_PER_OPERATION`, or one for each `OPERATION_BYTES`, whichever is more. That of a paging reader counts
 * only one, because no split would speed it up.
 */

const OPERATION_BYTES = 4096
/** Measured in CPU time: a further key of a scan costs 1/12 of a get, and one of a batched get 1/15. */
const READ_KEYS_PER_OPERATION = 12
/** Covers the pacer's delay between the admission of ingested records and their write. */
const INGEST_MS = 5_000
const SMOOTHING_MS = 5_000
/**
 * Caps the weight of one interval. A longer one means that the process stalled, which must not make a busy shard look
 * cold enough to merge.
 */
const WEIGHED_MS_MAX = 1_500
const SAMPLED_FROM_LEAST = 10
/** Below this many operations per second, a shard is idle. */
const IDLE_RATE = 0.01
/** Target limit on sampled shards per store. Further samples would use memory without being reported. */
const SAMPLED_SHARDS_MAX = 64

/**
 * The rate at which sampling of a shard starts; it stops at half that rate. The threshold rises while too many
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
  readonly #paging = new PagingReaders()
  #reads = 0
  #followerReads = 0
  #writes = 0
  #readsPerSecond = 0
  #followerReadsPerSecond = 0
  #writesPerSecond = 0
  #sampler: KeySampler | undefined
  /** Time left until the averages are representative. */
  #warmUpMs = 0
  /** Time left during which writes are attributed to ingestion. */
  #ingestMs = 0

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

  /**
   * Announces the writes of a restore or import, which count one operation per command. Their shards are pre-split and
   * busy only briefly, so splitting or moving them would only slow the load.
   */
  expectIngest(): void {
    this.#ingestMs = INGEST_MS
  }

  /** Returns the operations of this read. `followerReads` are those of the follower reads that were reported with it. */
  read(keys: readonly Key[], followerReads = 0, records?: readonly (KvRecord | undefined)[]): number {
    let bytes = 0
    if (records !== undefined) for (const record of records) bytes += record?.value.length ?? 0
    const operations = keys.length > 1 && this.#paging.read(keys.length) ? 1 : operationsOfRead(keys.length, bytes)
    const due = this.#countRead(operations, followerReads)
    if (due > 0) this.#sample(due, 'read', footprintOfRead(keys, records))
    return operations
  }

  /** Like `read`, for a page of `bytes`. An empty page is attributed to the scan's start. */
  scanned(scan: Scan, items: Footprint['items'], bytes: number, followerReads = 0): number {
    const operations = this.#paging.scanned(scan, items) ? 1 : operationsOfRead(items.length, bytes)
    const due = this.#countRead(operations, followerReads)
    if (due > 0) this.#sample(due, 'scan', { items: items.length === 0 ? [{ key: scan.start }] : items })
    return operations
  }

  wrote(command: Uint8Array, result: KvResult): void {
    const operations = this.#ingestMs > 0 ? 1 : operationsOfWrite(command, result)
    this.#writes += operations
    const due = this.#sampler?.due(operations) ?? 0
    if (due > 0) this.#sample(due, 'write', commandFootprint(command))
  }

  /** Returns the samples that are due. A small read must not appear hot because it reports large follower reads. */
  #countRead(operations: number, followerReads: number): number {
    this.#reads += operations + followerReads
    this.#followerReads += followerReads
    return Math.min(operations, this.#sampler?.due(operations + followerReads) ?? 0)
  }

  /** Systematic sampling, weighted by size. It keeps the order of the keys, which reveals sequential access. */
  #sample(count: number, kind: SampleKind, { items, together = [], idempotencyKey }: Footprint): void {
    const slashes = groupSlashesOf(idempotencyKey)
    let total = 0
    for (const { value } of items) total += operationsOf(1, value?.length ?? 0)
    // Positions are scaled by `count`, so that they are integers.
    let next = items.length > 1 ? this.#random.below(total) : 0
    let position = 0
    for (const { key, value } of items) {
      position += count * operationsOf(1, value?.length ?? 0)
      for (; next < position; next += total) this.#sampler?.take(key, kind, spanOf(key, together, slashes))
    }
  }

  /** Folds the counts of the last `elapsedMs` into the averages. `sampledFrom` is the sampling threshold. */
  roll(elapsedMs: number, sampledFrom = SAMPLED_FROM_LEAST): void {
    if (elapsedMs <= 0 || this.isIdle) return
    const weighedMs = Math.min(elapsedMs, WEIGHED_MS_MAX)
    const weight = weighedMs / SMOOTHING_MS
    if (this.isWarmingUp) this.#warmUpMs -= Math.ceil(weighedMs)
    this.#ingestMs = Math.max(0, this.#ingestMs - Math.ceil(weighedMs))
    const reads = (this.#reads * 1000) / elapsedMs
    const writes = (this.#writes * 1000) / elapsedMs
    this.#readsPerSecond += weight * (reads - this.#readsPerSecond)
    this.#writesPerSecond += weight * (writes - this.#writesPerSecond)
    this.#followerReadsPerSecond += weight * ((this.#followerReads * 1000) / elapsedMs - this.#followerReadsPerSecond)
    this.#reads = 0
    this.#followerReads = 0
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
      this.#ingestMs === 0 &&
      this.#reads + this.#writes === 0 &&
      this.#readsPerSecond + this.#writesPerSecond < IDLE_RATE &&
      this.#sampler === undefined
    )
  }

  /** Rounded to whole operations, so that a decaying average reaches zero. */
  get rates(): Load {
    return { readsPerSecond: Math.round(this.#readsPerSecond), writesPerSecond: Math.round(this.#writesPerSecond) }
  }

  /** The rates without reads served by other stores. */
  get servedHere(): Load {
    const { readsPerSecond, writesPerSecond } = this.rates
    return { readsPerSecond: Math.max(0, readsPerSecond - Math.round(this.#followerReadsPerSecond)), writesPerSecond }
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
    this.#followerReadsPerSecond *= share(0)
    this.#sampler = samplers?.[0]
    return others
  }

  #part(share: number, sampler: KeySampler | undefined): LoadMeter {
    const part = new LoadMeter(this.#random)
    const { readsPerSecond, writesPerSecond } = this.#scaled(share)
    part.#readsPerSecond = readsPerSecond
    part.#writesPerSecond = writesPerSecond
    part.#followerReadsPerSecond = this.#followerReadsPerSecond * share
    part.#sampler = sampler
    return part
  }

  #scaled(share: number): Load {
    return { readsPerSecond: this.#readsPerSecond * share, writesPerSecond: this.#writesPerSecond * share }
  }
}

function operationsOf(keys: number, bytes: number): number {
  return Math.max(1, keys, Math.floor(bytes / OPERATION_BYTES))
}

function operationsOfRead(keys: number, bytes: number): number {
  return operationsOf(Math.ceil(keys / READ_KEYS_PER_OPERATION), bytes)
}

/**
 * Counts from the result, which saves decoding the command again. The keys of a range delete do not count, because no
 * split or move would help a shard that is being emptied.
 */
function operationsOfWrite(command: Uint8Array, result: KvResult): number {
  let bytes = command.length
  if (result.kind !== 'operations' && result.kind !== 'prepared' && result.kind !== 'decided')
    return operationsOf(1, bytes)
  for (const each of result.results) if (each.kind === 'get' && each.found) bytes += each.value.length
  return operationsOf(result.results.length, bytes)
}

/** The span of the keys that agree with `key` up to this many slashes. */
function spanOf(key: Key, together: readonly Key[], slashes: number): SampleSpan | undefined {
  const prefix = slashes === 0 ? '' : `${key.split('/', slashes).join('/')}/`
  const first = together.find((each) => each.startsWith(prefix))
  const last = together.findLast((each) => each.startsWith(prefix))
  return first === undefined || last === undefined || first === last ? undefined : { first, last }
}

function footprintOfRead(keys: readonly Key[], records?: readonly (KvRecord | undefined)[]): Footprint {
  return { items: keys.map((key, i) => ({ key, value: records?.[i]?.value })) }
}
