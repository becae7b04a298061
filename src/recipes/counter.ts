import { LIMITS } from '../base/index.ts'
import { webTimers } from '../client/http/transport/index.ts'
import { type Bytes, type Client, type RequestOptions, toCallOptions } from '../client/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'
import { rejectArguments } from './coordination.ts'

/** How long a counter keeps using compare-and-set before it tries `increment` again. */
const FALLBACK_MS = 10_000

/**
 * An atomic counter, stored as decimal text. It uses `increment`, or compare-and-set while the cluster is not fully
 * upgraded.
 * @example
 * const visits = await new Counter(db, 'visits').add(1)
 */
export class Counter {
  readonly #client: Client
  readonly #key: Bytes
  #fallbackUntilMs = 0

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
   * Atomically adds an integer and returns the new value. The key keeps its TTL, and `timeout` covers the whole call.
   * After an error with outcome `unknown`, a retry could count twice.
   */
  async add(amount = 1, options: RequestOptions = {}): Promise<number> {
    if (!Number.isSafeInteger(amount)) throw new RangeError(`amount must be a safe integer, but is ${amount}`)
    // Below, an invalid option would be mistaken for the rejection of an older gateway.
    toCallOptions('increment', options)
    const startedMs = webTimers.nowMs()
    if (startedMs >= this.#fallbackUntilMs) {
      try {
        return await this.#client.increment(this.#key, amount, options)
      } catch (error) {
        if (!(error instanceof FlotillaError) || error.outcome !== 'none') throw error
        if (error.reason === 'out-of-range') throw new RangeError('the counter must remain a safe integer')
        if (isUnsupported(error)) this.#fallbackUntilMs = webTimers.nowMs() + FALLBACK_MS
        // Compare-and-set accepts and normalises other spellings of an integer, such as one with a trailing newline.
        else if (error.reason !== 'not-an-integer') throw error
      }
    }
    return await this.#compareAndSet(amount, options, startedMs)
  }

  async #compareAndSet(amount: number, options: RequestOptions, startedMs: number): Promise<number> {
    for (;;) {
      const entry = await this.#client.getEntry(this.#key, remaining(options, startedMs))
      const sum = numberOf(entry?.value) + amount
      if (!Number.isSafeInteger(sum)) throw new RangeError('the counter must remain a safe integer')
      // `keepTtl` needs the same cluster format as `increment`, so write the remaining TTL back.
      const ttl = entry?.expiresIn === undefined ? {} : { ttl: Math.max(1, entry.expiresIn) }
      try {
        await this.#client.put(this.#key, String(sum), {
          ...remaining(options, startedMs),
          ...ttl,
          ifRevision: entry?.revision ?? 0,
        })
        return sum
      } catch (error) {
        // Retry after a concurrent update.
        if (!(error instanceof FlotillaError) || error.code !== 'PRECONDITION_FAILED') throw error
      }
    }
  }
}

/** An older gateway rejects the operation as invalid. If an argument really is invalid, the fallback reports it too. */
export function isUnsupported({ code, reason }: FlotillaError): boolean {
  return code === 'INVALID_ARGUMENT' || reason === 'upgrade-required' || reason === 'format-pending'
}

/** Reduces the timeout to the time left, or throws TIMEOUT. An invalid timeout is left for the client to reject. */
function remaining(options: RequestOptions, startedMs: number): RequestOptions {
  const { timeout = LIMITS.requestTimeoutMsDefault } = options
  if (!(Number.isFinite(timeout) && timeout >= 1 && timeout <= LIMITS.requestTimeoutMsMax)) return options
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
