/**
 * The schedules of a queue, within one round. A schedule is a definition in `schedules/`, and a *timer* in `upcoming/`,
 * whose key has the next time and whose value is that of the jobs.
 *
 * While somebody works, a round releases the jobs of the due timers, and moves those timers. It validates both keys, so
 * each time is released once, whichever leaders and callers try. Somebody works while a take is waiting or a job is taken.
 * A busy worker does not call the leader, so the leader starts these rounds itself until it finds no lock. Times that
 * passed while nobody worked, or while the queue was paused, give one job together.
 *
 * A new leader learns since when somebody has worked from a take's wait, or from the time in a lock.
 *
 * A leader also *reviews* the definitions, a page at a time: when it starts to serve the queue, once a minute, and after a
 * step of its clock. It moves a timer that is further ahead than any clock within an hour of its own would have set it.
 * That repairs the work of a wrong clock, and resumes a *suspended* schedule, whose next time a leader could not evaluate.
 * If the reviewer's own clock was the wrong one, the timer lands before `lastAt`, and skips to there after the correction.
 *
 * Invariant: a timer counts only while its definition has its time. A restore can leave others, which are deleted when
 * they are due.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { type Logger, utf8Decode, utf8Encode } from '../../../base/index.ts'
import {
  decodeLock,
  idIn,
  type Operation,
  padded,
  type QueueLayout,
  type Results,
} from '../../../protocol/coordination/index.ts'
import { TIME_ZONE_DEFAULT, type Times, timeAfter } from './cron.ts'
import type { JobTable } from './job-table.ts'
import { below } from './ranges.ts'

/** The next time of a suspended schedule. */
const SUSPENDED_MS = 4e15
/** A clock that is set back by up to this much repeats no time. Beyond it, the earlier clock is taken to be wrong. */
const CLOCK_STEP_MS_MAX = 3_600_000
/** The times of a longer period give one job, because a job that was taken before a step of the clock seems to span them. */
const CATCH_UP_MS_MAX = 86_400_000
const REVIEW_MS = 60_000
const PAGE_ITEMS = 100
/** Leaves room for one job and its timer, each with the largest value. */
const RELEASE_FILL = 0.7
/** How soon the timers of other writers are found. */
const REFRESH_MS = 500
/** How soon a leader without callers notices that the last worker has left, and can forget the queue. */
const LINGER_MS = 5_000

interface Definition {
  readonly cron: string
  readonly timeZone: string
  readonly nextAt: number
  /** The times up to this one have been released or merged, or precede the definition. 0.8.0 stores 0 before the first. */
  readonly lastAt: number
}

/** Wall times between which somebody worked. */
interface Attendance {
  readonly sinceMs: number
  readonly untilMs: number
}

interface Review {
  readonly startedMs: number
  readonly next: Key | undefined
}

/** Kept between rounds. Wrong hints can delay jobs or merge them, but cannot repeat a time. */
export class ScheduleHints {
  dueMs = 0
  readMs = 0
  mayHaveWorker = false
  /** The times up to this one have been released, or were paused. A timer that a restore brings back skips them. */
  settledMs = 0
  /** Set while its times do not fit in one round. */
  unfinished: Attendance | undefined
  /** When the last review began, and where it continues if it is incomplete. */
  review: Review | undefined

  alarmMs(wallMs: number): number | undefined {
    if (!this.mayHaveWorker || this.dueMs === Number.POSITIVE_INFINITY) return undefined
    if (wallMs < this.readMs) return wallMs
    return Math.min(this.dueMs, this.readMs + (this.review?.next === undefined ? LINGER_MS : REFRESH_MS))
  }
}

export class Schedules {
  readonly #jobs: JobTable
  readonly #hints: ScheduleHints
  readonly #logger: Logger
  #attendance: Attendance | undefined
  #review: Review | undefined
  /** The earliest timer that this round has written. */
  #writtenMs = Number.POSITIVE_INFINITY
  /** What a commit adds to the hints. */
  #progress: Partial<Pick<ScheduleHints, 'settledMs' | 'unfinished'>> = {}

  constructor(jobs: JobTable, hints: ScheduleHints, logger: Logger) {
    this.#jobs = jobs
    this.#hints = hints
    this.#logger = logger
    this.#review = hints.review
    if (jobs.wallMs < hints.readMs) {
      // The clock has been set back.
      hints.dueMs = 0
      hints.settledMs = Math.min(hints.settledMs, jobs.wallMs)
      hints.unfinished = undefined
    }
    this.#attendance = hints.unfinished
  }

  /** Notes that a worker is present, and has been since this time. */
  noteWorker(sinceMs: number): void {
    const { wallMs } = this.#jobs
    this.#hints.mayHaveWorker = true
    this.#attendance = { sinceMs: Math.min(sinceMs, this.#attendance?.sinceMs ?? wallMs), untilMs: wallMs }
  }

