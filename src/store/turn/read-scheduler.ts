/**
 * Limits the engine reads of client requests. Each reserves the most that it can return, because sizes are unknown
 * before reading. Apply does not pass through here, and so never waits for clients.
 *
 * Waiting reads are queued per caller, point reads apart from larger ones, and the queues take turns. `ReadQueue` has
 * the order within a queue. A read whose turn it is blocks the others until it fits, so none starves.
 * A caller with few point reads goes first, as in FQ-CoDel, because a round of all queues can take seconds.
 * Reads also wait while their replies could not be sent, because they would only be rejected afterwards.
 */
import { type Clock, LIMITS, type MemoryBudget, type MemoryShare, type Timer } from '../../base/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { deferredForMemory, draining } from '../replica/errors.ts'
import { ReadQueue, type WaitingRead } from './read-queue.ts'

const TURN_BYTES = 8 * LIMITS.valueBytesMax
/** A queue of at most this many point reads has priority. At most this many of them precede each other read. */
const SPARSE_READS_MAX = 8
/** The bytes that the running reads are expected to return. Verifying and encoding more would stall the event loop. */
const EXPECTED_BYTES_MAX = 4 * LIMITS.valueBytesMax
/** The average utilisation follows about this many reserved bytes. */
const AVERAGED_BYTES = 32 * LIMITS.valueBytesMax
/** The transport does not announce that its backlog has drained. */
const POLL_MS = 5

/** A page, the engine's read-ahead, and the record that ends the page. */
export function scanCost({ itemsMax, bytesMax }: { readonly itemsMax: number; readonly bytesMax: number }): number {
  return Math.min(bytesMax, itemsMax * LIMITS.valueBytesMax) + 2 * LIMITS.valueBytesMax
}

export class ReadScheduler {
  /** The most keys that one request reads at a time. */
  readonly sliceKeys: number
  readonly #memory: MemoryBudget
  readonly #share: MemoryShare
  readonly #clock: Clock
  readonly #flush: () => void
  /** In the order of their turns. None is empty. */
  readonly #queues = new Map<string, ReadQueue>()
  #turnBytes = 0
  #sparseReads = 0
  /** A moving average of the fraction of its reservation that a read returns. */
  #utilisation = 0
  #poll: Timer | undefined
  /** The read that is being served again. It stays set only if that read does not have to wait again. */
  #resumed: WaitingRead | undefined
  #isScheduled = false

  /** `flush` starts the fetches of reads that have waited. */
  constructor(memory: MemoryBudget, clock: Clock, flush: () => void) {
    this.#memory = memory
    this.#share = memory.reads
    this.#clock = clock
    this.#flush = flush
    this.sliceKeys = Math.ceil(memory.reads.limitBytes / 3 / LIMITS.valueBytesMax)
  }

  /** The most memory that a get of this many keys needs. */
  getCost(keys: number): number {
    return Math.min(keys * LIMITS.valueBytesMax, this.sliceKeys * LIMITS.valueBytesMax + LIMITS.answerValuesBytesMax)
  }

  /** If true, the caller may `start` its read. Otherwise it must `wait`. */
  admits(call: Call, bytes: number): boolean {
    if (!this.#fits(bytes)) return false
    return call === this.#resumed?.call || (this.#queues.size === 0 && this.#canReply(call, bytes))
  }

  start(bytes: number): void {
    this.#share.usedBytes += bytes
  }

  finish(bytes: number, readBytes: number): void {
    this.#share.usedBytes -= bytes
    this.#utilisation += (readBytes - this.#utilisation * bytes) / (AVERAGED_BYTES + bytes)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#queues.size === 0 || this.#isScheduled) return
    // Deferred, so that the successors of one fetch share a fetch too.
    this.#isScheduled = true
    this.#clock.soon(() => this.#dispatch())
  }

  /** Calls `retry` once the read is admitted, or rejects the call. */
  wait(call: Call, bytes: number, retry: () => void): void {
    if (call === this.#resumed?.call) {
      // Some of its keys have left the cache. It keeps its place.
      this.#resumed.bytes = bytes
      this.#resumed = undefined
      return
    }
    const name = `${call.caller ?? ''} ${bytes > LIMITS.valueBytesMax}`
    const queue = this.#queues.get(name) ?? new ReadQueue()
    if (queue.size === 0) this.#queues.set(name, queue)
    queue.add(call, bytes, retry, this.#clock.nowMs())
    this.#schedule()
  }

  /** Rejects reads after half of their timeout, while the reply can still reach the router. */
  sweep(nowMs: number): void {
    for (const call of this.#remove(({ call }) => nowMs >= (call.arrivedMs + call.deadlineMs) / 2)) {
      this.#memory.deferrals++
      respondWithError(call, deferredForMemory(0))
    }
  }

  close(): void {
    for (const call of this.#remove(() => true)) respondWithError(call, draining('none'))
  }

  #remove(matches: (read: WaitingRead) => boolean): Call[] {
    const removed: Call[] = []
    for (const [name, queue] of this.#queues) {
      for (let read = queue.oldest; read !== undefined; read = read.newer) {
        if (!matches(read)) continue
        queue.remove(read)
        removed.push(read.call)
      }
      if (queue.size === 0) this.#queues.delete(name)
    }
    return removed
  }

  #fits(bytes: number): boolean {
    const { usedBytes, limitBytes } = this.#share
    return usedBytes === 0 || (usedBytes + bytes <= limitBytes && usedBytes * this.#utilisation < EXPECTED_BYTES_MAX)
  }

  /** A point read waits only for the backlog of its own caller. */
  #canReply(call: Call, bytes: number): boolean {
    return call.isBacklogged?.(bytes > LIMITS.valueBytesMax ? bytes * this.#utilisation : 0) !== true
  }

  #dispatch(): void {
    this.#isScheduled = false
    const nowMs = this.#clock.nowMs()
    while (this.#startSparse() || this.#startNext(nowMs));
    this.#flush()
    this.#poll?.cancel()
    if (this.#queues.size > 0) this.#poll = this.#clock.after(POLL_MS, () => this.#schedule())
  }

  #startSparse(): boolean {
    if (this.#sparseReads >= SPARSE_READS_MAX || !this.#fits(LIMITS.valueBytesMax)) return false
    for (const [name, queue] of this.#queues) {
      const read = queue.oldest as WaitingRead
      if (queue.size > SPARSE_READS_MAX || read.bytes > LIMITS.valueBytesMax || !this.#resume(queue, read)) continue
      this.#sparseReads++
      this.#endTurn(name, queue)
      return true
    }
    return false
  }

  #startNext(nowMs: number): boolean {
    for (const [name, queue] of this.#queues) {
      const read = queue.next(nowMs) as WaitingRead
      if (!this.#canReply(read.call, read.bytes)) continue
      if (!this.#fits(read.bytes) || !this.#resume(queue, read)) return false
      this.#sparseReads = 0
      this.#turnBytes += read.bytes
      if (queue.size === 0 || this.#turnBytes >= TURN_BYTES) {
        this.#turnBytes = 0
        this.#endTurn(name, queue)
      }
      return true
    }
    return false
  }

  /** Returns whether the read has left the queue. */
  #resume(queue: ReadQueue, read: WaitingRead): boolean {
    this.#resumed = read
    read.retry()
    if (this.#resumed !== read) return false
    this.#resumed = undefined
    queue.take(read)
    return true
  }

  #endTurn(name: string, queue: ReadQueue): void {
    this.#queues.delete(name)
    if (queue.size > 0) this.#queues.set(name, queue)
  }
}
