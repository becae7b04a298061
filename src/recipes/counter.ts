import { LIMITS } from '../base/index.ts'
import { webTimers } from '../client/http/transport/index.ts'
import { type Bytes, type Client, type RequestOptions, toDelta } from '../client/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'
import { ignoreFailedCondition, rejectArguments } from './coordination.ts'

/**
 * An atomic counter, stored as decimal text.
 * @example
 * const visits = await new Counter(db, 'visits').add(1)
 */
export class Counter {
  readonly #client: Client
  readonly #key: Bytes

  constructor(client: Client, key: Bytes, ...extra: never[]) {
    rejectArguments('new Counter', extra)
    this.#client = client
    this.#key = key
  }

  /** Returns 0 if the key does not exist. */
  async value(options: RequestOptions = {}): Promise<number> {
    return numberOf(await this.#client.get(this.#key, options))
  }

  /**
   * Atomically adds an integer, or 1 if it is omitted, and returns the new value. The key keeps its TTL, and `timeout`
   * covers the whole call. After an error with outcome `unknown`, a retry could count twice.
   */
  async add(...call: [amount?: number, options?: RequestOptions]): Promise<number> {
    const amount = toDelta(call)
    const [, options = {}] = call
    if (!Number.isSafeInteger(amount)) throw new RangeError(`amount must be a safe integer, but is ${amount}`)
    const startedMs = webTimers.nowMs()
    for (let request = options; ; request = remaining(options, startedMs)) {
      try {
        return await this.#client.increment(this.#key, amount, request)
      } catch (error) {
        if (!(error instanceof FlotillaError) || error.outcome !== 'none') throw error
        if (error.reason === 'out-of-range') throw new RangeError('the counter must remain a safe integer')
        if (error.reason !== 'not-an-integer') throw error
      }
      await this.#normalise(options, startedMs)
    }
  }

  /** Rewrites a spelling that `increment` rejects, such as one with a trailing newline. The number stays the same. */
  async #normalise(options: RequestOptions, startedMs: number): Promise<void> {
    const entry = await this.#client.getEntry(this.#key, remaining(options, startedMs))
    if (entry === undefined) return
    const request = { ...remaining(options, startedMs), keepTtl: true, ifRevision: entry.revision }
    await this.#client.put(this.#key, String(numberOf(entry.value)), request).catch(ignoreRewriteFailure)
  }
}

/** Whether or not the rewrite took effect, nothing has been added, so the next attempt is safe. */
function ignoreRewriteFailure(error: unknown): void {
  if (!(error instanceof FlotillaError) || error.outcome !== 'unknown') ignoreFailedCondition(error)
}

/** Reduces the timeout to the time left, or throws TIMEOUT. */
function remaining(options: RequestOptions, startedMs: number): RequestOptions {
  const { timeout = LIMITS.requestTimeoutMsDefault } = options
  const leftMs = startedMs + timeout - webTimers.nowMs()
  if (leftMs >= 1) return { ...options, timeout: leftMs }
  const message = `the counter could not be updated within ${timeout} ms`
  throw new FlotillaError({ code: 'TIMEOUT', message, outcome: 'none', retryable: true })
}

function numberOf(value: Uint8Array | undefined): number {
  if (value === undefined) return 0
  const text = new TextDecoder().decode(value)
  const number = Number(text)
  if (text === '' || !Number.isSafeInteger(number))
    throw new TypeError('the value of a counter must be a decimal integer')
  return number
}
