/**
 * Shares the event loop between the watch streams of a gateway and everything else. One change can make thousands of
 * streams ready at once, and their writes complete without waiting for I/O, so Raft would not run until all had ended.
 *
 * Streams take turns, one write each, within a time slice. The next slice starts after pending I/O and timers. It lasts
 * as long as that other work did, within limits, so that neither side starves the other.
 */
import type { Clock } from '../../base/index.ts'

const SLICE_MS_MIN = 2
const SLICE_MS_MAX = 10

export interface ScheduledWriter {
  /** Performs at most one write. Returns whether it can continue at once. Must not throw. */
  writeOnce(): boolean
}

export class WriteScheduler {
  readonly #clock: Clock
  readonly #ready = new Set<ScheduledWriter>()
  #sliceEndMs = Number.NEGATIVE_INFINITY
  /** Set while writers run, or wait for the next slice. */
  #isBusy = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Runs the writer until it returns false, at once if the current slice has time left. */
  schedule(writer: ScheduledWriter): void {
    this.#ready.add(writer)
    if (!this.#isBusy) this.#run()
  }

  #run(): void {
    this.#isBusy = true
    for (const writer of this.#ready) {
      const nowMs = this.#clock.nowMs()
      if (nowMs >= this.#sliceEndMs) {
        this.#clock.soon(() => this.#startSlice(nowMs))
        return
      }
      this.#ready.delete(writer)
      if (writer.writeOnce()) this.#ready.add(writer)
    }
    this.#isBusy = false
  }

  #startSlice(yieldedMs: number): void {
    const nowMs = this.#clock.nowMs()
    this.#sliceEndMs = nowMs + Math.min(SLICE_MS_MAX, Math.max(SLICE_MS_MIN, nowMs - yieldedMs))
    this.#run()
  }
}
