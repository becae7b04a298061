/**
 * Admission control for writes that read or rewrite stored values, such as `touch`. A shard applies its log in order,
 * so a backlog of such entries would delay every later request. The leader therefore keeps the backlog out of the log.
 *
 * A few values of unknown size are admitted optimistically. Beyond that, the leader first reads the values to measure
 * them. A write of small values then proceeds, and the others wait in arrival order. Safety never depends on the sizes.
 */
import { type Clock, LIMITS, type Timer } from '../../base/index.ts'
import type { DataKey, DataStore } from '../../storage/index.ts'
import { type Call, type CallObserver, respondWithError } from '../replica/call.ts'
import { closing, deferredForMemory } from '../replica/errors.ts'
import type { ApplyReads } from './apply-reads.ts'
import type { FetchedValues } from './fetcher.ts'

/** Measured bytes in flight, across all shards. The last admitted write may exceed it. */
const WINDOW_BYTES = 8 * LIMITS.valueBytesMax
const UNMEASURED_KEYS_MAX = 16
/** After this time, or half of its timeout, a write returns to its router, which retries it. */
const WAIT_MS_MAX = 5_000
/** Writes that stay in flight this long while the overlay has room wait for a quorum or a lock, and stop counting. */
const STALLED_MS = 3_000
const SWEEP_MS = 100

interface HeldWrite {
  readonly call: Call
  readonly resume: (call: Call) => void
  readonly unmeasured: DataKey[]
  bytes: number
}

interface Usage {
  amount: number
}

/** Holds part of a window until the call is answered. */
class Charge implements CallObserver {
  readonly #usage: Usage
  readonly #amount: number
  readonly #next: CallObserver | undefined

  constructor(usage: Usage, amount: number, next: CallObserver | undefined) {
    usage.amount += amount
    this.#usage = usage
    this.#amount = amount
    this.#next = next
  }

  onResponse(call: Call): void {
    this.#usage.amount -= this.#amount
    call.observer = this.#next
    this.#next?.onResponse(call)
  }
}

export class ValueWindow {
  readonly #data: Pick<DataStore, 'peek' | 'overFull'>
  readonly #reads: ApplyReads
  readonly #clock: Clock
  #bytes: Usage = { amount: 0 }
  /** When a write last entered the window, or the overlay was last full. */
  #busyMs = 0
  readonly #unmeasuredKeys: Usage = { amount: 0 }
  readonly #held = new Set<HeldWrite>()
  /** Measured newest first, so that a lease renewal does not wait behind a burst. */
  #toMeasure: HeldWrite[] = []
  readonly #waiting = new Set<HeldWrite>()
  #isMeasuring = false
  #timer: Timer | undefined

  constructor(data: Pick<DataStore, 'peek' | 'overFull'>, reads: ApplyReads, clock: Clock) {
    this.#data = data
    this.#reads = reads
    this.#clock = clock
  }

  /**
   * Returns whether a write that reads the values of `keys` may proceed now. Otherwise it is later rejected or passed
   * to `resume`, which must validate it again.
   */
  admit(call: Call, keys: readonly DataKey[], resume: HeldWrite['resume']): boolean {
    const write: HeldWrite = { call, resume, unmeasured: [], bytes: 0 }
    for (const key of keys.length === 1 ? keys : new Set(keys)) {
      const record = this.#data.peek(key)
      if (record === undefined) write.unmeasured.push(key)
      else write.bytes += record?.length ?? 0
    }
    const count = write.unmeasured.length
    if (write.bytes <= LIMITS.smallRequestBytes) {
      if (count === 0) return true
      if (this.#unmeasuredKeys.amount + count <= UNMEASURED_KEYS_MAX) {
        call.observer = new Charge(this.#unmeasuredKeys, count, call.observer)
        return true
      }
    }
    this.#held.add(write)
    this.#advance(write)
    this.#timer ??= this.#clock.after(SWEEP_MS, () => this.#sweep())
    this.#reads.schedule()
    return false
  }

  /** Called at the end of each turn, before the reads are dispatched. */
  dispatch(): void {
    if (this.#held.size === 0) return
    const nowMs = this.#clock.nowMs()
    if (this.#data.overFull) this.#busyMs = nowMs
    else if (nowMs - this.#busyMs > STALLED_MS) this.#bytes = { amount: 0 }
    for (const write of this.#waiting) {
      if (this.#bytes.amount >= WINDOW_BYTES || this.#data.overFull) break
      this.#busyMs = nowMs
      write.call.observer = new Charge(this.#bytes, write.bytes, write.call.observer)
      write.resume(this.#remove(write))
    }
    if (!this.#isMeasuring && this.#toMeasure.length > 0) this.#measure()
  }

  close(): void {
    this.#timer?.cancel()
    for (const write of this.#held) respondWithError(this.#remove(write), closing('none'))
  }

  #advance(write: HeldWrite): void {
    if (write.unmeasured.length > 0 && write.bytes < WINDOW_BYTES) this.#toMeasure.push(write)
    else if (write.bytes > LIMITS.smallRequestBytes) this.#waiting.add(write)
    else write.resume(this.#remove(write))
  }

  #measure(): void {
    const keys: DataKey[] = []
    const owners: HeldWrite[] = []
    while (keys.length < this.#reads.windowKeys) {
      const write = this.#toMeasure.pop()
      if (write === undefined) break
      for (const key of write.unmeasured.splice(keys.length - this.#reads.windowKeys)) {
        keys.push(key)
        owners.push(write)
      }
    }
    const run = (values: FetchedValues, offset: number): void => {
      this.#isMeasuring = false
      for (const [i, write] of owners.entries()) write.bytes += values[offset + i]?.length ?? 0
      for (const write of new Set(owners.reverse())) if (this.#held.has(write)) this.#advance(write)
      this.#reads.schedule()
    }
    this.#isMeasuring = true
    // A corrupt record counts as empty. Apply reads it again and stops its replica.
    this.#reads.add({ keys, isObsolete: () => false, run, failed: () => run([], 0) })
  }

  #sweep(): void {
    const nowMs = this.#clock.nowMs()
    for (const write of this.#held) {
      const { arrivedMs, deadlineMs } = write.call
      if (nowMs - arrivedMs >= Math.min(WAIT_MS_MAX, (deadlineMs - arrivedMs) / 2))
        respondWithError(this.#remove(write), deferredForMemory(Math.min(write.bytes, WINDOW_BYTES)))
    }
    this.#toMeasure = this.#toMeasure.filter((write) => this.#held.has(write))
    this.#timer = this.#held.size === 0 ? undefined : this.#clock.after(SWEEP_MS, () => this.#sweep())
    this.#reads.schedule()
  }

  #remove(write: HeldWrite): Call {
    this.#held.delete(write)
    this.#waiting.delete(write)
    return write.call
  }
}
