/**
 * First-come, first-served waiting for a semaphore. The line only decides whose turn it is to try. Exclusion
 * comes from the attempt itself, so a lost ticket or a client that ignores the line affects fairness but not safety.
 *
 * Each client has one watch per line. Only its first waiter makes requests, and only when its predecessor leaves or a
 * permit is released, so a handoff costs the same number of requests for any number of waiters.
 */
import { exponentialBackoffMs, utf8Decode } from '../../base/index.ts'
import { type Client, KeyPrefix, type RequestOptions, throwIfAborted, toBytes } from '../../client/index.ts'
import { TICKET_PREFIX } from '../../protocol/coordination/index.ts'
import { world } from '../coordination.ts'
import { Tickets } from './tickets.ts'
import { ANY_TOPIC, Wakeup } from './wakeup.ts'

interface Wait<T> {
  readonly request: RequestOptions
  readonly waitMs: number
  /** Returns undefined if no permit is free. */
  attempt(): Promise<T | undefined>
}

interface Waiter {
  readonly wakeup: Wakeup
  ticket?: string
  removeTicket?: () => Promise<void>
}

/** Either the permit, or the topic to wait for. */
type Step<T> = { readonly result: T } | { readonly topic: string }

/** Ends the tickets and the numbered permits under a prefix, because the colon follows the digits. */
const KEYS_END = ':'
const PERMIT_TOPIC = 'permit'
const REMOVED_TOPIC = 'removed'
/** Polling covers a watch that is unavailable or silent. With an established watch, it uses the longest interval. */
const POLL_MS_MIN = 20
const POLL_MS_MAX = 500
const WATCH_RETRY_MS = 5_000
/** A cancelled waiter waits this long for its ticket's removal, since its caller may close the client next. */
const REMOVAL_MS = 250

export class WaitLines {
  readonly #client: Client
  readonly #clientName: string
  readonly #lines = new Map<string, WaitLine>()

  /** `clientName` must be unique. */
  constructor(client: Client, clientName: string) {
    this.#client = client
    this.#clientName = clientName
  }

  /** Returns the result of the first successful attempt, or undefined after `waitMs`. Any error ends the wait. */
  async wait<T>(prefix: string, wait: Wait<T>): Promise<T | undefined> {
    const line =
      this.#lines.get(prefix) ?? new WaitLine(this.#client, this.#clientName, prefix, () => this.#lines.delete(prefix))
    this.#lines.set(prefix, line)
    return await line.wait(wait)
  }
}

class WaitLine {
  readonly #client: Client
  readonly #base: KeyPrefix
  readonly #onIdle: () => void
  readonly #tickets: Tickets
  /** In arrival order. */
  readonly #waiters = new Set<Waiter>()
  readonly #closed = new AbortController()
  /** Waiters, including those whose tickets are still being removed. */
  #users = 0
  #isWatching = false
  #nextWatchMs = Number.NEGATIVE_INFINITY

  constructor(client: Client, clientName: string, prefix: string, onIdle: () => void) {
    this.#client = client
    this.#base = new KeyPrefix(toBytes(prefix, 'a key'))
    this.#onIdle = onIdle
    this.#tickets = new Tickets(client, world.clock, this.#base, clientName)
  }

  async wait<T>(wait: Wait<T>): Promise<T | undefined> {
    const waiter: Waiter = { wakeup: new Wakeup(world.awaited) }
    this.#waiters.add(waiter)
    this.#users++
    let result: T | undefined
    try {
      result = await this.#serve(waiter, wait)
      return result
    } finally {
      const removal = new Wakeup(world.awaited)
      void this.#leave(waiter).then(() => removal.notify(REMOVED_TOPIC))
      if (result === undefined) await removal.sleep(REMOVED_TOPIC, REMOVAL_MS)
    }
  }

  get #first(): Waiter | undefined {
    return this.#waiters.values().next().value
  }

  async #serve<T>(waiter: Waiter, wait: Wait<T>): Promise<T | undefined> {
    const { clock } = world
    const untilMs = clock.nowMs() + wait.waitMs
    for (let polls = 0; ; polls++) {
      throwIfAborted(wait.request.signal)
      const step = await this.#step(waiter, wait)
      if ('result' in step) return step.result
      const leftMs = untilMs - clock.nowMs()
      if (leftMs <= 0) return undefined
      if (waiter.ticket !== undefined) waiter.removeTicket ??= this.#tickets.hold(waiter.ticket)
      if (clock.nowMs() >= this.#nextWatchMs) void this.#watch()
      const delayMs = Math.min(
        leftMs,
        this.#isWatching ? POLL_MS_MAX : exponentialBackoffMs(polls, POLL_MS_MIN, POLL_MS_MAX),
      )
      await waiter.wakeup.sleep(step.topic, delayMs, wait.request.signal)
    }
  }

  async #step<T>(waiter: Waiter, { request, attempt }: Wait<T>): Promise<Step<T>> {
    let isFirst = false
    if (waiter.ticket === undefined) ({ name: waiter.ticket, isFirst } = await this.#tickets.draw(request))
    if (waiter !== this.#first) return { topic: ANY_TOPIC }
    const predecessor = isFirst ? undefined : await this.#tickets.before(waiter.ticket, request)
    if (predecessor !== undefined) return { topic: predecessor }
    const result = await attempt()
    return result === undefined ? { topic: PERMIT_TOPIC } : { result }
  }

  /** Never rejects. */
  async #leave(waiter: Waiter): Promise<void> {
    const wasFirst = waiter === this.#first
    this.#waiters.delete(waiter)
    if (wasFirst) this.#first?.wakeup.notify(ANY_TOPIC)
    // The line outlives the removal, so that the ticket's name is not drawn again meanwhile.
    await waiter.removeTicket?.()
    if (--this.#users > 0) return
    this.#closed.abort()
    this.#onIdle()
  }

  /** Never rejects. */
  async #watch(): Promise<void> {
    this.#nextWatchMs = Number.POSITIVE_INFINITY
    const start = this.#base.bytes
    const range = this.#tickets.areStored ? { start, end: this.#base.join(KEYS_END, 'end') } : { key: start }
    try {
      for await (const event of this.#client.watch({ ...range, signal: this.#closed.signal })) {
        // Changes before the first event may have been missed.
        if (!this.#isWatching) this.#first?.wakeup.notify(ANY_TOPIC)
        this.#isWatching = true
        if (event.type === 'delete') this.#deleted(utf8Decode(event.key.subarray(start.length)) ?? '')
      }
    } catch {
      // The waiters poll instead, and their own requests report any lasting failure.
    }
    this.#isWatching = false
    this.#nextWatchMs = world.clock.nowMs() + WATCH_RETRY_MS
    this.#first?.wakeup.notify(ANY_TOPIC)
  }

  #deleted(name: string): void {
    this.#first?.wakeup.notify(name.startsWith(TICKET_PREFIX) ? name : PERMIT_TOPIC)
  }
}
