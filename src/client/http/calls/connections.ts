/**
 * Divides a client's connections. An ordinary request keeps its connection until its slowest call ends. Two connections
 * are reserved for when such requests have stalled: one for new calls, and one for the slow lane. The gateway holds a
 * request on these only briefly, and then interrupts its calls.
 */
import type { CallBatch } from './call-batch.ts'
import type { LaneName, PendingCall } from './pending-call.ts'

const RESERVED = 2
const STALLED_MS = 1_000
const HOLD_MS = 250
const HOLD_MS_MAX = 2_000
const NOW = Number.NEGATIVE_INFINITY
const NEVER = Number.POSITIVE_INFINITY

export class Connections {
  readonly #source: { readonly connectionLimit: number }
  /** Oldest first. */
  readonly #ordinary = new Set<CallBatch>()
  readonly #reserved = new Map<CallBatch, LaneName>()

  constructor(source: { readonly connectionLimit: number }) {
    this.#source = source
  }

  /** The time from which the lane can have a connection, unless a request completes before. */
  availableAtMs(lane: LaneName): number {
    if (lane === 'renewal') return NOW
    const limit = this.#source.connectionLimit
    if (this.#ordinary.size + this.#reserved.size >= limit) return NEVER
    if (this.#hasOrdinary) return NOW
    // These cannot be interrupted, so they leave the last connection to the others.
    if (!isInterruptible(lane)) return this.#ordinary.size < limit - 1 ? NOW : NEVER
    if (lane === 'slow' && [...this.#reserved.values()].includes(lane)) return NEVER
    const [oldest] = this.#ordinary
    return (oldest?.startedMs ?? NOW) + STALLED_MS
  }

  /** Undefined if the next request of the lane is an ordinary one. */
  holdMs(lane: LaneName, calls: readonly PendingCall[]): number | undefined {
    if (this.#hasOrdinary || !isInterruptible(lane)) return undefined
    return Math.min(HOLD_MS * 4 ** Math.min(...calls.map((call) => call.interruptions)), HOLD_MS_MAX)
  }

  add(lane: LaneName, batch: CallBatch): void {
    if (batch.holdMs !== undefined) this.#reserved.set(batch, lane)
    else if (lane !== 'renewal') this.#ordinary.add(batch)
  }

  delete(batch: CallBatch): void {
    if (!this.#ordinary.delete(batch)) this.#reserved.delete(batch)
  }

  get #hasOrdinary(): boolean {
    return this.#ordinary.size < Math.max(1, this.#source.connectionLimit - RESERVED)
  }
}

function isInterruptible(lane: LaneName): boolean {
  return lane === 'read' || lane === 'keyed' || lane === 'slow'
}
