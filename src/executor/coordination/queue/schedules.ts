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
 * Invariant: a timer counts only while its definition has its time. A restore can leave others, which are deleted when
 * they are due.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { utf8Decode, utf8Encode } from '../../../base/index.ts'
import {
  decodeLock,
  type Operation,
  padded,
  type QueueLayout,
  type Results,
} from '../../../protocol/coordination/index.ts'
import { TIME_ZONE_DEFAULT, timeAfter } from './cron.ts'
import type { JobTable } from './job-table.ts'
import { below } from './ranges.ts'

/** The time of a schedule that this store could not evaluate. Storing the schedule again revives it. */
const NEVER_MS = 4e15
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
  /** The last released time, which a leader with a slower clock must not choose again. */
  readonly lastAt: number
}

/** Wall times between which somebody worked. */
interface Attendance {
  readonly sinceMs: number
  readonly untilMs: number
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

  get alarmMs(): number | undefined {
    const isNeeded = this.mayHaveWorker && this.dueMs !== Number.POSITIVE_INFINITY
    return isNeeded ? Math.min(this.dueMs, this.readMs + LINGER_MS) : undefined
  }
}

export class Schedules {
  readonly #jobs: JobTable
  readonly #hints: ScheduleHints
  #attendance: Attendance | undefined
  /** The earliest timer that this round has written. */
  #writtenMs = Number.POSITIVE_INFINITY
  /** What a commit adds to the hints. */
  #progress: Partial<Pick<ScheduleHints, 'settledMs' | 'unfinished'>> = {}

  constructor(jobs: JobTable, hints: ScheduleHints) {
    this.#jobs = jobs
    this.#hints = hints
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

  /** Timers that do not fit in this round stay due. */
  async release(isPaused: () => Promise<boolean>): Promise<void> {
    const { draft, keys, wallMs } = this.#jobs
    const hints = this.#hints
    if (!hints.mayHaveWorker || (wallMs < hints.dueMs && Math.abs(wallMs - hints.readMs) < REFRESH_MS)) return
    const { items, next } = await draft.list(...below(keys.upcoming), PAGE_ITEMS)
    const timers = items.flatMap(({ key }) => {
      const [, time, name] = /^(\d{16})\/([^/]+)$/.exec(key.slice(keys.upcoming.length)) ?? []
      return name === undefined ? [] : [{ key, name, dueMs: Number(time) }]
    })
    hints.readMs = wallMs
    hints.dueMs = timers[0]?.dueMs ?? Number.POSITIVE_INFINITY
    this.#progress = { settledMs: wallMs, unfinished: undefined }
    if (timers.length === 0) return
    await this.#noteLock()
    const attendance = this.#attendance
    if (attendance === undefined || (hints.dueMs <= wallMs && (await isPaused()))) {
      hints.mayHaveWorker = false
      return
    }
    const { untilMs } = attendance
    const sinceMs = Math.max(attendance.sinceMs, hints.settledMs)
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
    if (isCommitted) Object.assign(this.#hints, this.#progress)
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
    do {
      await jobs.add(value, { id: undefined, attempts: 0, sinceMs: nextAt, details: { scheduledAt: nextAt } })
      lastAt = nextAt
      nextAt = timeAfter(stored, Math.max(nextAt, sinceMs)) ?? NEVER_MS
    } while (nextAt <= untilMs && draft.fill < RELEASE_FILL)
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
