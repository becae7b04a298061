/**
 * Finds available jobs in delivery order. It scans from a head position, so its cost depends neither on the backlog nor
 * on the tombstones of finished jobs. A periodic refresh finds the jobs behind the head, such as those of dead workers,
 * and the scheduled jobs that other writers have added.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { type Clock, LIMITS } from '../../../base/index.ts'
import type { JobTable } from './job-table.ts'
import { endOf } from './ranges.ts'

const PAGE_ITEMS = 300
/** Values of unknown size are fetched this many at a time. */
const FETCH_ITEMS = 4
/** A round stops searching after it has fetched this much. */
const FETCHED_BYTES_MAX = 12 * 1024 * 1024
/** Moving due jobs leaves the rest of a round's capacity for delivering them. */
const PROMOTION_FILL = 0.75
const REFRESH_MS = 500
/** A busy queue spends at most the inverse of this on refreshes. */
const REFRESH_RATIO = 20

/** Kept between rounds. Wrong hints can delay a job until the next refresh, but cannot lose or repeat it. */
export interface Hints {
  /** The items before this key were taken when the scan passed them. */
  head: Key
  /** Items before the head that are probably available, in order. */
  behind: Key[]
  /** The wall time at which the next scheduled job is due. */
  dueMs: number
  refreshAtMs: number
  /** Whether another writer may have changed the queue since the last refresh. */
  isStale: boolean
}

export class JobFinder {
  /** Fetched items that are not taken, in order. The caller removes those that it uses. */
  readonly ready: Key[] = []
  isIncomplete = false
  readonly #jobs: JobTable
  readonly #hints: Hints
  readonly #clock: Clock
  readonly #startHead: Key
  readonly #seen = new Set<Key>()
  #hasStarted = false
  #isRefreshed = false
  #isScanned = false
  #fetchedBytes = 0

  constructor(jobs: JobTable, hints: Hints, clock: Clock) {
    this.#jobs = jobs
    this.#hints = hints
    this.#clock = clock
    this.#startHead = hints.head
  }

