/**
 * Prints the demo's startup progress. During long gaps it lists the stores that are not ready, because a slow start on
 * a busy machine would otherwise look like a hang.
 */
import type { Clock, Timer } from '../../src/base/index.ts'

const SILENCE_MS_MAX = 5_000
const NAME_WIDTH = 7

/** The progress message for each startup event in a store's log. */
const LOGGED: Readonly<Record<string, string>> = {
  node_starting: 'opening its data',
  node_started: 'connecting to its peers',
  cluster_bootstrapped: 'bootstrapped the cluster',
}

export class StartupProgress {
  readonly #clock: Clock
  readonly #print: (text: string) => void
  readonly #startedMs: number
  readonly #missing: Set<string>
  #timer: Timer | undefined
  #isOver = false

  constructor(clock: Clock, stores: readonly string[], print: (text: string) => void) {
    this.#clock = clock
    this.#print = print
    this.#startedMs = clock.nowMs()
    this.#missing = new Set(stores)
    this.#resetReminder()
  }

  report(who: string, what: string): void {
    if (this.#isOver) return
    this.#print(`  ${who.padEnd(NAME_WIDTH)} ${what}\n`)
    this.#resetReminder()
  }

  /** Prints a progress message if the log line is a startup event. */
  handleLogLine(store: string, line: string): void {
    const name = /"msg":"(\w+)"\}$/.exec(line)?.[1] ?? ''
    const step = Object.hasOwn(LOGGED, name) ? LOGGED[name] : undefined
    if (step !== undefined) this.report(store, step)
  }

  ready(store: string): void {
    this.#missing.delete(store)
    this.report(store, 'is ready')
  }

  end(): void {
    this.#isOver = true
    this.#timer?.cancel()
  }

  #resetReminder(): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(SILENCE_MS_MAX, () => {
      const seconds = Math.round((this.#clock.nowMs() - this.#startedMs) / 1000)
      this.report('', `still waiting for ${[...this.#missing].join(', ')} after ${seconds} s`)
    })
  }
}
