/** Converts between the values of settings and the text that the console displays and accepts. */
import type { Setting } from '../api/shapes.ts'

/** Largest first. */
const UNITS = {
  bytes: { GiB: 1024 ** 3, MiB: 1024 ** 2, KiB: 1024, B: 1 },
  ms: { h: 3_600_000, m: 60_000, s: 1000, ms: 1 },
}

/** Formats sizes and durations in the largest exact unit, as in a configuration file. */
export function settingText(value: unknown, unit: Setting['unit']): string {
  if (typeof value === 'string') return value
  if (typeof value !== 'number' || unit === undefined) return JSON.stringify(value) ?? ''
  const units = Object.entries(UNITS[unit])
  const [word, factor] = units.find(([, each]) => value > 0 && value % each === 0) ?? units.at(-1) ?? ['', 1]
  return `${value / factor}${word}`
}

/** Returns the value to send for the text. As with `flotilla config set`, `null` removes the override. */
export function settingValue(text: string, setting: Pick<Setting, 'text'>): unknown {
  if (setting.text === true && text !== 'null') return text
  try {
    return JSON.parse(text)
  } catch {
    // Text such as 64MiB.
    return text
  }
}
