import { present } from '../../base/index.ts'
import {
  type Client,
  type Lock,
  type LockOptions,
  type RequestOptions,
  randomName,
  rejectUnknownFields,
  toCallOptions,
} from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { ignoreFailedCondition, REQUEST_OPTIONS, world } from '../coordination.ts'
import { WaitLines } from './wait-line.ts'

/**
 * All users must agree on `permits`. An increase takes effect for each user that adopts it, and a decrease only once
 * all have.
 */
export interface SemaphoreOptions {
  /** The maximum number of concurrent holders, from 1 to 1,000. */
  readonly permits: number
  /** The TTL of each permit in seconds, as for a lock. */
  readonly ttl: number
}

const PERMITS_MAX = 1_000

/** All semaphores of a client share their lines, and therefore their watches. */
const waitLines = new WeakMap<Client, WaitLines>()

/**
 * A distributed semaphore, implemented as one lock per permit under a common prefix.
 * @example
 * await using permit = await new Semaphore(db, 'downloads', { permits: 3, ttl: 10 }).acquire()
 */
export class Semaphore {
  readonly #client: Client
  readonly #prefix: string
  readonly #options: SemaphoreOptions

  constructor(client: Client, prefix: string, options: SemaphoreOptions) {
    rejectUnknownFields(options, 'a semaphore', ['permits', 'ttl'])
    const { permits } = options
    if (!Number.isSafeInteger(permits) || permits < 1 || permits > PERMITS_MAX)
      throw new RangeError(`permits must be an integer from 1 to ${PERMITS_MAX}, but is ${permits}`)
    this.#client = client
    this.#prefix = prefix
    this.#options = options
  }

  /**
   * Waits in arrival order until a permit is free. Rejects if `signal` aborts or the cluster is unreachable, and with
   * PRECONDITION_FAILED after `wait` milliseconds, by default never.
   */
  async acquire(options: Partial<LockOptions> = {}): Promise<Lock> {
    const request = requestOf(options as LockOptions)
    const { wait = Number.POSITIVE_INFINITY, ...rest } = options
    const lines = waitLines.get(this.#client) ?? new WaitLines(this.#client, randomName())
    waitLines.set(this.#client, lines)
    const permit = await lines.wait(`${this.#prefix}/`, { request, waitMs: wait, attempt: () => this.tryAcquire(rest) })
    // The last attempt ignores the line, so that a dead waiter cannot make a free permit appear to be held.
    const last = permit ?? (await this.tryAcquire(rest))
    if (last !== undefined) return last
    const message = 'all permits of the semaphore are held'
    throw new FlotillaError({ code: 'PRECONDITION_FAILED', message, outcome: 'none', retryable: true })
  }

  /** Returns a free permit, even if others are waiting, or undefined. */
  async tryAcquire(options: Partial<Omit<LockOptions, 'wait'>> = {}): Promise<Lock | undefined> {
    rejectUnknownFields(options, 'tryAcquire', ['ttl', 'holder', ...REQUEST_OPTIONS])
    const { permits } = this.#options
    const { ttl = this.#options.ttl } = options
    const request = requestOf({ ...options, ttl })
    const keys = Array.from({ length: permits }, (_, permit) => `${this.#prefix}/${permit}`)
    for (;;) {
      const holders = await this.#client.getMany(keys, request)
      const free = keys.filter((_, permit) => holders[permit] === undefined)
      if (free.length === 0) return undefined
      // A random choice keeps concurrent callers apart.
      const key = present(free[world.random.below(free.length)], 'a free permit')
      const lock = await this.#client.lock(key, { ...options, ttl, wait: 0 }).catch(ignoreFailedCondition)
      if (lock !== undefined) return lock
    }
  }
}

/** Validates lock options, and returns those that apply to every request. */
function requestOf(options: LockOptions): RequestOptions {
  toCallOptions('lock', options)
  const { ttl: _, wait: __, holder: ___, ...request } = options
  return request
}