  /** Makes the times of the pause give one job in this round, however long the workers have waited. */
  noteResume(): void {
    const { wallMs } = this.#jobs
    this.noteWorker(wallMs)
    this.#hints.settledMs = wallMs
    this.#hints.dueMs = 0
  }

  /** Keeps the next time if the expression is the same or the time has come, so that a restart cannot skip it. */
  async put({
    schedule,
    cron,
    timeZone = TIME_ZONE_DEFAULT,
    value,
  }: Operation<'queues/schedule'>): Promise<Results['queues/schedule']> {
    const { draft, keys, wallMs } = this.#jobs
    this.#hints.mayHaveWorker = true
    const name = encodeURIComponent(schedule)
    const bytes = Buffer.from(value, 'base64')
    const stored = await this.#definition(name)
    const isSame = stored?.cron === cron && stored.timeZone === timeZone
    const keepsTime = stored !== undefined && (isSame || stored.nextAt <= wallMs)
    const lastAt = keepsTime ? stored.lastAt : Math.max(stored?.lastAt ?? 0, wallMs)
    const nextAt = keepsTime
      ? this.#reviewedTime(name, { ...stored, cron, timeZone })
      : this.#firstTime(name, { cron, timeZone }, lastAt, wallMs)
    const timer = timerKey(keys, name, nextAt)
    await draft.fetch([timer])
    const current = draft.get(timer)?.value
    if (!isSame || nextAt !== stored.nextAt || current === undefined || !bytes.equals(current)) {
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

  /** Timers that do not fit in this round stay due. */
  async release(isPaused: () => Promise<boolean>): Promise<void> {
    const { draft, keys, wallMs } = this.#jobs
    const hints = this.#hints
    if (!hints.mayHaveWorker || (wallMs < hints.dueMs && wallMs - hints.readMs < REFRESH_MS)) return
    const { items, next } = await draft.list(...below(keys.upcoming), PAGE_ITEMS)
    const timers = items.flatMap(({ key }) => {
      const [, time, name] = /^(\d{16})\/([^/]+)$/.exec(key.slice(keys.upcoming.length)) ?? []
      return name === undefined ? [] : [{ key, name, dueMs: Number(time) }]
    })
    hints.readMs = wallMs
    hints.dueMs = timers[0]?.dueMs ?? Number.POSITIVE_INFINITY
    this.#progress = { settledMs: wallMs, unfinished: undefined }
    if (timers.length === 0) return
    await this.#reviewPage()
    await this.#noteLock()
    const attendance = this.#attendance
    if (attendance === undefined || (hints.dueMs <= wallMs && (await isPaused()))) {
      hints.mayHaveWorker = this.#review?.next !== undefined
      return
    }
    const { untilMs } = attendance
    const unsettledMs = Math.max(attendance.sinceMs, hints.settledMs)
    const sinceMs = untilMs - unsettledMs > CATCH_UP_MS_MAX ? untilMs : unsettledMs
    let leftMs = next === undefined ? Number.POSITIVE_INFINITY : 0
    for (const { key, name, dueMs } of timers) {
      if (dueMs > untilMs || draft.fill >= RELEASE_FILL) {
        leftMs = dueMs
        break
      }
      await this.#fire(key, name, dueMs, { sinceMs, untilMs })
    }
    hints.dueMs = leftMs
    const isFinished = Math.min(leftMs, this.#writtenMs) > untilMs
    this.#progress = isFinished ? { settledMs: untilMs, unfinished: undefined } : { unfinished: attendance }
  }

  end(isCommitted: boolean): void {
    this.#hints.dueMs = isCommitted ? Math.min(this.#hints.dueMs, this.#writtenMs) : 0
    if (isCommitted) Object.assign(this.#hints, this.#progress, { review: this.#review })
  }

  async #reviewPage(): Promise<void> {
    const { draft, keys, wallMs } = this.#jobs
    const [first, end] = below(keys.schedules)
    let review = this.#review
    if (review === undefined || (review.next === undefined && Math.abs(wallMs - review.startedMs) >= REVIEW_MS))
      review = { startedMs: wallMs, next: first }
    if (review.next === undefined) return
    const page = await draft.scan(review.next, end, PAGE_ITEMS)
    this.#review = { ...review, next: page.next }
    for (const { key } of page.items) {
      if (draft.fill >= RELEASE_FILL) {
        this.#review = { ...review, next: key }
        return
      }
      await this.#repair(key.slice(first.length))
    }
  }

  /** Validates the definition only if it changes, so that a review does not conflict with other writers. */
  async #repair(name: string): Promise<void> {
    const { draft, keys, wallMs } = this.#jobs
    const found = draft.peek(keys.schedules + name)
    const stored = found && decodeDefinition(found.value)
    if (stored === undefined || idIn(name) === undefined) return
    const nextAt = this.#reviewedTime(name, stored)
    const lastAt = stored.lastAt || Math.min(wallMs, nextAt)
    if (nextAt === stored.nextAt && lastAt === stored.lastAt) return
    const timer = timerKey(keys, name, stored.nextAt)
    await draft.fetch([timer])
    const value = draft.get(timer)?.value
    if (value === undefined) return
    draft.get(keys.schedules + name)
    draft.delete(timer)
    this.#store(name, { ...stored, nextAt, lastAt }, value)
  }

  /** The times that a suspended schedule has missed give one job, like any others that passed without a worker. */
  #reviewedTime(name: string, stored: Definition): number {
    const { wallMs } = this.#jobs
    const { nextAt, lastAt } = stored
    if (nextAt === SUSPENDED_MS) return this.#firstTime(name, stored, lastAt, Math.min(lastAt || wallMs, wallMs))
    return this.#isTooFarAhead(stored, nextAt) ? this.#firstTime(name, stored, lastAt, wallMs) : nextAt
  }

  /** Returns the first time after both `afterMs` and `lastAt`, unless a wrong clock set that. */
  #firstTime(name: string, times: Times, lastAt: number, afterMs: number): number {
    return this.#timeAfter(name, times, this.#isTooFarAhead(times, lastAt) ? afterMs : Math.max(afterMs, lastAt))
  }

