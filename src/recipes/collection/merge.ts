/**
 * Three-way merges, with which a write changes only what its caller changed. `stored` is the record, `base` is what the
 * caller saw of it, and `next` is what the caller made of that. A merge restores what the caller could not see: the fields
 * that a schema drops, and the digits that a double loses.
 *
 * The elements of an array have no identity, so only unchanged ones are recognised, wherever they have moved. Where that
 * is not enough, the write is rejected.
 */
import { invalidArgument } from '../../client/index.ts'
import { hasLiterals, isJsonObject, mapFields, own, parseExact } from './record-json.ts'
import { isSame, type Path } from './schema-output.ts'

/** Keeps the stored form of what did not change, and the fields that the schema does not know. */
export function merged(
  stored: unknown,
  base: unknown,
  next: unknown,
  mergesElements: boolean,
  path: Path = [],
): unknown {
  if (stored === undefined) return next
  if (isJsonObject(stored) && isJsonObject(base) && isJsonObject(next))
    return mapFields(Object.keys({ ...stored, ...next }), (name) =>
      merged(own(stored, name), own(base, name), own(next, name), mergesElements, [...path, name]),
    )
  if (!Array.isArray(stored) || !Array.isArray(base) || !Array.isArray(next)) return isSame(base, next) ? stored : next
  if (!mergesElements || stored.length !== base.length) {
    if (isSame(base, next)) return stored
    if (next.length > 0) requireNoHiddenField(stored, base, path)
    return next
  }
  const origins = originsOf(stored, base, next)
  // A new element may be a changed copy of any that has gone.
  if (origins.includes(undefined))
    for (const i of new Set(base.keys()).difference(new Set(origins)))
      requireNoHiddenField(stored[i], base[i], [...path, i])
  return origins.map((i, at) => (i === undefined ? next[at] : merged(stored[i], base[i], next[at], true, [...path, i])))
}

/** Throws if `stored` has a value that its reader has not seen. */
export function requireNoHiddenField(stored: unknown, base: unknown, path: Path = []): void {
  if (base === undefined && stored !== null)
    throw invalidArgument(
      `the update would erase the stored field ${JSON.stringify(path.join('.'))}, which the schema does not know`,
      'add that field to the schema, or keep unknown fields as z.looseObject does; to erase it, use put or migrate',
    )
  if (typeof stored !== 'object' || stored === null || typeof base !== 'object') return
  for (const [name, value] of Object.entries(stored)) requireNoHiddenField(value, own(base, name), [...path, name])
}

/** Returns the new JSON text, in which each number that comes from the old text is written as it was there. */
export function withStoredNumbers(oldText: string, newText: string): string {
  if (!hasLiterals(oldText)) return newText
  const record = parseExact(oldText)
  const longNumbers = new Map<number, Set<string>>()
  collectLongNumbers(record, longNumbers)
  const restore = (stored: unknown, base: unknown, next: unknown, isCertain: boolean): unknown => {
    if (isJsonObject(next))
      return mapFields(Object.keys(next), (name) => restore(own(stored, name), own(base, name), next[name], isCertain))
    if (Array.isArray(next)) {
      const origins = Array.isArray(stored) && Array.isArray(base) ? originsOf(stored, base, next) : []
      // The position of a changed element is only a guess, which is enough for a spelling such as 1.0.
      return next.map((element, at) => {
        const i = origins[at]
        return restore(own(stored, i ?? at), own(base, i ?? at), element, isCertain && i !== undefined)
      })
    }
    if (typeof next !== 'number') return next
    const spellings = [...(longNumbers.get(next) ?? [])]
    if (base === next && (isCertain || spellings.length === 0)) return stored
    if (spellings.length <= 1) return JSON.rawJSON(spellings[0] ?? String(next))
    throw invalidArgument(
      `the write moves or removes one of the stored numbers ${spellings[0]} and ${spellings[1]}, which JavaScript cannot tell apart`,
      'store such numbers as strings, or replace the record through POST /collections/put',
    )
  }
  return JSON.stringify(restore(record, JSON.parse(oldText), JSON.parse(newText), true))
}

/** Collects, by value, the spellings of the numbers that have more digits than a double is sure to keep. */
function collectLongNumbers(value: unknown, found: Map<number, Set<string>>): void {
  const source = JSON.isRawJSON(value) ? value.rawJSON : typeof value === 'number' ? String(value) : undefined
  if (source === undefined && typeof value === 'object' && value !== null)
    for (const each of Object.values(value)) collectLongNumbers(each, found)
  else if (source !== undefined && /[1-9]\d{15}/.test(source.replace('.', '')))
    found.set(Number(source), (found.get(Number(source)) ?? new Set<string>()).add(source))
}

/** For each new element, the position of the old one that it equals, if that is certain. */
function originsOf(
  stored: readonly unknown[],
  base: readonly unknown[],
  next: readonly unknown[],
): (number | undefined)[] {
  const before = Map.groupBy(base.keys(), (i) => sortedJson(base[i]))
  const origins = next.map((): number | undefined => undefined)
  for (const [text, after] of Map.groupBy(next.keys(), (at) => sortedJson(next[at]))) {
    const equal = before.get(text) ?? []
    // Some of them were removed or changed, and the caller could not see how they differ.
    if (after.length < equal.length && new Set(equal.map((i) => sortedJson(stored[i]))).size > 1) continue
    for (const [k, at] of after.entries()) origins[at] = equal[k]
  }
  return origins
}

export function sortedJson(value: unknown): string {
  return JSON.stringify(value, (_, each) =>
    isJsonObject(each) ? mapFields(Object.keys(each).sort(), (name) => each[name]) : each,
  )
}