  async has(count: number, demand: number, isExact: boolean): Promise<boolean> {
    const hints = this.#hints
    if (!this.#hasStarted) {
      this.#hasStarted = true
      if (this.#clock.nowMs() >= hints.refreshAtMs) await this.#refresh()
      else if (this.#jobs.wallMs >= hints.dueMs) await this.#promote()
    }
    while (this.ready.length < count) {
      if (this.#fetchedBytes > FETCHED_BYTES_MAX) {
        // If jobs are ready, they are reserved for absent waiters, and another round would find the same.
        this.isIncomplete ||= this.ready.length === 0
        return false
      }
      if (await this.#advance(demand)) continue
      if (this.#isRefreshed || !(isExact || hints.isStale)) return false
      await this.#refresh()
    }
    return true
  }

  /** Notes that an item is available again. */
  restore(key: Key): void {
    const { head, behind } = this.#hints
    if (key >= head || behind.includes(key)) return
    behind.push(key)
    behind.sort()
  }

  end(isCommitted: boolean): void {
    const hints = this.#hints
    hints.dueMs = Math.min(hints.dueMs, this.#jobs.dueMs)
    if (!isCommitted) {
      if (this.#startHead < hints.head) hints.head = this.#startHead
      hints.refreshAtMs = 0
      return
    }
    // An appended item precedes the head if the numbering has restarted.
    for (const key of this.#jobs.appended) if (key < hints.head) hints.head = key
    for (const key of this.ready) {
      if (key < this.#startHead) this.restore(key)
      else if (key < hints.head) hints.head = key
    }
  }

  /** Considers further items. Returns false if there are none. */
  async #advance(demand: number): Promise<boolean> {
    const { draft, keys, appended } = this.#jobs
    const hints = this.#hints
    if (hints.behind.length > 0) await this.#consider(hints.behind.splice(0, FETCH_ITEMS))
    else if (!this.#isScanned) {
      // Pages grow while they contain taken items.
      const limit = Math.min(PAGE_ITEMS, Math.max(1, demand, this.#seen.size))
      const { items, next } = await draft.scan(hints.head, `${keys.items}:`, limit)
      this.#isScanned = next === undefined
      await this.#consider(items.map(({ key }) => key))
      const last = items.at(-1)?.key
      if (last !== undefined) hints.head = `${last}\0`
    } else if (appended.length > 0) {
      const added = appended.splice(0, PAGE_ITEMS)
      for (const key of added) this.#seen.delete(key)
      await this.#consider(added)
      hints.head = `${added.at(-1)}\0`
    } else return false
    return true
  }

  async #consider(candidates: readonly Key[]): Promise<void> {
    const jobs = this.#jobs
    const items = candidates.filter((key) => !this.#seen.has(key) && !this.ready.includes(key))
    const states = items.map((key) => jobs.companionsOf(key)[0])
    await jobs.draft.fetch(
      items.flatMap((key) => [key, ...jobs.companionsOf(key).slice(1)]),
      states,
    )
    for (const key of items) {
      const [state, taken] = jobs.companionsOf(key)
      const item = jobs.draft.peek(key)
      this.#seen.add(key)
      this.#fetchedBytes += key.length + jobs.draft.sizeOf(key) + jobs.draft.sizeOf(state)
      if (item !== undefined && taken !== undefined && jobs.draft.peek(taken) === undefined) this.ready.push(key)
    }
  }

  async #refresh(): Promise<void> {
    const hints = this.#hints
    const startedMs = this.#clock.nowMs()
    this.#isRefreshed = true
    hints.isStale = false
    await this.#promote()
    const behind = await this.#findUntaken()
    if (behind.length < PAGE_ITEMS) hints.behind = [...new Set([...behind, ...hints.behind])].sort()
    else hints.head = behind[0] ?? hints.head
    // Another writer may have moved due jobs since the scan.
    this.#isScanned = false
    const nowMs = this.#clock.nowMs()
    hints.refreshAtMs =
      nowMs + Math.min(LIMITS.requestTimeoutMsDefault, Math.max(REFRESH_MS, REFRESH_RATIO * (nowMs - startedMs)))
  }

  /** Returns items before the head that have no lock, stopping after about one page of them. */
  async #findUntaken(): Promise<Key[]> {
    const { draft, keys } = this.#jobs
    const untaken: Key[] = []
    for (let start: Key | undefined = keys.items; start !== undefined && untaken.length < PAGE_ITEMS;) {
      const page = await draft.list(start, this.#hints.head, LIMITS.scanPageItemsMax)
      const numbers = page.items.flatMap(({ key }) => (this.#seen.has(key) ? [] : (keys.numberOf(key) ?? [])))
      await draft.fetch(numbers.map((number) => keys.taken + number))
      for (const number of numbers) if (draft.peek(keys.taken + number) === undefined) untaken.push(keys.items + number)
      start = page.next
    }
    return untaken
  }

  /** Moves due jobs to the end of the queue. */
  async #promote(): Promise<void> {
    const jobs = this.#jobs
    const { draft, keys, wallMs } = jobs
    const { items, next } = await draft.scan(keys.scheduled, keys.dueEnd(wallMs), PAGE_ITEMS)
    await draft.fetch(
      [],
      items.flatMap(({ key }) => jobs.companionsOf(key)),
    )
    let left = items.length
    for (const { key } of items) {
      if (draft.fill >= PROMOTION_FILL) break
      await jobs.load(key)
      if (!jobs.canMove(key)) break
      const job = draft.get(key)
      if (job !== undefined) await jobs.requeue(key, job.value)
      left--
    }
    this.isIncomplete = left > 0 || next !== undefined
    this.#hints.dueMs = 0
    if (this.isIncomplete) return
    const [later] = (await draft.list(keys.dueEnd(wallMs), endOf(keys.scheduled), 1)).items
    this.#hints.dueMs = (later && keys.stateOf(later.key).sinceMs) || Number.POSITIVE_INFINITY
  }
}
