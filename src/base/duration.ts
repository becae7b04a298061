/** Converts durations such as `50ms` and `1h30m`. Callers apply their own limits on syntax and range. */
const UNITS_MS: Readonly<Record<string, number>> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 }
const DURATION = /^(?:[0-9]+(?:\.[0-9]+)?(?:ms|s|m|h|d))+$/

/** Returns milliseconds, which may be fractional. Returns NaN for invalid text, including a number without a unit. */
export function durationToMs(text: string): number {
  if (!DURATION.test(text)) return Number.NaN
  let totalMs = 0
  for (const [, amount, unit = ''] of text.matchAll(/([0-9.]+)([a-z]+)/gy))
    totalMs += Number(amount) * (UNITS_MS[unit] ?? Number.NaN)
  return totalMs
}

/** Uses the largest unit that represents the duration exactly. */
export function formatDurationMs(durationMs: number): string {
  for (const [unit, unitMs] of Object.entries(UNITS_MS)) {
    if (durationMs > 0 && durationMs % unitMs === 0) return `${durationMs / unitMs}${unit}`
  }
  return `${durationMs}ms`
}
