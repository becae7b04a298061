/** Counts the outcomes of each machine's commands, and logs its faults. */
import { type Clock, type Logger, present } from '../base/index.ts'
import type { Verdict } from './machine-host.ts'

/** Any client can provoke a fault, so each machine logs at most one per interval. */
const LOG_INTERVAL_MS = 1_000
const FAILING_MS = 60_000

interface MachineCounts {
  commands: number
  rejections: number
  faults: number
}

export class MachineStats {
  readonly counts: ReadonlyMap<string, MachineCounts>
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #loggedMs = new Map<string | undefined, number>()

  constructor(names: readonly string[], clock: Clock, logger: Logger) {
    this.counts = new Map(names.map((name) => [name, { commands: 0, rejections: 0, faults: 0 }]))
    this.#clock = clock
    this.#logger = logger
  }

  get failing(): string[] {
    const sinceMs = this.#clock.nowMs() - FAILING_MS
    return [...this.counts.keys()].filter((name) => (this.#loggedMs.get(name) ?? sinceMs) > sinceMs)
  }

  /** Records a committed verdict. A discarded run may have failed only because its reads were inconsistent. */
  record(machine: string, verdict: Verdict): void {
    const counts = present(this.counts.get(machine), 'the counts of a machine')
    counts.commands++
    if (verdict.kind !== 'failure') return
    counts.rejections++
    if (verdict.isFault === true) this.recordFault(machine, verdict.stack ?? verdict.message)
  }

  /** `machine` is undefined for code that no command started, such as a module's own timer. */
  recordFault(machine: string | undefined, stack: string): void {
    const nowMs = this.#clock.nowMs()
    const counts = this.counts.get(machine ?? '')
    if (counts !== undefined) counts.faults++
    if (nowMs - (this.#loggedMs.get(machine) ?? Number.NEGATIVE_INFINITY) < LOG_INTERVAL_MS) return
    this.#loggedMs.set(machine, nowMs)
    this.#logger.log('error', 'a state machine failed', { machine, stack })
  }
}
