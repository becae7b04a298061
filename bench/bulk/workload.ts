/** The data set and its client loads. Values are derived from key numbers, so client memory does not grow with them. */
import { randomBytes, randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import { documentText, LatencyRecorder, type ValueKind } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type BulkCluster, type Entry, UnresponsiveError } from './cluster.ts'

/** A prime, and far larger than a compression window, so that values do not repeat within one. */
const POOL_CHARS = 16_777_213
const BATCH_KEYS = 1_000
const LOAD_LANES = 8
const GET_LANES = 64
const RETRY_MS = 200
/** Longer than any run, so that no key expires. */
const TTL_SECONDS = 7 * 24 * 3_600

export interface WorkloadShape {
  readonly prefix: string
  readonly valueBytes: number
  readonly values: ValueKind
  /** Every key whose number is a multiple of this has a TTL. By default, none has. */
  readonly ttlEvery?: number
  /** Loads the keys in random order, which takes four bytes of memory for each. */
  readonly isShuffled?: boolean
  readonly attemptsMax: number
}

export const BULK_SHAPE = { prefix: 'bulk/', valueBytes: 256, attemptsMax: 100 }

export class Workload {
  readonly #cluster: BulkCluster
  readonly #keys: number
  readonly #shape: WorkloadShape
  readonly #pool: string
  /** The keys to which `p99During` has sent their second value, and whether a put of it was acknowledged. */
  readonly #updates = new Map<number, boolean>()
  /** Failed requests so far. */
  failures = 0
  lastFailure: unknown
  /** Ends all retries, which would otherwise keep the process alive after the run has failed. */
  isAbandoned = false

  constructor(cluster: BulkCluster, keys: number, shape: WorkloadShape) {
    this.#pool = poolOf(shape)
    this.#cluster = cluster
    this.#shape = shape
    this.#keys = keys
  }

  load(): Promise<unknown> {
    const order = this.#shape.isShuffled === true ? shuffled(this.#keys) : undefined
    return this.#inLanes(LOAD_LANES, Math.ceil(this.#keys / BATCH_KEYS), (batch, port) => {
      const first = batch * BATCH_KEYS
      const entries = Array.from({ length: Math.min(BATCH_KEYS, this.#keys - first) }, (_, i) =>
        this.entry(order?.[first + i] ?? first + i),
      )
      return this.retried(() => this.#cluster.putAll(port, entries))
    })
  }

  /** Reads and verifies random keys. */
  gets(count: number): Promise<unknown> {
    return this.#inLanes(GET_LANES, count, (_, port) => this.#verify(port, randomInt(this.#keys)))
  }

  deleteAll(): Promise<unknown> {
    return this.retried(() => this.#cluster.deletePrefix(this.#shape.prefix))
  }

  async verifyEmpty(): Promise<void> {
    if (!(await this.retried(() => this.#cluster.isEmpty(this.#shape.prefix))))
      throw new OperatingError('keys survived the delete')
  }

  /**
   * Returns the p99 of an open loop of gets and puts while `work` runs. Latency counts from when a request was due. The
   * puts change the values, so `revertUpdates` must follow.
   */
  async p99During(rate: number, work: Promise<unknown>): Promise<number> {
    const latencies = new LatencyRecorder()
    const pending = new Set<Promise<unknown>>()
    const errors: unknown[] = []
    const fail = (error: unknown): number => errors.push(error)
    let isDone = false
    void work.catch(fail).then(() => {
      isDone = true
    })
    for (let sent = 0, startedMs = performance.now(); !isDone && errors.length === 0; sent++) {
      const dueMs = startedMs + (sent * 1000) / rate
      if (dueMs > performance.now() || sent % GET_LANES === 0) await sleep(Math.max(1, dueMs - performance.now()))
      const port = this.#port(sent % 2)
      const index = randomInt(this.#keys)
      const request: Promise<unknown> = (sent % 4 < 2 ? this.#verify(port, index) : this.#update(port, index))
        .then(() => latencies.record(performance.now() - dueMs), fail)
        .then(() => pending.delete(request))
      pending.add(request)
    }
    await Promise.all(pending)
    if (errors.length > 0) throw errors[0]
    return latencies.percentileMs(0.99)
  }

  /** Verifies that no put of `p99During` was lost, and writes the original values again. */
  async revertUpdates(): Promise<void> {
    const indexes = [...this.#updates.keys()]
    await this.#inLanes(GET_LANES, indexes.length, (at, port) => this.#verify(port, indexes[at] as number))
    await this.#inLanes(LOAD_LANES, Math.ceil(indexes.length / BATCH_KEYS), (batch, port) => {
      const entries = indexes.slice(batch * BATCH_KEYS, (batch + 1) * BATCH_KEYS).map((index) => this.entry(index))
      return this.retried(() => this.#cluster.putAll(port, entries))
    })
    this.#updates.clear()
  }

  entry(index: number, isUpdated = false): Entry {
    const { prefix, valueBytes, ttlEvery } = this.#shape
    const offset = (index * valueBytes + Number(isUpdated)) % POOL_CHARS
    const ttl = ttlEvery !== undefined && index % ttlEvery === 0 ? TTL_SECONDS : undefined
    return [prefix + String(index).padStart(10, '0'), this.#pool.slice(offset, offset + valueBytes), ttl]
  }

  async #update(port: number, index: number): Promise<void> {
    if (!this.#updates.has(index)) this.#updates.set(index, false)
    await this.retried(() => this.#cluster.put(port, this.entry(index, true)))
    this.#updates.set(index, true)
  }

  async #verify(port: number, index: number): Promise<void> {
    const [key, original] = this.entry(index)
    const wasUpdated = this.#updates.get(index) === true
    const value = await this.retried(() => this.#cluster.get(port, key))
    const isCorrect =
      value === original ? !wasUpdated : this.#updates.has(index) && value === this.entry(index, true)[1]
    if (!isCorrect) throw new OperatingError(`${key} is missing or has a wrong value`)
  }

  #port(lane: number): number {
    const { members } = this.#cluster
    return present(members[lane % members.length], 'a member').port
  }

  #inLanes(lanes: number, count: number, work: (index: number, port: number) => Promise<unknown>): Promise<unknown> {
    let next = 0
    const run = async (_: unknown, lane: number): Promise<void> => {
      while (next < count) await work(next++, this.#port(lane))
    }
    return Promise.all(Array.from({ length: lanes }, run))
  }

  async retried<Result>(request: () => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await request()
      } catch (error) {
        if (attempt === this.#shape.attemptsMax || this.isAbandoned || error instanceof UnresponsiveError) throw error
        this.failures++
        this.lastFailure = error
        await sleep(RETRY_MS)
      }
    }
  }
}

function poolOf({ values, valueBytes }: WorkloadShape): string {
  const chars = POOL_CHARS + valueBytes
  return values === 'json' ? documentText(chars).toString('latin1') : randomBytes(chars).toString('base64url')
}

/** Returns a random permutation of the numbers below `count`, by the inside-out Fisher-Yates shuffle. */
function shuffled(count: number): Uint32Array {
  const order = new Uint32Array(count)
  for (let i = 0; i < count; i++) {
    const other = randomInt(i + 1)
    order[i] = order[other] as number
    order[other] = i
  }
  return order
}
