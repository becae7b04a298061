/**
 * The reads of one caller that wait in the `ReadScheduler`. They start in arrival order until the oldest has waited for
 * `BACKLOG_MS`.
 *
 * A caller is a process, such as a gateway, so its backlog may hide the reads of other clients, which the store cannot
 * identify. During a backlog, the starts are therefore divided:
 *
 * - Half go to the oldest read, which thus waits at most twice as long as in arrival order.
 * - A quarter go to the newest, so that a read which follows a burst does not wait for it.
 * - A quarter go to the read with the rarest key, which finds a light client while a heavy one keeps sending.
 *
 * Serving only the newest (adaptive LIFO) starves the oldest for as long as the other callers keep the queue full.
 */
import type { Request } from '../../protocol/index.ts'
import type { Call } from '../replica/call.ts'
import { PacedQueue } from './paced-queue.ts'

const BACKLOG_MS = 100
const BACKLOG_TURNS = ['oldest', 'newest', 'oldest', 'rarest'] as const
/** When a backlog begins, the keys of this many of the newest reads are counted. More would stall the event loop. */
const EARLIER_KEYS_MAX = 1_024

export interface WaitingRead {
  readonly call: Call
  readonly retry: () => void
  readonly sinceMs: number
  /** The reservation that it needs. */
  bytes: number
  older: WaitingRead | undefined
  newer: WaitingRead | undefined
}

export class ReadQueue {
  size = 0
  oldest: WaitingRead | undefined
  #newest: WaitingRead | undefined
  /** Counting the characters of a key slows small reads, so it starts only with a backlog. */
  #byKey: PacedQueue<WaitingRead> | undefined
  #starts = 0

  add(call: Call, bytes: number, retry: () => void, nowMs: number): void {
    const read: WaitingRead = { call, retry, sinceMs: nowMs, bytes, older: this.#newest, newer: undefined }
    if (this.#hasBacklog(nowMs)) {
      this.#byKey ??= this.#countKeys()
      this.#byKey.add(read, firstKeyOf(call.request))
    }
    if (this.#newest === undefined) this.oldest = read
    else this.#newest.newer = read
    this.#newest = read
    this.size++
  }

  /** The read whose turn it is. */
  next(nowMs: number): WaitingRead | undefined {
    const turn = this.#hasBacklog(nowMs) ? BACKLOG_TURNS[this.#starts % BACKLOG_TURNS.length] : 'oldest'
    if (turn === 'oldest') return this.oldest
    return (turn === 'rarest' ? this.#byKey?.rarest : undefined) ?? this.#newest
  }

  /** Removes a read that has started, and ends its turn. */
  take(read: WaitingRead): void {
    this.#starts++
    this.remove(read)
  }

  remove(read: WaitingRead): void {
    const { older, newer } = read
    if (older === undefined) this.oldest = newer
    else older.newer = newer
    if (newer === undefined) this.#newest = older
    else newer.older = older
    this.#byKey?.remove(read)
    this.size--
  }

  #countKeys(): PacedQueue<WaitingRead> {
    const byKey = new PacedQueue<WaitingRead>()
    let read = this.#newest
    for (let count = 1; read?.older !== undefined && count < EARLIER_KEYS_MAX; count++) read = read.older
    for (; read !== undefined; read = read.newer) byKey.add(read, firstKeyOf(read.call.request))
    return byKey
  }

  #hasBacklog(nowMs: number): boolean {
    return this.oldest !== undefined && nowMs - this.oldest.sinceMs > BACKLOG_MS
  }
}

function firstKeyOf(request: Request): string {
  if (request.kind === 'get' || request.kind === 'read-view') return request.keys[0] ?? ''
  return 'start' in request ? request.start : ''
}
