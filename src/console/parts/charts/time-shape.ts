/** Computes tick and bar positions on a time axis. */

export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

export interface Tick {
  readonly atMs: number
  /** The position as a percentage of the width. */
  readonly percent: number
  readonly label: string
}

/** The number of labels that fit on a phone. */
const TICKS_MAX = 5
const SECOND = 1_000
const MINUTE = 60 * SECOND
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
const STEPS_MS: readonly number[] = [
  ...[1, 2, 5, 10, 20, 30].map((each) => each * SECOND),
  ...[1, 2, 5, 10, 20, 30].map((each) => each * MINUTE),
  ...[1, 2, 3, 6, 12].map((each) => each * HOUR),
  ...[1, 2, 4, 7, 14, 30, 60, 120, 365].map((each) => each * DAY),
]

/** Returns up to five ticks at round UTC times, or none for an empty span. */
export function ticksOf({ fromMs, toMs }: Span): Tick[] {
  const lengthMs = toMs - fromMs
  const stepMs = STEPS_MS.find((each) => lengthMs / each <= TICKS_MAX - 1) ?? lengthMs
  if (!(lengthMs > 0)) return []
  const ticks: Tick[] = []
  for (let atMs = Math.ceil(fromMs / stepMs) * stepMs; atMs <= toMs; atMs += stepMs) {
    ticks.push({ atMs, percent: (100 * (atMs - fromMs)) / lengthMs, label: labelOf(atMs, stepMs) })
  }
  return ticks
}

function labelOf(atMs: number, stepMs: number): string {
  const [, day, month, , time = ''] = new Date(atMs).toUTCString().split(' ')
  if (stepMs < MINUTE) return time
  // Label midnight with the date, to distinguish equal times on different days.
  return atMs % DAY === 0 ? `${Number(day)} ${month}` : time.slice(0, 5)
}

/** Returns a span's offset and width as percentages of `whole`, clipped to it. */
export function extentOf(part: Span, whole: Span): { readonly left: number; readonly width: number } {
  const lengthMs = Math.max(1, whole.toMs - whole.fromMs)
  const percent = (atMs: number): number => Math.max(0, Math.min(100, (100 * (atMs - whole.fromMs)) / lengthMs))
  const left = percent(part.fromMs)
  return { left, width: Math.max(0, percent(part.toMs) - left) }
}
