/**
 * Evaluates cron expressions with croner. When daylight saving time changes, a schedule with fixed times of day runs once
 * for each: a skipped time runs at the end of the gap, and a repeated one at its first occurrence. A schedule with a
 * wildcard or step in its time runs whenever the clock matches. These are the rules of Vixie cron.
 */
import { Cron, CronDate, CronPattern } from 'croner'

export const TIME_ZONE_DEFAULT = 'UTC'
const SYNTAX = { mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' } as const
const REQUIREMENT = 'cron must be an expression of five or six fields, such as "0 2 * * *"'
/** A zone's offset changes by at most this much, and at most once in this time. */
const DAY_MS = 86_400_000
/** A time that the clocks skip takes up to four steps a year, and any day of the calendar recurs within 40 years. */
const STEPS_MAX = 200

export interface Times {
  readonly cron: string
  readonly timeZone?: string | undefined
}

/** Returns why a new schedule is not acceptable, if it is not. */
export function scheduleProblem(times: Times, wallMs: number): string | undefined {
  // croner reads `?` as `*` in any field, so it would accept the six fields of EventBridge, which end with the year.
  const fields = times.cron.trim().split(/\s+/)
  if ([...fields.slice(0, -3), ...fields.slice(-2, -1)].some((field) => field.includes('?')))
    return 'cron must have "?" only as the day of the month or week; the first of six fields is the second, and there is no year'
  const next = timeAfter(times, wallMs)
  return typeof next === 'string' ? next : undefined
}

/** Returns the next time, or why this runtime finds none. */
export function timeAfter({ cron, timeZone = TIME_ZONE_DEFAULT }: Times, afterMs: number): number | string {
  // croner keeps a formatter for each spelling of a zone.
  const zone = timeZone.toLowerCase()
  if (!isTimeZone(zone)) return 'timeZone must be UTC or an IANA name with an area, such as Europe/Oslo'
  // croner takes text with a colon for the date of a single run. With a plus, it can search 400 years for a day.
  if (/[:+]/.test(cron)) return REQUIREMENT
  try {
    const next = new CronPattern(cron, undefined, SYNTAX).isFixedTime
      ? new Cron(cron, { ...SYNTAX, timezone: zone }).nextRun(new Date(afterMs))?.getTime()
      : nextMatch(cron, zone, afterMs)
    return next ?? 'cron must match a time in the future'
  } catch (error) {
    return `${REQUIREMENT}: ${(error as Error).message.replace(/^CronPattern: /, '')}`
  }
}

/** Searches one period of a constant offset at a time. Given the zone, croner would try each second that the clocks skip. */
function nextMatch(cron: string, zone: string, afterMs: number): number | undefined {
  let startMs = Math.floor(afterMs) + 1
  for (let steps = 0; steps < STEPS_MAX; steps++) {
    const utcOffset = offsetMinutes(zone, startMs)
    const nextMs = new Cron(cron, { ...SYNTAX, utcOffset }).nextRun(new Date(startMs - 1))?.getTime()
    if (nextMs === undefined) return undefined
    const endMs = Math.min(nextMs, startMs + DAY_MS)
    if (offsetMinutes(zone, endMs) !== utcOffset) startMs = transitionBetween(zone, startMs, endMs)
    else if (endMs === nextMs) return nextMs
    // No offset gives a match that is more than a day from both ends.
    else startMs = Math.max(endMs, nextMs - DAY_MS)
  }
  return undefined
}

/** Returns the first time with the offset of `endMs`. `Temporal` knows it, but some builds of Node lack that. */
function transitionBetween(zone: string, startMs: number, endMs: number): number {
  const offset = offsetMinutes(zone, startMs)
  let [beforeMs, afterMs] = [startMs, endMs]
  while (afterMs - beforeMs > 1) {
    const middleMs = Math.floor((beforeMs + afterMs) / 2)
    if (offsetMinutes(zone, middleMs) === offset) beforeMs = middleMs
    else afterMs = middleMs
  }
  return afterMs
}

function offsetMinutes(zone: string, atMs: number): number {
  const { year, month, day, hour, minute, second, ms } = new CronDate(new Date(atMs), zone)
  return (Date.UTC(year, month, day, hour, minute, second, ms) - atMs) / 60_000
}

/** The runtime also accepts offsets, which ignore daylight saving time, and abbreviations: its `BST` is Bangladesh. */
function isTimeZone(zone: string): boolean {
  try {
    return /^(utc$|[a-z]+\/)/.test(zone) && Number.isFinite(offsetMinutes(zone, 0))
  } catch {
    // croner throws for a zone that `Intl` does not know.
    return false
  }
}
