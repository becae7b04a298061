/**
 * Measures how long messages from the broker wait for a slow link. All peers share the connection, so one peer's data
 * delays the responses and probe replies of all. Their absence then says nothing about the peer.
 *
 * The broker answers a ping after the messages that it has already queued, so the age of the oldest unanswered ping is
 * the lag. It counts only while bytes keep arriving: a connection that delivers nothing is dead, not slow.
 */
import { TRANSPORT_LIMITS } from './limits.ts'
import type { Wire } from './wire.ts'

/** After this many samples without a byte, the connection is not merely slow. It covers a TCP retransmission. */
const QUIET_SAMPLES_MAX = 3
/** Fewer bytes between two samples are the replies to pings and probes, which cannot fill a link. */
const DATA_BYTES_MIN = 1024

export class InboundLag {
  readonly #wire: Wire
  /** When each unanswered ping was sent, oldest first. */
  readonly #pings: number[] = []
  #bytesRead = 0
  #quietSamples = 0
  /** The last sample that found new data. */
  #dataMs = 0

  constructor(wire: Wire) {
    this.#wire = wire
  }

  /** Called at each check for silent peers, after their probes. */
  sample(nowMs: number): void {
    const { bytesRead = 0 } = this.#wire
    // A new connection counts from zero.
    const hasData = Math.abs(bytesRead - this.#bytesRead) >= DATA_BYTES_MIN
    this.#bytesRead = bytesRead
    this.#quietSamples = hasData ? 0 : this.#quietSamples + 1
    const answered = hasData ? this.#wire.flush?.() : undefined
    if (answered === undefined) return
    this.#dataMs = nowMs
    this.#pings.push(nowMs)
    void answered.then(() => this.#pings.shift())
  }

  get isCongested(): boolean {
    return this.isBehind(this.#dataMs - TRANSPORT_LIMITS.congestedLagMs)
  }

  /** Whether messages that reached the broker by this time may still be on their way. */
  isBehind(timeMs: number): boolean {
    return this.#quietSamples < QUIET_SAMPLES_MAX && (this.#pings[0] ?? Number.POSITIVE_INFINITY) <= timeMs
  }
}
