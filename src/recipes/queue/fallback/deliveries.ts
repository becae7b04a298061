/** Locks an item for a worker, counts the attempt, and completes, returns or dead-letters the item atomically. */
import {
  type BatchOperation,
  type Client,
  type Lock,
  type LockOptions,
  leaseOf,
  type RequestOptions,
  randomName,
  type TxnCondition,
} from '../../../client/index.ts'
import { encodeJobState } from '../../../protocol/coordination/index.ts'
import { ignoreFailedCondition, requestOf, tryLock, world } from '../../coordination.ts'
import { type Delivery, keysOf } from '../delivery.ts'
import type { Layout } from '../layout.ts'
import type { RetryPolicy } from '../retry-policy.ts'
import type { ItemNumbers } from './item-numbers.ts'
import { appendOperations, storeOperations } from './schedule.ts'

export class Deliveries {
  readonly #client: Client
  readonly #keys: Layout
  readonly #numbers: ItemNumbers
  readonly #policy: RetryPolicy

  constructor(client: Client, keys: Layout, numbers: ItemNumbers, policy: RetryPolicy) {
    this.#client = client
    this.#keys = keys
    this.#numbers = numbers
    this.#policy = policy
  }

  /** Returns undefined if the item is locked, does not exist or has no attempts left. */
  async claim(number: string, options: LockOptions): Promise<Delivery | undefined> {
    const lock = await tryLock(this.#client, this.#keys.taken + number, options)
    if (lock === undefined) return undefined
    let delivery: Delivery | undefined
    try {
      delivery = await this.#deliver(number, lock, requestOf(options)).catch(ignoreFailedCondition)
      return delivery
    } finally {
      // An unreleased lock would be renewed for as long as this process lives.
      if (delivery === undefined) await lock.release()
    }
  }

  /** Returns false if the delivery is stale. */
  async complete(delivery: Delivery): Promise<boolean> {
    return (await this.#client.txn({ if: this.#conditions(delivery), then: this.#removal(delivery) })).succeeded
  }

  /** Returns false if the delivery is stale. */
  async move(delivery: Delivery, delayMs = this.#policy.delayMsAfter(delivery.attempts)): Promise<boolean> {
    for (;;) {
      const then = [...this.#removal(delivery), ...(await this.#destination(delivery, delayMs))]
      // The new number can be in use if the counter was set back and the clocks differ.
      const result = await this.#client.txn({ if: this.#conditions(delivery), then }).catch(ignoreFailedCondition)
      if (result !== undefined) return result.succeeded
    }
  }

  async #deliver(number: string, lock: Lock, request: RequestOptions): Promise<Delivery | undefined> {
    const keys = this.#keys
    const key = keys.items + number
    const gets = [key, keys.attempts + number].map((each) => ({ op: 'get', key: each }) as const)
    const [item, stored] = (await this.#client.batch(gets, request)).map((result) => {
      if (!result.ok) throw result.error
      return result
    })
    if (item?.value === undefined) return undefined
    const state = keys.stateOf(key, stored?.value)
    const found = { id: keys.publicId(key, state.id), number, value: item.value, revision: item.revision ?? 0, lock }
    if (state.attempts >= this.#policy.maxAttempts) {
      await this.move({ ...found, attempts: state.attempts })
      return undefined
    }
    // Counted before the work starts, so that an item that crashes its workers also becomes a dead letter. The write is
    // not cancellable, because a counted attempt must reach the worker.
    const attempts = state.attempts + 1
    const { signal: _, ...uncancellable } = request
    const delivery = { ...found, attempts }
    const then = [{ op: 'put', key: keys.attempts + number, value: encodeJobState({ ...state, attempts }) } as const]
    return (await this.#client.txn({ if: this.#conditions(delivery), then }, uncancellable)).succeeded
      ? delivery
      : undefined
  }

  async #destination(delivery: Delivery, delayMs: number): Promise<BatchOperation[]> {
    const keys = this.#keys
    const { number, value, attempts } = delivery
    const id = delivery.id === keys.publicId(keys.items + number, undefined) ? undefined : delivery.id
    if (attempts >= this.#policy.maxAttempts)
      return storeOperations(keys, keys.deadKey(`${number}-${randomName()}`, { id, attempts }), value, id)
    if (delayMs === 0) return appendOperations(keys, await this.#numbers.allocate(), value, { id, attempts })
    return storeOperations(keys, keys.newScheduledKey(world, world.clock.wallMs() + delayMs, attempts, id), value, id)
  }

  /** Throws if the cluster has been replaced, where the revisions could match another job. */
  #conditions({ number, revision, lock }: Delivery): TxnCondition[] {
    return [
      { key: this.#keys.items + number, revision },
      { key: this.#keys.taken + number, revision: leaseOf(lock).revision },
    ]
  }

  #removal(delivery: Delivery): BatchOperation[] {
    return keysOf(this.#keys, delivery).map((key) => ({ op: 'delete', key }))
  }
}
