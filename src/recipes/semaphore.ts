import type { Client, Lock, LockOptions } from '../client/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'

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
/** How long to wait for one permit before trying all of them again. */
const WAIT_MS = 500

/**
 * A distributed semaphore, implemented as one lock per permit under a common prefix.
 * @example
 * await using permit = await new Semaphore(db, 'downloads', { permits: 3, ttl: 10 }).acquire()
 */
export class Semaphore {
  readonly #client: Client
  readonly #prefix: string
  readonly #options: SemaphoreOptions
  #next = 0

  constructor(client: Client, prefix: string, options: SemaphoreOptions) {
    const { permits } = options
    if (!Number.isSafeInteger(permits) || permits < 1 || permits > PERMITS_MAX)
      throw new RangeError(`permits must be an integer from 1 to ${PERMITS_MAX}, but is ${permits}`)
    this.#client = client
    this.#prefix = prefix
    this.#options = options
  }

  /** Waits until a permit is free or `signal` aborts. */
  async acquire(options: Pick<LockOptions, 'signal' | 'holder' | 'timeout'> = {}): Promise<Lock> {
    for (;;) {
      const lock = (await this.tryAcquire(options)) ?? (await this.#try(this.#next++, { ...options, wait: WAIT_MS }))
      if (lock !== undefined) return lock
    }
  }

  /** Returns a free permit, or undefined without waiting. */
  async tryAcquire(options: Pick<LockOptions, 'signal' | 'holder' | 'timeout'> = {}): Promise<Lock | undefined> {
    for (let tried = 0; tried < this.#options.permits; tried++) {
      const lock = await this.#try(this.#next++, { ...options, wait: 0 })
      if (lock !== undefined) return lock
    }
    return undefined
  }

  async #try(permit: number, options: Omit<LockOptions, 'ttl'>): Promise<Lock | undefined> {
    const { permits, ttl } = this.#options
    try {
      return await this.#client.lock(`${this.#prefix}/${permit % permits}`, { ...options, ttl })
    } catch (error) {
      if (error instanceof FlotillaError && error.code === 'PRECONDITION_FAILED') return undefined
      throw error
    }
  }
}
