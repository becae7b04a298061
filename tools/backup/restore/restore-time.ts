/** The argument of `restore --at`. */
import { durationToMs } from '../../../src/base/index.ts'
import { UsageError } from '../../cli/index.ts'

const TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/

export function isAge(text: string): boolean {
  return /^\d{1,7}[smhd]$/.test(text)
}

/** Returns Unix milliseconds. A time must have a zone, because a wrong guess would restore the wrong hour. */
export function restoreTimeOf(text: string, nowMs: number): number {
  if (isAge(text)) return nowMs - durationToMs(text)
  const [, day] = TIME.exec(text) ?? []
  const timeMs = Date.parse(text.replace(' ', 'T'))
  // Date.parse turns 30 February into a day of March.
  if (day !== undefined && Number.isFinite(timeMs) && new Date(day).toISOString().startsWith(day)) return timeMs
  const expected = 'a time with a zone, such as 2026-01-31T12:00:00Z, or an age, such as 15m'
  throw new UsageError(`--at must be ${expected}, but is ${JSON.stringify(text)}`)
}
