/** Formats numeric fields of events and decisions, inferring the unit from suffixes such as `Ms` and `Bytes`. */
import { bytes, rate, seconds } from './format.ts'

const UNITS: readonly (readonly [end: RegExp, words: string, show: (value: number) => string])[] = [
  [/(?:^b|B)ytes$/, ' size', bytes],
  [/(?:^m|M)s$/, '', (value) => seconds(value / 1000)],
  [/(?:^s|S)econds$/, '', seconds],
  [/PerSecond$/, '', rate],
]

/** Formats `durationMs` and 12.25 as `duration 12.3 ms`. Non-numeric values are unchanged. */
export function quantity(name: string, value: unknown): string {
  if (typeof value !== 'number') return `${spaced(name)} ${String(value)}`
  const unit = UNITS.find(([end]) => end.test(name))
  if (unit === undefined) return `${spaced(name)} ${Number.isInteger(value) ? value : value.toFixed(2)}`
  const [end, text, show] = unit
  return `${spaced(name.replace(end, ''))}${text} ${show(value)}`.trim()
}

/** Converts `mapVersion` to "map version". */
function spaced(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
}
