/**
 * The schedules of a queue, within one round. A schedule is a definition in `schedules/`, and a *timer* in `upcoming/`,
 * whose key has the next time and whose value is that of the jobs.
 *
 * A round that serves a worker releases the jobs of the due timers, and moves those timers. It validates both keys, so
 * each time is released once, whichever leaders and callers try. Times that passed while no worker was waiting or busy,
 * or while the queue was paused, give one job together.
 *
 * Invariant: a timer counts only while its definition has its time. A restore can leave others, which are deleted when
 * they are due.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { utf8Decode, utf8Encode } from '../../../base/index.ts'
import { type Operation, padded, type QueueLayout, type Results } from '../../../protocol/coordination/index.ts'
import { TIME_ZONE_DEFAULT, timeAfter } from './cron.ts'
import type { JobTable } from './job-table.ts'
import { endOf } from './ranges.ts'

/** The time of a schedule that this store could not evaluate. Storing the schedule again revives it. */
const NEVER_MS = 4e15
const PAGE_ITEMS = 100
/** Leaves room for one job and its timer, each with the largest value. */
const RELEASE_FILL = 0.7
/** How soon the timers of other writers are found. */
const REFRESH_MS = 500

interface Definition {
  readonly cron: string
  readonly timeZone: string
  readonly nextAt: number
  /** The last released time, which a leader with a slower clock must not choose again. */
  readonly lastAt: number
}

/** Wall times, kept between rounds. Wrong hints can only delay a job. */
export interface ScheduleHints {
  dueMs: number
  readMs: number
}

export class Schedules {
  /** A worker has been present since this time, so each later time gives a job of its own. */
  attendedSinceMs: number
  readonly #jobs: JobTable
  readonly #hints: ScheduleHints
  /** The earliest timer that this round has written. */
  #writtenMs = Number.POSITIVE_INFINITY
  #hasReleased = false

  constructor(jobs: JobTable, hints: ScheduleHints) {
    this.#jobs = jobs
    this.#hints = hints
    this.attendedSinceMs = jobs.wallMs
  }

  /** Whether `release` may find a due timer. */
  get mayBeDue(): boolean {
    const { wallMs } = this.#jobs
    return !this.#hasReleased && (wallMs >= this.#hints.dueMs || Math.abs(wallMs - this.#hints.readMs) >= REFRESH_MS)
  }

  /** Keeps the next time if the expression is the same or the time has come, so that a restart cannot skip it. */
  async put({
    schedule,
    cron,
    timeZone = TIME_ZONE_DEFAULT,
    value,
  }: Operation<'queues/schedule'>): Promise<Results['queues/schedule']> {
    const { draft, keys, wallMs } = this.#jobs
    const name = encodeURIComponent(schedule)
    const bytes = Buffer.from(value, 'base64')
    const stored = await this.#definition(name)
    const isSame = stored?.cron === cron && stored.timeZone === timeZone && stored.nextAt !== NEVER_MS
    const lastAt = stored?.lastAt ?? 0
    const nextAt =
      stored !== undefined && (isSame || stored.nextAt <= wallMs)
        ? stored.nextAt
        : (timeAfter({ cron, timeZone }, Math.max(wallMs, lastAt)) ?? NEVER_MS)
    const timer = timerKey(keys, name, nextAt)
    await draft.fetch([timer])
    const current = draft.get(timer)?.value
    if (!isSame || current === undefined || !bytes.equals(current)) {
      await this.#jobs.create()
      if (stored !== undefined) draft.delete(timerKey(keys, name, stored.nextAt))
      this.#store(name, { cron, timeZone, nextAt, lastAt }, bytes)
    }
    return { nextAt: publicTime(nextAt) }
  }

  async delete(schedule: string): Promise<boolean> {
    const { draft, keys } = this.#jobs
    const name = encodeURIComponent(schedule)
    const stored = await this.#definition(name)
    if (stored === undefined) return false
    draft.delete(keys.schedules + name)
    draft.delete(timerKey(keys, name, stored.nextAt))
    return true
  }

  /** The queue must not be paused. Timers that do not fit in this round stay due. */
  async release(): Promise<void> {
    const { draft, keys, wallMs } = this.#jobs
    const hints = this.#hints
    this.#hasReleased = true
    const { items, next } = await draft.list(keys.upcoming, endOf(keys.upcoming), PAGE_ITEMS)
    hints.readMs = wallMs
    hints.dueMs = 0
    for (const { key } of items) {
      const [, time, name] = /^(\d{16})\/([^/]+)$/.exec(key.slice(keys.upcoming.length)) ?? []
      if (name === undefined) continue
      if (Number(time) > wallMs || draft.fill >= RELEASE_FILL) {
        hints.dueMs = Number(time)
        return
      }
      await this.#fire(key, name, Number(time))
    }
    if (next === undefined) hints.dueMs = Number.POSITIVE_INFINITY
  }

  end(isCommitted: boolean): void {
    this.#hints.dueMs = isCommitted ? Math.min(this.#hints.dueMs, this.#writtenMs) : 0
  }

  async #fire(timer: Key, name: string, dueMs: number): Promise<void> {
    const jobs = this.#jobs
    const { draft, keys, wallMs } = jobs
    await draft.fetch([timer, keys.schedules + name])
    const value = draft.get(timer)?.value
    const stored = await this.#definition(name)
    if (value === undefined) return
    draft.delete(timer)
    if (stored?.nextAt !== dueMs) return
    let { nextAt, lastAt } = stored
    do {
      await jobs.add(value, { id: undefined, attempts: 0, sinceMs: nextAt, details: { scheduledAt: nextAt } })
      lastAt = nextAt
      nextAt = timeAfter(stored, Math.max(nextAt, this.attendedSinceMs)) ?? NEVER_MS
    } while (nextAt <= wallMs && draft.fill < RELEASE_FILL)
    this.#store(name, { ...stored, nextAt, lastAt }, value)
  }

  async #definition(name: string): Promise<Definition | undefined> {
    const { draft, keys } = this.#jobs
    await draft.fetch([keys.schedules + name])
    const stored = draft.get(keys.schedules + name)
    return stored && decodeDefinition(stored.value)
  }

  #store(name: string, definition: Definition, value: Uint8Array): void {
    const { draft, keys } = this.#jobs
    draft.put(keys.schedules + name, utf8Encode(JSON.stringify(definition)))
    draft.put(timerKey(keys, name, definition.nextAt), value)
    this.#writtenMs = Math.min(this.#writtenMs, definition.nextAt)
  }
}

/** `name` is percent-encoded. */
export function timerKey(keys: QueueLayout, name: string, nextAt: number): Key {
  return `${keys.upcoming}${padded(nextAt)}/${name}`
}

export function publicTime(nextAt: number): number | null {
  return nextAt === NEVER_MS ? null : nextAt
}

/** Returns undefined if the queue did not write the value. */
export function decodeDefinition(value: Uint8Array): Definition | undefined {
  try {
    const { cron, timeZone, nextAt, lastAt } = JSON.parse(utf8Decode(value) ?? '')
    const areTimes = [nextAt, lastAt].every((time) => Number.isInteger(time) && time >= 0 && time <= NEVER_MS)
    return typeof cron === 'string' && typeof timeZone === 'string' && areTimes
      ? { cron, timeZone, nextAt, lastAt }
      : undefined
  } catch {
    // The value is not a JSON object.
    return undefined
  }
}
