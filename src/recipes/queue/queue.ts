import { sleep, webTimers } from '../../client/http/transport/index.ts'
import {
  type Bytes,
  type Client,
  type EntryOf,
  invalid,
  type LockOptions,
  type RequestOptions,
  type Tx,
} from '../../client/index.ts'
import { requestOf, waitLinesOf, world } from '../coordination.ts'
import { Counter } from '../counter.ts'
import { Candidates } from './candidates.ts'
import { Deliveries } from './deliveries.ts'
import { Layout, numberIn, padded } from './layout.ts'
import { checkDelay, RetryPolicy } from './retry-policy.ts'
import { appendOperations, promoteDue } from './schedule.ts'
import type { DeadLetter, DelayOptions, Item, QueueCounts, QueueOptions } from './types.ts'

/** How often a busy queue looks for due and abandoned items. */
const MAINTENANCE_MS = 1_000
/** Backoff while another worker moves the due items. */
const PAUSE_MS_MIN = 10
const PAUSE_MS_MAX = 500

/**
 * A FIFO work queue with at-least-once delivery. A worker locks an item until it is done, so the item is redelivered if
 * the worker dies. The queue owns all keys under `<prefix>/`.
 * @example
 * const queue = new Queue(db, 'mails', { maxAttempts: 5, backoff: 1000 })
 * await queue.push('to Ada')
 * const item = await queue.take({ ttl: 10, wait: 30_000 })
 * await item?.done()
 */
export class Queue {
  readonly #client: Client
  readonly #keys: Layout
  readonly #last: Counter
  readonly #candidates: Candidates
  readonly #deliveries: Deliveries
  #maintainAtMs = 0

  constructor(client: Client, prefix: string, options: QueueOptions = {}) {
    this.#client = client
    this.#keys = new Layout(prefix)
    this.#last = new Counter(client, this.#keys.last)
    this.#candidates = new Candidates(client, this.#keys)
    this.#deliveries = new Deliveries(client, this.#keys, this.#last, new RetryPolicy(options))
  }

  /** Appends an item of up to 1 MiB, now or after `delay`. */
  async push(value: Bytes, options: RequestOptions & DelayOptions = {}): Promise<void> {
    const { delay = 0, ...request } = options
    const key =
      checkDelay('delay', delay) > 0
        ? this.#keys.scheduledKey(delay, 0)
        : this.#keys.items + padded(await this.#last.add(1, request))
    await this.#client.put(key, value, request)
  }

  /**
   * Appends an item if the transaction commits. It reads nothing, so concurrent producers do not conflict. `tx` must
   * belong to a client with the same namespace as the queue's.
   */
  pushIn(tx: Pick<Tx, 'put'>, value: Bytes, { delay = 0 }: DelayOptions = {}): void {
    tx.put(this.#keys.scheduledKey(checkDelay('delay', delay), 0), value)
  }

  /**
   * Takes the next item. Returns undefined if none is available within `wait` milliseconds, by default 0. If this
   * process dies, the item is available again after `ttl` seconds.
   */
  async take(options: LockOptions): Promise<Item | undefined> {
    const request = requestOf(options)
    if (options.ttl === undefined)
      throw invalid(
        'INVALID_ARGUMENT',
        'take must have a ttl: the seconds after which the item of a dead worker is redelivered',
      )
    const { wait = 0 } = options
    const attempt = (): Promise<Item | undefined> => this.#takeNow(options, request)
    if (wait === 0) return await attempt()
    const untilMs = webTimers.nowMs() + wait
    // A busy worker bypasses the line of idle ones. The line retries a transient error and reports any other.
    const item = await attempt().catch(() => undefined)
    if (item !== undefined) return item
    const resource = { base: this.#keys.base, end: '~', wakes: makesAvailable }
    const waitMs = untilMs - webTimers.nowMs()
    return (await waitLinesOf(this.#client).wait(resource, { request, waitMs, attempt })) ?? (await attempt())
  }

  /** Counts the items in each state. The counts are not a snapshot. */
  async counts(options: RequestOptions = {}): Promise<QueueCounts> {
    const keys = this.#keys
    const due = keys.dueRange()
    const count = (range: object): Promise<number> => this.#client.count({ ...options, ...range })
    const [items, active, ready, delayed, dead] = await Promise.all([
      count({ prefix: keys.items }),
      count({ prefix: keys.taken }),
      count(due),
      count({ prefix: keys.scheduled, start: due.end }),
      count({ prefix: keys.dead }),
    ])
    return { waiting: Math.max(0, items - active) + ready, active, delayed, dead }
  }

  /** Iterates over the items that have used all their attempts, oldest first. */
  async *deadLetters(options: RequestOptions = {}): AsyncIterableIterator<DeadLetter> {
    for await (const entry of this.#client.scan({ ...options, prefix: this.#keys.dead })) {
      const { key, value } = entry
      yield { value, attempts: numberIn(key), retry: () => this.#retry(entry), remove: () => this.#client.del(key) }
    }
  }

  async #retry({ key, value, revision }: EntryOf): Promise<boolean> {
    const then = [{ op: 'delete', key } as const, ...appendOperations(this.#keys, await this.#last.add(), value, 0)]
    return (await this.#client.txn({ if: [{ key, revision }], then })).succeeded
  }

  async #takeNow(options: LockOptions, request: RequestOptions): Promise<Item | undefined> {
    let item = await this.#maintain(options, request)
    for (let round = 0; item === undefined; round++) {
      item = await this.#takeAtCursor(options, request)
      if (item !== undefined) break
      // Items only move from the schedule to the queue, so checking in this order misses none.
      const schedule = await promoteDue(this.#client, this.#keys, this.#last, request)
      if (schedule === 'moved') continue
      const ids = await this.#candidates.unlocked('all', request)
      // After a collision, a random choice keeps concurrent workers apart.
      const id = ids[round === 0 ? 0 : world.random.below(Math.max(1, ids.length))]
      if (id !== undefined) item = await this.#deliveries.claim(id, options)
      else if (schedule === 'none') return undefined
      else await sleep(webTimers, Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** round), request.signal)
    }
    return item
  }

  async #takeAtCursor(options: LockOptions, request: RequestOptions): Promise<Item | undefined> {
    for (;;) {
      const id = await this.#candidates.draw(request)
      if (id === undefined) return undefined
      const item = await this.#deliveries.claim(id, options)
      if (item !== undefined) return item
      await this.#candidates.skipGap(id, request)
    }
  }

  /** Keeps due and abandoned items from waiting until the backlog is empty. Returns an abandoned item, if any. */
  async #maintain(options: LockOptions, request: RequestOptions): Promise<Item | undefined> {
    if (webTimers.nowMs() < this.#maintainAtMs) return undefined
    this.#maintainAtMs = webTimers.nowMs() + MAINTENANCE_MS
    const schedule = await promoteDue(this.#client, this.#keys, this.#last, request)
    const [id] = await this.#candidates.unlocked('passed', request)
    const item = id === undefined ? undefined : await this.#deliveries.claim(id, options)
    // There may be more of either.
    if (item !== undefined || schedule === 'moved') this.#maintainAtMs = 0
    return item
  }
}

function makesAvailable(name: string, { type, expired }: { readonly type: string; readonly expired?: true }): boolean {
  return type === 'put' ? name.startsWith('items/') || name.startsWith('scheduled/') : expired === true
}
