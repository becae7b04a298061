/**
 * Outgoing requests that await a response. An id encodes a table slot and its generation, so a lookup takes constant
 * time and rejects late or duplicate responses. Ids are valid only within the transport's session. One timer wheel
 * tracks all deadlines, and the owner runs the timer.
 */
import { assert, LIMITS } from '../base/index.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import type { Stream } from './peer.ts'
import { TimerWheel } from './timer-wheel.ts'
import type { RequestFailure } from './transport.ts'

export type RequestDone = (response: Uint8Array | RequestFailure) => void

const SLOTS = LIMITS.inflightRequestsMax

class Slot {
  generation = 1
  done: RequestDone | undefined
  /** The stream and frame number determine whether the request has been sent. */
  stream: Stream | undefined
  openedMs = 0
  /** The caller's deadline. While the connection is congested, the request waits beyond its timeout, until this time. */
  latestMs = 0
  frameNumber = 0
}

export class PendingRequests {
  readonly #slots: Slot[] = []
  readonly #free: number[] = []
  readonly #wheel = new TimerWheel(SLOTS, TRANSPORT_LIMITS.timerSlotMs, LIMITS.requestTimeoutMsMax + 1_000)

  get size(): number {
    return this.#wheel.size
  }

  /** Returns the id of a new request, or undefined if the table is full. */
  open(nowMs: number, timeoutMs: number, done: RequestDone, congestedTimeoutMs = 0): number | undefined {
    const index = this.#free.pop() ?? this.#slots.length
    if (index === SLOTS) return undefined
    if (index === this.#slots.length) this.#slots.push(new Slot())
    const slot = this.#at(index)
    slot.done = done
    slot.openedMs = nowMs
    slot.latestMs = nowMs + Math.max(timeoutMs, congestedTimeoutMs)
    this.#wheel.arm(index, nowMs, timeoutMs)
    return slot.generation * SLOTS + index
  }

  /** Records where the request is queued. */
  queued(id: number, stream: Stream, frameNumber: number): void {
    const slot = this.#at(id % SLOTS)
    slot.stream = stream
    slot.frameNumber = frameNumber
  }

  has(id: number): boolean {
    const slot = this.#slots[id % SLOTS]
    return slot !== undefined && slot.done !== undefined && slot.generation === Math.floor(id / SLOTS)
  }

  /** The whole milliseconds for which the caller of request `id` still waits. */
  remainingMs(id: number, nowMs: number): number {
    return this.has(id) ? Math.max(0, Math.ceil(this.#at(id % SLOTS).latestMs - nowMs)) : 0
  }

  /** Completes request `id`. Returns false if it has already completed. */
  settle(id: number, response: Uint8Array | RequestFailure): boolean {
    if (!this.has(id)) return false
    const index = id % SLOTS
    this.#wheel.disarm(index)
    this.#finish(index, response)
    return true
  }

  /** Fails the requests whose deadline has passed. */
  advance(nowMs: number, isCongested = false): void {
    this.#wheel.advance(nowMs, (index) => {
      const leftMs = isCongested ? this.#at(index).latestMs - nowMs : 0
      if (leftMs > 0) this.#wheel.arm(index, nowMs, Math.min(leftMs, TRANSPORT_LIMITS.congestedLagMs))
      else this.#expire(index)
    })
  }

  /** A lower bound on the next deadline. */
  nextDueMs(): number {
    return this.#wheel.nextMs()
  }

  /** Returns the streams with pending requests, with the start times of the oldest and newest. */
  waiting(): Map<Stream, { oldestMs: number; newestMs: number }> {
    const waits = new Map<Stream, { oldestMs: number; newestMs: number }>()
    for (const { done, stream, openedMs } of this.#slots) {
      if (done === undefined || stream === undefined) continue
      const wait = waits.get(stream)
      if (wait === undefined) waits.set(stream, { oldestMs: openedMs, newestMs: openedMs })
      else if (openedMs < wait.oldestMs) wait.oldestMs = openedMs
      else if (openedMs > wait.newestMs) wait.newestMs = openedMs
    }
    return waits
  }

  /** Fails every request on a stream as if it had timed out. */
  expireOn(stream: Stream): void {
    for (const [index, slot] of this.#slots.entries()) {
      if (slot.done === undefined || slot.stream !== stream) continue
      this.#wheel.disarm(index)
      this.#expire(index)
    }
  }

  /** Fails the requests sent to an instance that is gone. Unsent requests remain queued for its successor. */
  expireSentOn(stream: Stream): void {
    for (const [index, slot] of this.#slots.entries()) {
      if (slot.done === undefined || slot.stream !== stream || stream.outbox.lastTaken < slot.frameNumber) continue
      this.#wheel.disarm(index)
      this.#expire(index)
    }
  }

  settleAll(response: RequestFailure): void {
    for (const [index, slot] of this.#slots.entries()) this.settle(slot.generation * SLOTS + index, response)
  }

  /**
   * Fails the requests to a peer that sent a goodbye. A request had no effect if it was never sent, or if the peer
   * responded to everything it received (`isComplete`) and no response can have been lost (it started after `gapMs`).
   */
  endOn(stream: Stream, isComplete: boolean, gapMs: number): void {
    for (const [index, slot] of this.#slots.entries()) {
      if (slot.done === undefined || slot.stream !== stream) continue
      this.#wheel.disarm(index)
      const hasLeft = stream.outbox.lastTaken >= slot.frameNumber
      if (hasLeft && isComplete && slot.openedMs > gapMs) this.#finish(index, 'not-sent')
      else this.#expire(index)
    }
  }

  #expire(index: number): void {
    const { stream, frameNumber } = this.#at(index)
    if (stream !== undefined && stream.outbox.lastTaken < frameNumber) {
      // The request must never be sent after failing with `not-sent`.
      stream.outbox.hasFailedRequests = true
      this.#finish(index, 'not-sent')
    } else {
      this.#finish(index, 'no-answer')
    }
  }

  #finish(index: number, response: Uint8Array | RequestFailure): void {
    const slot = this.#at(index)
    const { done } = slot
    if (done === undefined) assert(false, `request slot ${index} completed twice`)
    slot.done = undefined
    slot.stream = undefined
    slot.generation++
    this.#free.push(index)
    done(response)
  }

  #at(index: number): Slot {
    const slot = this.#slots[index]
    if (slot === undefined) assert(false, `request slot ${index} of ${this.#slots.length}`)
    return slot
  }
}
