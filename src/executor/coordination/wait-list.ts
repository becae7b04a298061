/**
 * The callers that wait for one lock or queue, in arrival order. The list decides only who is served next. Responding
 * with `retry` is safe at any time, because the caller's next poll renounces whatever this one was granted.
 */
import { POLL_MS } from '../../protocol/coordination/index.ts'
import type { Command } from '../command.ts'
import type { Poll } from './resource.ts'

/** How long a waiter keeps its place between two polls. It bounds the delay that a dead waiter causes. */
const GRACE_MS = 2_000
/** Leaves time to respond before the deadline of a poll. */
const MARGIN_MS = 200
export const RETRY = { kind: 'result', json: '{"retry":true}' } as const

export interface OpenPoll {
  readonly command: Command
  readonly poll: Poll
  readonly arrivedMs: number
  /** Whether a round has found nothing for it. */
  isParked: boolean
}

export class Waiter {
  readonly request: string
  readonly sinceMs: number
  sequence = -1
  open: OpenPoll | undefined
  /** When the open poll ends or, without one, when the place is lost. */
  untilMs = 0
  /** Whether an earlier poll may have a grant that the caller did not receive. */
  mayHold = false

  constructor(request: string, sinceMs: number) {
    this.request = request
    this.sinceMs = sinceMs
  }

  /** Ends the open poll, with `retry` unless it already has a response. */
  endPoll(nowMs: number): void {
    if (this.open === undefined) return
    this.open.command.complete(RETRY)
    this.open = undefined
    this.untilMs = nowMs + GRACE_MS
  }
}

export class WaitList {
  readonly #waiters = new Map<string, Waiter>()

  get size(): number {
    return this.#waiters.size
  }

  get ordered(): Waiter[] {
    return [...this.#waiters.values()].sort((a, b) => a.sinceMs - b.sinceMs)
  }

  get(request: string): Waiter | undefined {
    return this.#waiters.get(request)
  }

  /** A caller that has waited at another leader is placed according to that time. */
  add(command: Command, poll: Poll, nowMs: number): void {
    const { request, sequence = 0, waited = 0, wait = 0 } = poll
    const waiter = this.#waiters.get(request) ?? new Waiter(request, nowMs - (sequence === 0 ? 0 : waited))
    this.#waiters.set(request, waiter)
    if (sequence < waiter.sequence) {
      command.complete(RETRY)
      return
    }
    if (sequence > waiter.sequence + 1) waiter.mayHold = true
    waiter.endPoll(nowMs)
    waiter.sequence = sequence
    waiter.open = { command, poll, arrivedMs: nowMs, isParked: false }
    const holdMs = Math.min(wait, POLL_MS, command.deadlineMs - MARGIN_MS - nowMs)
    waiter.untilMs = wait === 0 ? command.deadlineMs : nowMs + holdMs
  }

  remove(waiter: Waiter): void {
    waiter.endPoll(0)
    if (this.#waiters.get(waiter.request) === waiter) this.#waiters.delete(waiter.request)
  }

  /** Ends the polls that are due or misrouted. Returns whether a waiter has lost its place. */
  sweep(nowMs: number, isLocal: (command: Command) => boolean): boolean {
    const { size } = this
    for (const waiter of this.#waiters.values()) {
      const isDue = nowMs >= waiter.untilMs
      if (waiter.open === undefined && isDue) this.remove(waiter)
      else if (waiter.open !== undefined && (isDue || !isLocal(waiter.open.command))) waiter.endPoll(nowMs)
    }
    return this.size < size
  }
}
