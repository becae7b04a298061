/** Decides which LevelDB table the background scrubber checks next. */
import { SCRUB_INTERVAL_MS } from '../../integrity/scrubber.ts'

/**
 * After the first pass, a new table is checked only at this age. Under heavy writes, most are compacted within seconds.
 */
const TABLE_AGE_MS_MIN = 10 * 60_000

/** Tables are identified by their numbers. */
export class ScrubSchedule {
  /** When each unchecked table was first listed, in the order of their turns. */
  readonly #listedMs = new Map<number, number>()
  /** When each other table was last checked, oldest first. */
  readonly #checkedMs = new Map<number, number>()
  #turn: number
  #isAtStart = true
  #isFirstPass = true

  /** `turn` should vary between starts, so that frequent restarts do not starve any table. */
  constructor(turn: number) {
    this.#turn = turn
  }

  isChecked(table: number): boolean {
    return this.#checkedMs.has(table)
  }

  /** Of the `changed` tables, adds the new ones and forgets those that the engine has deleted. */
  update(live: ReadonlyMap<number, unknown>, nowMs: number, changed: Iterable<number>): void {
    for (const table of changed) {
      if (!live.has(table)) for (const known of [this.#listedMs, this.#checkedMs]) known.delete(table)
      else if (!this.#checkedMs.has(table) && !this.#listedMs.has(table)) this.#listedMs.set(table, nowMs)
    }
  }

  recordCheck(table: number, nowMs: number): void {
    this.#listedMs.delete(table)
    this.#checkedMs.delete(table)
    this.#checkedMs.set(table, nowMs)
  }

  /** Returns true once, when no table is unchecked for the first time. */
  finishFirstPass(): boolean {
    if (!this.#isFirstPass || this.#listedMs.size > 0) return false
    this.#isFirstPass = false
    return true
  }

  /**
   * Returns an unchecked table, or the least recently checked one if it is due. If there are both, they take turns,
   * because compactions can create tables faster than they are checked.
   */
  next(nowMs: number): number | undefined {
    const turn = this.#turn++
    const [oldest] = this.#checkedMs
    const due = oldest !== undefined && nowMs - oldest[1] >= SCRUB_INTERVAL_MS ? oldest[0] : undefined
    if (due !== undefined && turn % 2 === 0) return due
    if (this.#isAtStart)
      for (const table of [...this.#listedMs.keys()].slice(0, turn % this.#listedMs.size)) this.#requeue(table)
    this.#isAtStart = false
    for (const [table, listedMs] of this.#listedMs) {
      if (!this.#isFirstPass && nowMs - listedMs < TABLE_AGE_MS_MIN) continue
      // If its check fails, the other tables come first.
      this.#requeue(table)
      return table
    }
    return due
  }

  #requeue(table: number): void {
    const listedMs = this.#listedMs.get(table) as number
    this.#listedMs.delete(table)
    this.#listedMs.set(table, listedMs)
  }
}
