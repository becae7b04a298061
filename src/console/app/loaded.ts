/**
 * The loading state of one query. Concurrent loads share a request, and the last good value survives a failure. If the
 * first load is slow or fails, a cached response is shown.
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
  #requestedMs = 0
  #valueMs = 0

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

  /** The value's age if it is stale, because the last fetch failed or is slow. */
  get ageSeconds(): number | undefined {
    const isCurrent = this.isOwn && this.failure === undefined && this.waitedSeconds === undefined
    return this.value === undefined || isCurrent ? undefined : (this.#context.world.nowMs() - this.#valueMs) / 1000
  }

  /** How long the pending request has taken, if it is slow. */
  get waitedSeconds(): number | undefined {
    const waitedMs = this.#pending === undefined ? 0 : this.#context.world.nowMs() - this.#requestedMs
    return waitedMs < LATE_MS ? undefined : waitedMs / 1000
  }

  load(): Promise<void> {
    this.#pending ??= this.#load().finally(() => {
      this.#pending = undefined
      this.#context.redraw()
    })
    return this.#pending
  }

  async #load(): Promise<void> {
    const { world, redraw } = this.#context
    const name = this.#name()
    this.#requestedMs = world.nowMs()
    const cancelCached = world.after(CACHE_DELAY_MS, () => this.#showCached())
    const cancelLate = world.after(LATE_MS, redraw)
    try {
      const value = await this.#fetch()
      this.value = value
      this.#valueMs = world.nowMs()
      this.isOwn = true
      this.failure = undefined
      this.#responses.set(name, { value, atMs: this.#valueMs })
    } catch (error) {
      this.failure = asFailure(error)
      // Do not show a cached value for a resource that is deleted or forbidden.
      if (isTransient(this.failure)) this.#showCached()
      else if (!this.isOwn) this.value = undefined
    } finally {
      cancelCached()
      cancelLate()
    }
  }

  #showCached(): void {
    const known = this.value === undefined ? this.#readCache() : undefined
    if (known === undefined) return
    this.value = known.value
    this.#valueMs = known.atMs
    this.#context.redraw()
  }
}

/** A transient failure says nothing about the resource itself. */
function isTransient({ status }: Failure): boolean {
  return status === 0 || status === 429 || status >= 500
}
