/**
 * Three-way merges, with which a write changes only what its caller changed. `stored` is the record, `base` is what the
 * caller saw of it, and `next` is what the caller made of that. A merge restores what the caller could not see: the fields
 * that a schema drops, and the digits that a double loses.
 *
 * The elements of an array have no identity, so only unchanged ones are recognised: in their place, or shifted by mere
 * insertions or mere removals. Any other move could be an edit. Where that is not enough, the write is rejected.
 */
import { invalidArgument } from '../../client/index.ts'
import { hasLiterals, isJsonObject, mapFields, own, parseExact } from './record-json.ts'
import { isSame, type Path } from './schema-output.ts'

const LONG_NUMBER = /\d[\d.]{14,}\d(?:e\+\d+)?/g

export interface Merge {
  readonly result: unknown
  /** The stored objects and arrays that have gone, but of which another part may be a changed copy, or the reverse. */
  readonly displaced: readonly Path[]
}

/** Keeps the stored form of what did not change, and the fields that the schema does not know. */
export function merged(record: unknown, seen: unknown, wanted: unknown, mergesElements: boolean): Merge {
  const gone: Path[] = []
  /** The parents of changed values. */
  const changed = new Map<string, Path>()
  /** The objects that have become a copy of another, and the scalars that may have given way to an equal one. */
  const overwritten: Path[] = []
  let seenText: string | undefined
  let hasNewPart = false
  const replace = (stored: unknown, base: unknown, next: unknown, path: Path): unknown => {
    if (isSame(base, next)) return stored === undefined ? next : stored
    if (isContainer(stored) && base !== undefined) gone.push(path)
    if (isContainer(next)) hasNewPart ||= Object.keys(next).length > 0
    else if (next !== undefined && typeof path.at(-1) === 'string')
      changed.set(JSON.stringify(path.slice(0, -1)), path.slice(0, -1))
    return next
  }
  const merge = (stored: unknown, base: unknown, next: unknown, path: Path): unknown => {
    if (isJsonObject(stored) && isJsonObject(base) && isJsonObject(next)) {
      if (path.length > 0 && !isSame(base, next) && !isSame(stored, base) && Object.keys(next).length > 0) {
        seenText ??= sortedJson(seen)
        if (seenText.includes(sortedJson(next))) overwritten.push(path)
      }
      return mapFields(Object.keys({ ...stored, ...next }), (name) =>
        merge(own(stored, name), own(base, name), own(next, name), [...path, name]),
      )
    }
    if (
      !mergesElements ||
      !Array.isArray(stored) ||
      !Array.isArray(base) ||
      !Array.isArray(next) ||
      stored.length !== base.length
    )
      return replace(stored, base, next, path)
    // A scalar has no parts, so it can follow a mere guess.
    const origins = originsOf(stored, base, next).map(({ i, isCertain }, at) =>
      isCertain || !isContainer(next[at]) ? i : undefined,
    )
    const added = new Set(next.filter((_, at) => origins[at] === undefined))
    for (const i of new Set(base.keys()).difference(new Set(origins))) {
      if (added.has(base[i])) overwritten.push([...path, i])
      replace(stored[i], base[i], undefined, [...path, i])
    }
    return origins.map((i, at) =>
      i === undefined
        ? replace(undefined, undefined, next[at], [...path, at])
        : merge(stored[i], base[i], next[at], [...path, i]),
    )
  }
  const result = merge(record, seen, wanted, [])
  // An object that has changed may have been overwritten with a part, unless it encloses that part.
  const isOverwritten = (path: Path): boolean =>
    changed.values().some((parent) => parent.some((name, i) => name !== path[i]))
  return { result, displaced: [...overwritten, ...gone.filter((path) => hasNewPart || isOverwritten(path))] }
}

function isContainer(value: unknown): value is object {
  return isJsonObject(value) || Array.isArray(value)
}

/** The places below `path` at which the stored record differs from what its reader saw. */
export function* unseen(stored: unknown, base: unknown, path: Path): Generator<Path> {
  if (!isContainer(stored) || !isContainer(base)) {
    if (stored !== base) yield path
  } else
    for (const name of Array.isArray(stored) ? stored.keys() : Object.keys(stored))
      yield* unseen(own(stored, name), own(base, name), [...path, name])
}

