/**
 * Evaluates cron expressions with croner. When daylight saving time changes, a schedule with fixed times of day runs once
 * for each: a skipped time runs at the end of the gap, and a repeated one at its first occurrence. A schedule with a
 * wildcard or step in its time runs whenever the clock matches. These are the rules of Vixie cron.
 */
import { Cron } from 'croner'

export const TIME_ZONE_DEFAULT = 'UTC'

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
  if (!isTimeZone(timeZone)) return 'timeZone must be the name of an IANA time zone, such as Europe/Oslo'
  const requirement = 'cron must be an expression of five or six fields, such as "0 2 * * *"'
  // croner takes text with a colon for the date of a single run.
  if (cron.includes(':')) return requirement
  try {
    // croner keeps a formatter for each spelling of a zone.
    const options = { timezone: timeZone.toLowerCase(), mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' } as const
    return new Cron(cron, options).nextRun(new Date(afterMs))?.getTime() ?? 'cron must match a time in the future'
  } catch (error) {
    return `${requirement}: ${(error as Error).message.replace(/^CronPattern: /, '')}`
  }
}

/** An offset such as `+01:00` is not one, because it would not follow daylight saving time. */
function isTimeZone(timeZone: string): boolean {
  try {
    return /^[a-z]/i.test(new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone)
  } catch {
    // The constructor throws a RangeError for an unknown zone.
    return false
  }
}
