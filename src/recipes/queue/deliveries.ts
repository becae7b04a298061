/** Locks an item for a worker, counts the attempt, and completes, returns or dead-letters the item atomically. */
import type { BatchOperation, Client, Lock, LockOptions, OwnedBytes, RequestOptions } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { requestOf, tryLock } from '../coordination.ts'
import type { Counter } from '../counter.ts'
import { type Layout, numberIn } from './layout.ts'
import { checkDelay, type RetryPolicy } from './retry-policy.ts'
import { appendOperations } from './schedule.ts'
import type { Item } from './types.ts'

interface Delivery {
  readonly id: string
  readonly value: OwnedBytes
  readonly attempts: number
  readonly lock: Lock
}

export class Deliveries {
  readonly #client: Client
  readonly #keys: Layout
  readonly #last: Counter
  readonly #policy: RetryPolicy

  constructor(client: Client, keys: Layout, last: Counter, policy: RetryPolicy) {
    this.#client = client
    this.#keys = keys
    this.#last = last
    this.#policy = policy
  }

  /** Returns undefined if the item is locked, does not exist or has no attempts left. */
  async claim(id: string, options: LockOptions): Promise<Item | undefined> {
    const lock = await tryLock(this.#client, this.#keys.taken + id, options)
    if (lock === undefined) return undefined
    let item: Item | undefined
    try {
      item = await this.#deliver(id, lock, requestOf(options))
      return item
    } finally {
      // An unreleased lock would be renewed for as long as this process lives.
      if (item === undefined) await lock.release()
    }
  }

  async #deliver(id: string, lock: Lock, request: RequestOptions): Promise<Item | undefined> {
    const keys = this.#keys
    const [value, stored] = await this.#client.getMany([keys.items + id, keys.attempts + id], request)
    if (value === undefined) return undefined
    const earlier = numberIn(stored)
    if (earlier >= this.#policy.maxAttempts) {
      await this.#move({ id, value, attempts: earlier, lock }, 0, request)
      return undefined
    }
    // Counted before the work starts, so that an item that crashes its workers also becomes a dead letter.
    const attempts = earlier + 1
    await this.#client.put(keys.attempts + id, String(attempts), request)
    const delivery = { id, value, attempts, lock }
    return {
      // The worker may modify its copy before giving the item back.
      value: new Uint8Array(value),
      attempts,
      signal: lock.signal,
      done: () => this.#done(delivery),
      giveBack: (options) => this.#giveBack(delivery, options?.delay ?? this.#policy.delayMsAfter(attempts)),
    }
  }

  async #done({ id, lock }: Delivery): Promise<boolean> {
    try {
      const [result] = await this.#client.batch(this.#removal(id))
      if (result?.ok === false) throw result.error
      return result?.deleted === 1
    } finally {
      await lock.release()
    }
  }

  async #giveBack(delivery: Delivery, delayMs: number): Promise<void> {
    checkDelay('delay', delayMs)
    try {
      if (delivery.lock.isHeld) await this.#move(delivery, delayMs, {})
    } catch (error) {
      // The move is atomic, so the item is in either its old position or the new one.
      if (!(error instanceof FlotillaError)) throw error
    } finally {
      await delivery.lock.release()
    }
  }

  /** Has no effect if the item has been completed, or now belongs to another worker. */
  async #move(delivery: Delivery, delayMs: number, request: RequestOptions): Promise<void> {
    const { id, lock } = delivery
    const conditions = [
      { key: this.#keys.items + id, exists: true },
      { key: this.#keys.taken + id, revision: lock.token },
    ]
    const then = [...this.#removal(id), ...(await this.#destination(delivery, delayMs))]
    await this.#client.txn({ if: conditions, then }, request)
  }

  async #destination({ id, value, attempts }: Delivery, delayMs: number): Promise<BatchOperation[]> {
    const keys = this.#keys
    if (attempts >= this.#policy.maxAttempts) return [{ op: 'put', key: `${keys.dead}${id}/${attempts}`, value }]
    if (delayMs > 0) return [{ op: 'put', key: keys.scheduledKey(delayMs, attempts), value }]
    return appendOperations(keys, await this.#last.add(), value, attempts)
  }

  #removal(id: string): BatchOperation[] {
    return [
      { op: 'delete', key: this.#keys.items + id },
      { op: 'delete', key: this.#keys.attempts + id },
    ]
  }
}
