/**
 * Slows large writes while LevelDB's compaction is behind. LevelDB's own slowdown is one millisecond per batch, which does
 * not restrain batches of megabytes. It then stops all writes at 12 level-0 tables, until it has drained the next level.
 * In a bulk load that takes 20 s or more, and looks like a hung disk. The throttle spreads this wait over several batches.
 */
import { setTimeout as sleep } from 'node:timers/promises'

/** A level-0 compaction starts at four tables, and another may arrive while it runs. */
const TABLES_UNTHROTTLED = 5
/** The delay per memtable of data and per further table. Until the write stop, the delays add up to 21 s. */
const STEP_MS = 1_000
const STEPS_MAX = 6
const POLL_MS = 50

export class WriteThrottle {
  readonly #countTables: () => number
  readonly #memtableBytes: number
  readonly #sleep: (delayMs: number) => Promise<unknown>

  /** `countTables` returns the number of level-0 tables. */
  constructor(countTables: () => number, memtableBytes: number, wait: (delayMs: number) => Promise<unknown> = sleep) {
    this.#countTables = countTables
    this.#memtableBytes = memtableBytes
    this.#sleep = wait
  }

  /** Waits in proportion to the batch's size and the backlog. The wait ends early if the backlog shrinks. */
  async admit(bytes: number): Promise<void> {
    // A batch creates at most one table, however large it is.
    const stepMs = STEP_MS * Math.min(1, bytes / this.#memtableBytes)
    for (let waitedMs = 0; ;) {
      const steps = Math.min(STEPS_MAX, this.#countTables() - TABLES_UNTHROTTLED)
      const delayMs = Math.min(POLL_MS, stepMs * steps - waitedMs)
      if (!(delayMs >= 1)) return
      await this.#sleep(delayMs)
      waitedMs += delayMs
    }
  }
}
