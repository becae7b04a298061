/**
 * Other languages write times with microseconds, of which a reader that gets a `Date` sees only the milliseconds. A write
 * keeps those digits unless its caller changes the time.
 */
import { invalidArgument } from '../../client/index.ts'
import { instantOf } from './field-types.ts'
import { type Index, typeOfField } from './layout.ts'
import { fieldOf, isJsonObject, mapFields } from './record-json.ts'
import { childOf, isSame, jsonOf, NonJson, Output } from './schema-output.ts'

const FINE_TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d\.\d{3}(\d+)/

/** The digits of a stored time that its reading lacks. `seen` is a part of an `Output`. */
function unseenDigits(stored: unknown, seen: unknown): string | undefined {
  if (typeof stored !== 'string' || !(seen instanceof NonJson)) return undefined
  const digits = FINE_TIME.exec(stored)?.[1]
  return digits !== undefined && new Date(stored).toJSON() === seen.json ? digits : undefined
}

/**
 * Whether readers see the stored times of an indexed field, and their text must stay: it has further digits, or with
 * `keepsSpelling`, it is any time with a zone. The schema may sort the elements of an array.
 */
export function keepsTimes(stored: unknown, seen: unknown, keepsSpelling: boolean): boolean {
  const texts = [stored].flat().filter((each) => each !== null)
  const isFine = texts.some((text) => typeof text === 'string' && FINE_TIME.test(text))
  if (!isFine && !(keepsSpelling && texts.every((text) => instantOf(text) !== undefined))) return false
  const times = [seen].flat().filter((each) => each !== null)
  if (!times.every((time) => time instanceof NonJson && time.isTime)) return false
  const msOf = (all: unknown[]): Set<number> => new Set(all.map((each) => new Date(jsonOf(each) as string).getTime()))
  return msOf(texts).symmetricDifference(msOf(times)).size === 0
}

/** Describes a time that no write can respell, although it does not sort among the `Date`s that the schema stores. */
export function missortedTime(record: unknown, output: unknown, index: Index): string | undefined {
  const isMissorted = (text: unknown): boolean =>
    typeof text === 'string' && FINE_TIME.test(text) && !/^.{10}T.*Z$/.test(text)
  const field = index.fields.find((each) => {
    const stored = fieldOf(record, each)
    if (typeOfField(index, each) !== undefined || ![stored].flat().some(isMissorted)) return false
    return keepsTimes(stored, each.split('.').reduce(childOf, new Output(output).tree), false)
  })
  return (
    field &&
    `its ${field} has microseconds, and is not spelt as a Date is; declare the type time, after migrate() has added any missing zone`
  )
}

/** A value that an output has as a time. */
interface Time {
  readonly value: unknown
  readonly seen: NonJson
  /** Its path without array positions. */
  readonly place: string
  /** Its reading and its place. */
  readonly key: string
  readonly parent: unknown
  /** Whether it lies in an object within an array, where no index can reach it. */
  readonly isInElement: boolean
}

/**
 * Restores the stored times in the elements that an update has changed or moved, which no merge recognises. `before` and
 * `after` are the outputs of the two records. A time is restored only if `accepts` its place.
 */
export function withTimeDigits(
  stored: unknown,
  before: unknown,
  next: unknown,
  after: unknown,
  accepts: (place: string) => boolean,
): unknown {
  const olds: Time[] = []
  mapTimes(stored, before, (time) => olds.push(time))
  if (olds.every(({ value, seen }) => unseenDigits(value, seen) === undefined)) return next
  const lost = Map.groupBy(olds, ({ key }) => key)
  // The merge has kept a time that has its stored spelling, or whose object is unchanged.
  const kept = new Set<number>()
  let position = 0
  mapTimes(next, after, ({ value, seen, key, parent }) => {
    const times = lost.get(key) ?? []
    const i = times.findIndex((old) => old.value === value && (value !== seen.json || isSame(old.parent, parent)))
    if (i >= 0) {
      times.splice(i, 1)
      kept.add(position)
    }
    position++
  })
  // An element may have moved to another array.
  const lostAnywhere = Map.groupBy([...lost.values()].flat(), withoutParents)
  position = 0
  return mapTimes(next, after, (time) => {
    const { value, seen, key, isInElement } = time
    const candidates = lost.get(key)?.length || !isInElement ? lost.get(key) : lostAnywhere.get(withoutParents(time))
    const times = kept.has(position++) ? [] : (candidates ?? [])
    if (times.every((old) => unseenDigits(old.value, seen) === undefined)) return value
    if (times.every((old) => old.value === times[0]?.value)) return accepts(time.place) ? times[0]?.value : value
    throw invalidArgument(
      'the update changes or moves elements whose times differ by less than a millisecond, which a Date cannot tell apart',
      'change one element at a time, or read such times as strings',
    )
  })
}

function withoutParents({ key }: Time): string {
  return key.replace(/\0.*\0/s, '\0')
}

/** Copies a record, with a replacement for each time. */
function mapTimes(record: unknown, tree: unknown, replace: (time: Time) => unknown): unknown {
  const map = (value: unknown, seen: unknown, place: string, parent: unknown, isInArray: boolean): unknown => {
    if (Array.isArray(value)) return value.map((element, i) => map(element, childOf(seen, i), place, undefined, true))
    if (isJsonObject(value))
      return mapFields(Object.keys(value), (name) =>
        map(value[name], childOf(seen, name), `${place}\0${name}`, value, isInArray),
      )
    if (!(seen instanceof NonJson && seen.isTime)) return value
    const isInElement = isInArray && parent !== undefined
    return replace({ value, seen, place, key: seen.json + place, parent, isInElement })
  }
  return map(record, tree, '', undefined, false)
}
