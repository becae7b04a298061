/**
 * The loading state of one query. Concurrent loads share a request, and the last good value survives an outage. If the
 * first load is slow or fails, a cached response is shown. The value is always the response to the latest query, and
 * is dropped once the gateway reports that its resource is missing or forbidden.
 */
import { asFailure, type Failure } from '../api/client.ts'
import type { World } from '../world.ts'
import type { Known, ResponseCache } from './response-cache.ts'

export interface LoadedContext {
  readonly world: World
  readonly responses: ResponseCache
  redraw(): void
}

/** Delay before showing a cached value. Most responses arrive sooner. */
const CACHE_DELAY_MS = 300
/** Delay before reporting a response as slow. */
const LATE_MS = 1_500

export class Loaded<Value> {
  value: Value | undefined
  failure: Failure | undefined
  /** False while the value comes from the cache. */
  isOwn = false
  readonly #context: LoadedContext
  readonly #responses: ResponseCache
  readonly #name: () => string
  readonly #fetch: () => Promise<Value>
  readonly #readCache: () => Known<Value> | undefined
  #pending: Promise<void> | undefined
  /** The name of the latest query, and a counter that identifies its request. */
  #requestedName: string | undefined
  #requestNumber = 0
  #requestedMs = 0
  #valueMs = 0
  #isDoubted = false

  /** `name` is the cache key, and must include all query parameters. `readCache` is an optional second cache lookup. */
  constructor(
    context: LoadedContext,
    name: string | (() => string),
    fetch: () => Promise<Value>,
    readCache?: () => Known<Value> | undefined,
  ) {
    this.#context = context
    // Capture the cache, because it is replaced when the token changes.
    this.#responses = context.responses
    this.#name = typeof name === 'string' ? () => name : name
    this.#fetch = fetch
    this.#readCache = () => this.#responses.get<Value>(this.#name()) ?? readCache?.()
  }

  /** The value's age if it is stale, because the last fetch failed or is slow, or the value is in doubt. */
  get ageSeconds(): number | undefined {
    const isCurrent = this.isOwn && !this.isUnconfirmed && this.waitedSeconds === undefined
    return this.value === undefined || isCurrent ? undefined : (this.#context.world.nowMs() - this.#valueMs) / 1000
  }

  /** True from a failure or a call of `doubt` until the next value arrives. */
  get isUnconfirmed(): boolean {
    return this.#isDoubted || this.failure !== undefined
  }

  /** Marks the value as stale until a request that starts now confirms it. */
  doubt(): void {
    if (this.value === undefined || this.isUnconfirmed) return
    this.#isDoubted = true
    void this.reload()
    this.#context.redraw()
  }

  /** How long the pending request has taken, if it is slow. */
  get waitedSeconds(): number | undefined {
    const waitedMs = this.#pending === undefined ? 0 : this.#context.world.nowMs() - this.#requestedMs
    return waitedMs < LATE_MS ? undefined : waitedMs / 1000
  }

  load(): Promise<void> {
    const name = this.#name()
    if (name !== this.#requestedName) {
      this.#requestedName = name
      this.#pending = undefined
      this.failure = undefined
      this.#drop()
    }
    this.#pending ??= this.#load(name)
    return this.#pending
  }

  /** Like `load`, but supersedes a pending request, which may have read too early. */
  reload(): Promise<void> {
    this.#pending = undefined
    return this.load()
  }

  async #load(name: string): Promise<void> {
    const { world, redraw } = this.#context
    const requestNumber = ++this.#requestNumber
    const isLatest = (): boolean => requestNumber === this.#requestNumber
    this.#requestedMs = world.nowMs()
    const cancelCached = world.after(CACHE_DELAY_MS, () => isLatest() && this.#showCached())
    const cancelLate = world.after(LATE_MS, redraw)
    try {
      const value = await this.#fetch()
      if (!isLatest()) return
      this.value = value
      this.#valueMs = world.nowMs()
      this.isOwn = true
      this.#isDoubted = false
      this.failure = undefined
      this.#responses.set(name, { value, atMs: this.#valueMs })
    } catch (error) {
      const failure = asFailure(error)
      if (!isLatest()) return
      this.failure = failure
      if (isTransient(failure)) this.#showCached()
      else this.#drop()
    } finally {
      cancelCached()
      cancelLate()
      if (isLatest()) this.#pending = undefined
      redraw()
    }
  }

  #drop(): void {
    this.value = undefined
    this.isOwn = false
  }

  #showCached(): void {
    const isRefused = this.failure !== undefined && !isTransient(this.failure)
    const known = this.value === undefined && !isRefused ? this.#readCache() : undefined
    if (known === undefined) return
    this.value = known.value
    this.#valueMs = known.atMs
    this.#context.redraw()
  }
}

/** A transient failure says nothing about the resource itself. */
export function isTransient({ status }: Failure): boolean {
  return status === 0 || status === 429 || status >= 500
}
