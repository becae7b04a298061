/** Measures an outage as the longest time for which one of several series had no success. */
import { setTimeout as delay } from 'node:timers/promises'

const PROBE_EVERY_MS = 150
const SEQUENTIAL_PAUSE_MS = 20

export class OutageMeter {
  readonly #lastMs = new Map<string, number>()
  readonly #timers: NodeJS.Timeout[] = []
  #isStopped = false
  #longest = { series: '', ms: 0 }

  /** Records a success. The first call starts the series. */
  succeeded(series: string): void {
    const nowMs = performance.now()
    const ms = nowMs - (this.#lastMs.get(series) ?? nowMs)
    if (ms > this.#longest.ms) this.#longest = { series, ms }
    this.#lastMs.set(series, nowMs)
  }

  /** Starts an attempt at a fixed interval, whether or not the previous one has finished. */
  probe(series: string, attempt: () => Promise<unknown>): void {
    this.succeeded(series)
    const run = () =>
      attempt().then(
        () => this.succeeded(series),
        () => {},
      )
    this.#timers.push(setInterval(run, PROBE_EVERY_MS))
  }

  /** Makes the attempts in turn until the meter stops. Like an ordinary caller, it waits for each to end. */
  async repeat(series: string, attempts: readonly (() => Promise<unknown>)[]): Promise<void> {
    this.succeeded(series)
    for (let turn = 0; !this.#isStopped; turn++) {
      await attempts[turn % attempts.length]?.().then(
        () => this.succeeded(series),
        () => {},
      )
      await delay(SEQUENTIAL_PAUSE_MS)
    }
  }

  /** An outage that is still going on counts up to now. */
  stop(): { readonly series: string; readonly ms: number } {
    this.#isStopped = true
    for (const timer of this.#timers) clearInterval(timer)
    for (const series of this.#lastMs.keys()) this.succeeded(series)
    return this.#longest
  }
}
