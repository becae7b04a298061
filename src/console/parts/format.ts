/** Consistent, compact formatting of numbers and times. */

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const

export function bytes(count: number): string {
  let value = count
  let unit = 0
  while (value >= 1024 && unit < BYTE_UNITS.length - 1) {
    value /= 1024
    unit++
  }
  return `${digits(value)} ${BYTE_UNITS[unit]}`
}

/** Formats about three significant digits, with `k`, `M` or `G` from 10,000. */
export function count(value: number): string {
  if (value >= 1e9) return `${digits(value / 1e9)} G`
  if (value >= 1e6) return `${digits(value / 1e6)} M`
  return value >= 1e4 ? `${digits(value / 1e3)} k` : digits(value)
}

export function rate(perSecond: number): string {
  return `${count(perSecond)}/s`
}

function digits(value: number): string {
  if (value === 0) return '0'
  if (value >= 100 || Number.isInteger(value)) return String(Math.round(value))
  return value >= 10 ? value.toFixed(1) : value.toFixed(2).replace(/0$/, '')
}

export function seconds(value: number): string {
  if (value < 0.000_95) return `${digits(value * 1e6)} µs`
  if (value < 0.95) return `${digits(value * 1e3)} ms`
  if (value < 100) return `${digits(value)} s`
  return span(value)
}

/** Uses at most two units, as in `3 d 4 h`. */
export function span(totalSeconds: number): string {
  const whole = Math.max(0, Math.round(totalSeconds))
  const parts: [number, string][] = [
    [Math.floor(whole / 86_400), 'd'],
    [Math.floor(whole / 3_600) % 24, 'h'],
    [Math.floor(whole / 60) % 60, 'min'],
    [whole % 60, 's'],
  ]
  const first = parts.findIndex(([value]) => value > 0)
  if (first < 0) return '0 s'
  return parts
    .slice(first, first + 2)
    .filter(([value]) => value > 0)
    .map(([value, unit]) => `${value} ${unit}`)
    .join(' ')
}

export function ago(timestamp: string, nowMs: number): string {
  const passedMs = nowMs - Date.parse(timestamp)
  if (passedMs < 2_000) return 'now'
  // One unit is enough, because the tooltip has the exact time.
  return `${span(passedMs / 1000).replace(/^(\d+ \w+) .*$/, '$1')} ago`
}

/** Formats a time as in `03:04:05.006 UTC`, and adds the date unless it is today in UTC. */
export function clockTime(at: string | number, nowMs: number): string {
  const date = new Date(at)
  if (Number.isNaN(date.getTime())) return String(at)
  const [day = '', time] = date.toISOString().split(/[TZ]/)
  return new Date(nowMs).toISOString().startsWith(day) ? `${time} UTC` : `${day} ${time} UTC`
}

/** Like `clockTime`, without the milliseconds. */
export function clockSecond(at: string | number, nowMs: number): string {
  return clockTime(at, nowMs).replace(/\.\d+/, '')
}

export function plural(value: number, one: string, many = `${one}s`): string {
  return `${value} ${value === 1 ? one : many}`
}
