/**
 * Other languages write times with microseconds, of which a reader that gets a `Date` sees only the milliseconds. A write
 * keeps those digits unless its caller changes the time. In an indexed field, they follow the JSON of the `Date`, so that
 * all times of one millisecond have the same prefix.
 */
import { invalidArgument } from '../../client/index.ts'
import { isJsonObject, mapFields } from './record-json.ts'
import { childOf, jsonOf, NonJson } from './schema-output.ts'

const FINE_TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d\.\d{3}(\d+)/

/** The digits of a stored time that its reading lacks. `seen` is a part of an `Output`. */
function unseenDigits(stored: unknown, seen: unknown): string | undefined {
  if (typeof stored !== 'string' || !(seen instanceof NonJson)) return undefined
  const digits = FINE_TIME.exec(stored)?.[1]
  return digits !== undefined && new Date(stored).toJSON() === seen.json ? digits : undefined
}

/** Whether a stored field, or one of its elements, is such a time. */
export function hasUnseenDigits(stored: unknown, read: () => unknown): boolean {
  const isFine = (time: unknown, i: number): boolean =>
    typeof time === 'string' && FINE_TIME.test(time) && unseenDigits(time, [read()].flat()[i]) !== undefined
  return [stored].flat().some(isFine)
}

/** The JSON of an indexed field as readers see it, with the digits of the stored times. */
export function indexedJson(stored: unknown, seen: unknown): unknown {
  if (Array.isArray(stored) && Array.isArray(seen)) return seen.map((element, i) => indexedJson(stored[i], element))
  const digits = unseenDigits(stored, seen)
  return digits === undefined ? jsonOf(seen) : String(jsonOf(seen)).replace('Z', `${digits}Z`)
}

/**
 * Restores the stored times in the elements that an update has changed or moved, which no merge recognises. They are
 * identified by the name of their field and their reading. `before` and `after` are the outputs of the two records.
 */
export function withTimeDigits(stored: unknown, before: unknown, next: unknown, after: unknown): unknown {
  const lost = new Map<string, unknown[]>()
  let hasDigits = false
  mapTimes(stored, before, '', (time, seen, key) => {
    hasDigits ||= unseenDigits(time, seen) !== undefined
    const times = lost.get(key) ?? []
    lost.set(key, times)
    times.push(time)
  })
  if (!hasDigits) return next
  mapTimes(next, after, '', (time, seen, key) => {
    const times = time === seen.json ? undefined : lost.get(key)
    if (times?.includes(time)) times.splice(times.indexOf(time), 1)
  })
  return mapTimes(next, after, '', (time, seen, key) => {
    const times = (time === seen.json && lost.get(key)) || []
    if (times.every((each) => unseenDigits(each, seen) === undefined)) return time
    if (new Set(times).size === 1) return times[0]
    throw invalidArgument(
      'the update changes or moves elements whose times differ by less than a millisecond, which a Date cannot tell apart',
      'change one element at a time, or read such times as strings',
    )
  })
}

/** Copies a record, with a replacement for each value that its output has as a time. */
function mapTimes(
  value: unknown,
  seen: unknown,
  field: string,
  replace: (time: unknown, seen: NonJson, key: string) => unknown,
): unknown {
  if (Array.isArray(value)) return value.map((element, i) => mapTimes(element, childOf(seen, i), field, replace))
  if (isJsonObject(value))
    return mapFields(Object.keys(value), (name) => mapTimes(value[name], childOf(seen, name), name, replace))
  return seen instanceof NonJson && seen.isTime ? replace(value, seen, `${seen.json} ${field}`) : value
}