/** Returns the new JSON text, in which each number that comes from the old text is written as it was there. */
export function withStoredNumbers(oldText: string, newText: string): string {
  if (!hasLiterals(oldText)) return newText
  const record = parseExact(oldText)
  const longNumbers = new Map<number, Set<string>>()
  collectLongNumbers(record, longNumbers)
  const integers = [...longNumbers].filter(([, all]) => [...all].some((each) => !/[.eE]/.test(each) && isRounded(each)))
  const rounded = new Set(integers.flatMap(([number]) => roundedForms(Math.abs(number))))
  const restore = (stored: unknown, base: unknown, next: unknown, isCertain: boolean): unknown => {
    if (isJsonObject(next))
      return mapFields(Object.keys(next), (name) => restore(own(stored, name), own(base, name), next[name], isCertain))
    if (Array.isArray(next)) {
      const origins = Array.isArray(stored) && Array.isArray(base) ? originsOf(stored, base, next) : []
      // A guess is enough for a spelling such as 1.0.
      return next.map((element, at) => {
        const { i = at, isCertain: isSure = false } = origins[at] ?? {}
        return restore(own(stored, i), own(base, i), element, isCertain && isSure)
      })
    }
    const isConverted = typeof next === 'string' && typeof base === 'number' && roundedForms(base).includes(next)
    if (typeof next === 'string' && !isConverted) {
      const copy = next.match(LONG_NUMBER)?.find((token) => rounded.has(token) && !oldText.includes(token))
      if (copy === undefined) return next
      throw invalidArgument(
        `the write would store the text ${copy}, which is a stored number after JavaScript has rounded it`,
        'first convert that number in its own field with String(), which keeps its digits',
      )
    }
    const number = isConverted ? base : next
    if (typeof number !== 'number') return next
    const all = [...(longNumbers.get(number) ?? [])]
    const spellings = base === number && (isCertain || all.length === 0) ? [JSON.stringify(stored)] : all
    const [spelling] = spellings
    if (spelling === undefined) return next
    if (spellings.length === 1) return !isConverted ? JSON.rawJSON(spelling) : isRounded(spelling) ? spelling : next
    throw invalidArgument(
      `the write moves or removes one of the stored numbers ${spellings[0]} and ${spellings[1]}, which JavaScript cannot tell apart`,
      'store such numbers as strings, or replace the record through POST /collections/put',
    )
  }
  return JSON.stringify(restore(record, JSON.parse(oldText), JSON.parse(newText), true))
}

/** Whether the nearest double prints with other significant digits. */
function isRounded(source: string): boolean {
  const digitsOf = (text: string): string => /[1-9](\d*[1-9])?/.exec(text.replace(/[eE].*|\./g, ''))?.[0] ?? ''
  return digitsOf(source) !== digitsOf(String(Number(source)))
}

/** The ways in which JavaScript prints a number. */
function roundedForms(number: number): string[] {
  return Number.isInteger(number) ? [String(number), String(BigInt(number))] : [String(number)]
}

/** Collects, by value, the spellings of the numbers that have more digits than a double is sure to keep. */
function collectLongNumbers(value: unknown, found: Map<number, Set<string>>): void {
  const source = JSON.isRawJSON(value) ? value.rawJSON : typeof value === 'number' ? String(value) : undefined
  if (source === undefined && typeof value === 'object' && value !== null)
    for (const each of Object.values(value)) collectLongNumbers(each, found)
  else if (source !== undefined && /[1-9]\d{15}/.test(source.replace('.', '')))
    found.set(Number(source), (found.get(Number(source)) ?? new Set<string>()).add(source))
}

/** For each new element, the position of the old one that it equals. */
function originsOf(
  stored: readonly unknown[],
  base: readonly unknown[],
  next: readonly unknown[],
): { readonly i: number | undefined; readonly isCertain: boolean }[] {
  const before = Map.groupBy(base.keys(), (i) => sortedJson(base[i]))
  const origins = next.map((): number | undefined => undefined)
  for (const [text, after] of Map.groupBy(next.keys(), (at) => sortedJson(next[at]))) {
    const equal = before.get(text) ?? []
    // Some of them were removed or changed, and the caller could not see how they differ.
    if (after.length < equal.length && new Set(equal.map((i) => sortedJson(stored[i]))).size > 1) continue
    for (const [k, at] of after.entries()) origins[at] = equal[k]
  }
  const found = origins.filter((i) => i !== undefined)
  const isShift = found.length === Math.min(base.length, next.length) && found.every((i, k) => i > (found[k - 1] ?? -1))
  return origins.map((i, at) => ({ i, isCertain: i === at || (i !== undefined && isShift) }))
}

export function sortedJson(value: unknown): string {
  return JSON.stringify(value, (_, each) =>
    isJsonObject(each) && !JSON.isRawJSON(each) ? mapFields(Object.keys(each).sort(), (name) => each[name]) : each,
  )
}
