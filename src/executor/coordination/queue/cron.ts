/**
 * Evaluates cron expressions with croner. When daylight saving time changes, a schedule with fixed times of day runs once
 * for each: a skipped time runs at the end of the gap, and a repeated one at its first occurrence. A schedule with a
 * wildcard or step in its time runs whenever the clock matches. These are the rules of Vixie cron.
 */
import { Cron, CronPattern } from 'croner'

export const TIME_ZONE_DEFAULT = 'UTC'
const SYNTAX = { mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' } as const
/** Two changes of the clocks in each of 50 years. Any day of the calendar recurs within 40. */
const OFFSETS_MAX = 100

interface Times {
  readonly cron: string
  readonly timeZone?: string | undefined
}

/** Returns why the schedule is not acceptable, if it is not. */
export function scheduleProblem(times: Times, wallMs: number): string | undefined {
  const next = evaluate(times, wallMs)
  return typeof next === 'string' ? next : undefined
}

/** Returns undefined if there is no such time, or if this runtime does not know the time zone. */
export function timeAfter(times: Times, afterMs: number): number | undefined {
  const next = evaluate(times, afterMs)
  return typeof next === 'number' ? next : undefined
}

function evaluate({ cron, timeZone = TIME_ZONE_DEFAULT }: Times, afterMs: number): number | string {
  if (!isTimeZone(timeZone)) return 'timeZone must be UTC or an IANA name with an area, such as Europe/Oslo'
  const requirement = 'cron must be an expression of five or six fields, such as "0 2 * * *"'
  // croner takes text with a colon for the date of a single run. With a plus, it can search 400 years for a day.
  if (/[:+]/.test(cron)) return requirement
  try {
    // croner keeps a formatter for each spelling of a zone.
    const next = new CronPattern(cron, undefined, SYNTAX).isFixedTime
      ? new Cron(cron, { ...SYNTAX, timezone: timeZone.toLowerCase() }).nextRun(new Date(afterMs))?.getTime()
      : nextMatch(cron, timeZone, afterMs)
    return next ?? 'cron must match a time in the future'
  } catch (error) {
    return `${requirement}: ${(error as Error).message.replace(/^CronPattern: /, '')}`
  }
}

/** Searches one period of a constant offset at a time. Given the zone, croner would try each second that the clocks skip. */
function nextMatch(cron: string, timeZone: string, afterMs: number): number | undefined {
  let start = Temporal.Instant.fromEpochMilliseconds(Math.floor(afterMs) + 1).toZonedDateTimeISO(timeZone)
  for (let offsets = 0; offsets < OFFSETS_MAX; offsets++) {
    const times = new Cron(cron, { ...SYNTAX, utcOffset: start.offsetNanoseconds / 60e9 })
    const next = times.nextRun(new Date(start.epochMilliseconds - 1))?.getTime()
    const end = start.getTimeZoneTransition('next')
    if (next === undefined || end === null || next < end.epochMilliseconds) return next
    start = end
  }
  return undefined
}

/** The runtime also accepts offsets, which ignore daylight saving time, and abbreviations: its `BST` is Bangladesh. */
function isTimeZone(timeZone: string): boolean {
  try {
    Temporal.Instant.fromEpochMilliseconds(0).toZonedDateTimeISO(timeZone)
    return /^(UTC$|[a-z]+\/)/i.test(timeZone)
  } catch {
    // It throws a RangeError for an unknown zone.
    return false
  }
}