  #isTooFarAhead(times: Times, timeMs: number): boolean {
    const boundMs = this.#jobs.wallMs + CLOCK_STEP_MS_MAX
    if (timeMs <= boundMs) return false
    const latest = timeAfter(times, boundMs)
    return typeof latest === 'number' && timeMs > latest
  }

  #timeAfter(name: string, times: Times, afterMs: number): number {
    const next = timeAfter(times, afterMs)
    if (typeof next === 'number') return next
    const { cron, timeZone } = times
    const fields = { queue: this.#jobs.keys.base.slice(0, -1), schedule: name, cron, timeZone }
    this.#logger.log('error', `a schedule is suspended, because this store cannot evaluate it: ${next}`, fields)
    return SUSPENDED_MS
  }

  /** A lock may have been restored, or have outlasted an outage. Unless its holder calls, it vouches for one TTL. */
  async #noteLock(): Promise<void> {
    const { draft, keys, wallMs } = this.#jobs
    const [first] = (await draft.scan(...below(keys.taken), 1)).items
    const lock = first && decodeLock(first.value)
    if (lock?.ttl !== undefined) this.noteWorker(Math.max(lock.since ?? wallMs, wallMs - 1000 * lock.ttl))
  }

  async #fire(timer: Key, name: string, dueMs: number, { sinceMs, untilMs }: Attendance): Promise<void> {
    const jobs = this.#jobs
    const { draft, keys } = jobs
    await draft.fetch([timer, keys.schedules + name])
    const value = draft.get(timer)?.value
    const stored = await this.#definition(name)
    if (value === undefined) return
    draft.delete(timer)
    if (stored?.nextAt !== dueMs) return
    let { nextAt, lastAt } = stored
    if (nextAt < lastAt && lastAt <= untilMs) {
      this.#store(name, { ...stored, nextAt: this.#timeAfter(name, stored, lastAt) }, value)
      return
    }
    do {
      await jobs.add(value, { id: undefined, attempts: 0, sinceMs: nextAt, details: { scheduledAt: nextAt } })
      lastAt = nextAt
      nextAt = this.#timeAfter(name, stored, lastAt)
      if (nextAt <= sinceMs) [lastAt, nextAt] = [sinceMs, this.#timeAfter(name, stored, sinceMs)]
    } while (nextAt <= untilMs && draft.fill < RELEASE_FILL)
    // This clock may be behind. Its correction would release each time again, unless the step is long enough to merge them.
    if (stored.lastAt - lastAt <= CATCH_UP_MS_MAX) lastAt = Math.max(lastAt, stored.lastAt)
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
  return nextAt === SUSPENDED_MS ? null : nextAt
}

/** Returns undefined if the queue did not write the value. */
export function decodeDefinition(value: Uint8Array): Definition | undefined {
  try {
    const { cron, timeZone, nextAt, lastAt } = JSON.parse(utf8Decode(value) ?? '')
    const areTimes = [nextAt, lastAt].every((time) => Number.isInteger(time) && time >= 0 && time <= SUSPENDED_MS)
    return typeof cron === 'string' && typeof timeZone === 'string' && areTimes
      ? { cron, timeZone, nextAt, lastAt }
      : undefined
  } catch {
    // The value is not a JSON object.
    return undefined
  }
}
