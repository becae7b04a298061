/**
 * Spaces out the refusals of transactions that lost the race for one key. Told at once, all losers read the key again at once, and again all but one lose: n clients make
 * n attempts for each commit. So the leader tells the first loser at once, and one more each time the key is written. When nobody writes it, the losers are
 * evidently not retrying, and twice as many are told every few milliseconds.
 *
 * Only the moment of the answer changes: the refusal is final, and the transaction holds nothing. The loop owns one.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { Clock, Timer } from '../../base/index.ts'
import type { Reply } from '../../protocol/index.ts'
import type { DataStore } from '../../storage/index.ts'
import type { Call } from '../replica/call.ts'

/** About what a client takes to read again and commit. */
const SWEEP_MS = 5
const HELD_MS_MAX = 100
/** Every turn looks at each of these keys. Refusals about further keys, and beyond so many for one, leave at once. */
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
  /** The key's record at the last look; a write makes it another object. */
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

  /** Answers `call`, which failed because `key` was written, now or soon. */
  reject(key: Key, call: Call, reply: Reply): void {
    const queue = this.#queues.get(key)
    const untilMs = this.#clock.nowMs() + HELD_MS_MAX
    // A caller that gave up waiting could not know that nothing was written.
    const hasTime = untilMs + HELD_MS_MAX < call.deadlineMs
    if (queue !== undefined && hasTime && queue.held.length < HELD_PER_KEY_MAX) {
      queue.held.push({ call, reply, untilMs })
      return
    }
    if (queue === undefined && this.#queues.size < KEYS_MAX) {
      this.#queues.set(key, { held: [], record: this.#data.peek(key), quietSweeps: 0 })
      this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
    }
    call.answer(reply)
  }

  /** Entries may have been applied. */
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

  /** The store shuts down. */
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
  for (const { call, reply } of held.splice(0, count)) call.answer(reply)
}
