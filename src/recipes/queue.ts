import type { Bytes, Client, Lock, LockOptions, RequestOptions } from '../client/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'
import { Counter } from './counter.ts'

/** An item that a worker has taken from a `Queue`. The worker holds a lock on it. */
export interface Item {
  readonly value: Uint8Array
  /** Aborts when the worker loses its lock on the item. */
  readonly signal: Lock['signal']
  /**
   * Removes the item. Returns false if another worker already has. If this rejects, the item may be delivered again.
   */
  done(): Promise<boolean>
  /** Makes the item available to other workers immediately. */
  giveBack(): Promise<void>
}

/** Only this many of the oldest items are considered, so additional workers find nothing while all are taken. */
const CANDIDATES_MAX = 100
/** Numbers are zero-padded, so that key order is numeric order. */
const DIGITS = 16

/**
 * A FIFO work queue with at-least-once delivery. A worker locks an item until it is done, so the item is redelivered if
 * the worker dies. The keys under the prefix are `last` (a counter), `items/<number>` and the locks `taken/<number>`.
 * @example
 * const queue = new Queue(db, 'mails')
 * await queue.push('to Ada')
 * const item = await queue.take({ ttl: 10 })
 * await item?.done()
 */
export class Queue {
  readonly #client: Client
  readonly #prefix: string
  readonly #last: Counter

  constructor(client: Client, prefix: string) {
    this.#client = client
    this.#prefix = prefix
    this.#last = new Counter(client, `${prefix}/last`)
  }

  async push(value: Bytes, options: RequestOptions = {}): Promise<void> {
    const number = String(await this.#last.add(1, options)).padStart(DIGITS, '0')
    await this.#client.put(`${this.#prefix}/items/${number}`, value, options)
  }

  /** Takes the oldest available item, if any. If this process dies, the item is available again after `ttl` seconds. */
  async take(options: Pick<LockOptions, 'ttl' | 'holder' | 'signal' | 'timeout'>): Promise<Item | undefined> {
    const { signal, timeout } = options
    const request = { ...(signal === undefined ? {} : { signal }), ...(timeout === undefined ? {} : { timeout }) }
    for await (const { key } of this.#client.scan({
      ...request,
      prefix: `${this.#prefix}/items/`,
      limit: CANDIDATES_MAX,
    })) {
      const name = new TextDecoder().decode(key)
      const item = await this.#take(name, options)
      if (item !== undefined) return item
    }
    return undefined
  }

  async #take(name: string, options: LockOptions): Promise<Item | undefined> {
    const client = this.#client
    const lock = await this.#lock(name, options)
    if (lock === undefined) return undefined
    // Release the lock on every path, or it would be renewed for as long as this process lives.
    try {
      const value = await client.get(name)
      if (value !== undefined) return itemOf(client, name, value, lock)
    } catch (error) {
      await lock.release()
      throw error
    }
    // Another worker completed the item after the scan.
    await lock.release()
    return undefined
  }

  async #lock(name: string, options: LockOptions): Promise<Lock | undefined> {
    const number = name.slice(name.lastIndexOf('/') + 1)
    try {
      return await this.#client.lock(`${this.#prefix}/taken/${number}`, { ...options, wait: 0 })
    } catch (error) {
      if (error instanceof FlotillaError && error.code === 'PRECONDITION_FAILED') return undefined
      throw error
    }
  }
}

function itemOf(client: Client, name: string, value: Uint8Array, lock: Lock): Item {
  return {
    value,
    signal: lock.signal,
    giveBack: () => lock.release(),
    done: async () => {
      try {
        return await client.del(name)
      } finally {
        await lock.release()
      }
    },
  }
}
