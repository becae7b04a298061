/**
 * Expires requests at their deadline, or when their peer falls silent. One timer runs while any are pending. Neither
 * a peer nor a request is given up because its reply waits behind other data; see `InboundLag`.
 */
import type { Clock, Timer } from '../base/index.ts'
import { REQUEST } from './channels.ts'
import type { InboundLag } from './inbound-lag.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import type { PendingRequests } from './pending-requests.ts'
import type { Sender } from './sender.ts'

interface SilenceHandlers {
  onUnansweredProbe(): void
  /** Called after a peer is marked as absent, and before its requests fail. */
  onSilentPeer(): void
}

export class RequestDeadlines {
  readonly #clock: Clock
  readonly #pending: PendingRequests
  readonly #sender: Sender
  readonly #lag: InboundLag
  readonly #handlers: SilenceHandlers
  #timer: Timer | undefined
  #dueMs = 0
  #nextSilenceCheckMs = Number.POSITIVE_INFINITY
  /** When the connection for requests last opened. */
  #openedMs = 0
  #isClosed = false

  constructor(clock: Clock, pending: PendingRequests, sender: Sender, lag: InboundLag, handlers: SilenceHandlers) {
    this.#clock = clock
    this.#pending = pending
    this.#sender = sender
    this.#lag = lag
    this.#handlers = handlers
  }

  /** Arms the timer for a request that has just been queued. */
  watch(nowMs: number, waitMs: number): void {
    const checkMs = nowMs + TRANSPORT_LIMITS.silenceCheckMs
    if (checkMs < this.#nextSilenceCheckMs) this.#nextSilenceCheckMs = checkMs
    this.#arm(Math.min(checkMs, nowMs + waitMs + TRANSPORT_LIMITS.timerSlotMs), nowMs)
  }

  get isCongested(): boolean {
    return this.#lag.isCongested
  }

  onOpened(): void {
    this.#openedMs = this.#clock.nowMs()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #arm(dueMs: number, nowMs: number): void {
    if (this.#timer !== undefined) {
      if (dueMs >= this.#dueMs) return
      this.#timer.cancel()
    }
    this.#dueMs = dueMs
    this.#timer = this.#clock.after(Math.max(1, Math.ceil(dueMs - nowMs)), () => {
      const isLate = this.#clock.nowMs() > dueMs + TRANSPORT_LIMITS.timerSlotMs
      // After a stall, read the sockets first: the responses may have arrived.
      if (isLate) this.#clock.soon(() => this.#expireDueRequests())
      else this.#expireDueRequests()
    })
  }

  #expireDueRequests(): void {
    if (this.#isClosed) return
    const nowMs = this.#clock.nowMs()
    this.#pending.advance(nowMs, this.isCongested)
    if (nowMs >= this.#nextSilenceCheckMs) {
      // Reset first, because a failed request's callback may send new requests.
      this.#nextSilenceCheckMs = Number.POSITIVE_INFINITY
      const idleMs = this.#expireSilentStreams(nowMs)
      this.#nextSilenceCheckMs = Math.min(this.#nextSilenceCheckMs, nowMs + idleMs)
    }
    this.#timer = undefined
    if (this.#pending.size === 0) this.#nextSilenceCheckMs = Number.POSITIVE_INFINITY
    else this.#arm(Math.min(this.#pending.nextDueMs(), this.#nextSilenceCheckMs), nowMs)
  }

  /**
   * Fails the requests to unresponsive peers, so that callers do not wait for a long deadline. Returns the delay until
   * the next check.
   */
  #expireSilentStreams(nowMs: number): number {
    // Silence says nothing about peers while the local connection is down.
    if (!this.#sender.isOpen(REQUEST)) return TRANSPORT_LIMITS.silenceCheckMs
    let isIdle = !this.isCongested
    for (const [stream, { oldestMs, newestMs }] of this.#pending.waiting()) {
      if (nowMs - newestMs < TRANSPORT_LIMITS.calmAfterMs) isIdle = false
      const silentMs = nowMs - Math.max(stream.lastFrameMs, oldestMs, this.#openedMs)
      if (silentMs < TRANSPORT_LIMITS.silenceCheckMs) continue
      if (stream.unansweredProbes > 0) this.#handlers.onUnansweredProbe()
      if (stream.unansweredProbes < TRANSPORT_LIMITS.unansweredProbesMax) {
        stream.unansweredProbes++
        stream.probedMs = nowMs
        isIdle = false
        this.#sender.probe(stream)
        continue
      }
      if (this.#lag.isBehind(stream.probedMs)) {
        isIdle = false
        continue
      }
      stream.unansweredProbes = 0
      stream.peer.absence = 'silent'
      this.#handlers.onSilentPeer()
      this.#pending.expireOn(stream)
    }
    if (this.#pending.size > 0) this.#lag.sample(nowMs)
    return isIdle ? TRANSPORT_LIMITS.calmCheckMs : TRANSPORT_LIMITS.silenceCheckMs
  }
}
