/**
 * Paces conflict responses for a hot key to avoid a thundering herd. If all losers were rejected together, they would
 * retry together, and n clients would make n attempts per commit. The leader therefore rejects the first loser
 * immediately, and one more after each write to the key. If no write follows, the losers are not retrying, and the
 * number released doubles with every sweep.
 *
 * Only the timing of the response changes: the rejection is final, and the transaction holds no locks.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { Clock, Timer } from '../../base/index.ts'
import type { Reply } from '../../protocol/index.ts'
import type { DataStore } from '../../storage/index.ts'
import type { Call } from '../replica/call.ts'

/** Roughly the time a client needs to read again and commit. */
const SWEEP_MS = 5
const HELD_MS_MAX = 100
/** Every turn checks each paced key. Responses beyond either limit are sent immediately. */
const KEYS_MAX = 64
const HELD_PER_KEY_MAX = 1_000

interface Held {
  readonly call: Call
  readonly reply: Reply
  readonly untilMs: number
}

interface Queue {
  /** Oldest first. */
  readonly held: Held[]
  /** The key's record at the last check. Writes are detected by object identity. */
  record: Uint8Array | null | undefined
  /** Sweeps since the last write. */
  quietSweeps: number
}

export class ConflictPacing {
  readonly #clock: Clock
  readonly #data: Pick<DataStore, 'peek'>
  readonly #queues = new Map<Key, Queue>()
  #timer: Timer | undefined

  constructor(clock: Clock, data: Pick<DataStore, 'peek'>) {
    this.#clock = clock
    this.#data = data
  }

  /** Sends `reply`, a conflict on `key`, now or after a short delay. */
  reject(key: Key, call: Call, reply: Reply): void {
    const queue = this.#queues.get(key)
    const untilMs = this.#clock.nowMs() + HELD_MS_MAX
    // A timeout would turn the caller's definite failure into an unknown outcome.
    const hasTime = untilMs + HELD_MS_MAX < call.deadlineMs
    if (queue !== undefined && hasTime && queue.held.length < HELD_PER_KEY_MAX) {
      queue.held.push({ call, reply, untilMs })
      return
    }
    if (queue === undefined && this.#queues.size < KEYS_MAX) {
      this.#queues.set(key, { held: [], record: this.#data.peek(key), quietSweeps: 0 })
      this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
    }
    call.respond(reply)
  }

  /** Releases one response for each key that was written since the last call. */
  releaseWritten(): void {
    if (this.#queues.size === 0) return
    for (const [key, queue] of this.#queues) {
      if (queue.held.length === 0) continue
      const record = this.#data.peek(key)
      if (record === queue.record) continue
      queue.record = record
      queue.quietSweeps = 0
      release(queue, 1)
    }
  }

  /** Releases all responses. */
  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    for (const queue of this.#queues.values()) release(queue, queue.held.length)
    this.#queues.clear()
  }

  readonly #sweep = (): void => {
    const nextMs = this.#clock.nowMs() + SWEEP_MS
    for (const [key, queue] of this.#queues) {
      const overdue = queue.held.findLastIndex(({ untilMs }) => untilMs < nextMs) + 1
      const isQuiet = queue.quietSweeps > 0
      release(queue, Math.max(overdue, isQuiet ? 2 ** (queue.quietSweeps - 1) : 0))
      queue.quietSweeps++
      if (isQuiet && queue.held.length === 0) this.#queues.delete(key)
    }
    this.#timer = this.#queues.size === 0 ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }
}

function release({ held }: Queue, count: number): void {
  for (const { call, reply } of held.splice(0, count)) call.respond(reply)
}
