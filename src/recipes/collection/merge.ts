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

/** Keeps the stored form of what did not change, and the fields that the schema does not know. */
export function merged(record: unknown, seen: unknown, wanted: unknown, mergesElements: boolean): unknown {
  const gone: Parameters<typeof requireNoHiddenField>[] = []
  let hasNewPart = false
  const replace = (stored: unknown, base: unknown, next: unknown, path: Path): unknown => {
    if (isSame(base, next)) return stored === undefined ? next : stored
    if (isContainer(stored) && base !== undefined) gone.push([stored, base, path])
    hasNewPart ||= isContainer(next) && Object.keys(next).length > 0
    return next
  }
  const merge = (stored: unknown, base: unknown, next: unknown, path: Path): unknown => {
    if (isJsonObject(stored) && isJsonObject(base) && isJsonObject(next))
      return mapFields(Object.keys({ ...stored, ...next }), (name) =>
        merge(own(stored, name), own(base, name), own(next, name), [...path, name]),
      )
    if (
      !mergesElements ||
      !Array.isArray(stored) ||
      !Array.isArray(base) ||
      !Array.isArray(next) ||
      stored.length !== base.length
    )
      return replace(stored, base, next, path)
    const origins = originsOf(stored, base, next).map(({ i, isCertain }) => (isCertain ? i : undefined))
    for (const i of new Set(base.keys()).difference(new Set(origins)))
      replace(stored[i], base[i], undefined, [...path, i])
    return origins.map((i, at) =>
      i === undefined
        ? replace(undefined, undefined, next[at], path)
        : merge(stored[i], base[i], next[at], [...path, i]),
    )
  }
  const result = merge(record, seen, wanted, [])
  // A new part may be a changed copy of any that has gone.
  if (hasNewPart) for (const part of gone) requireNoHiddenField(...part)
  return result
}

function isContainer(value: unknown): value is object {
  return isJsonObject(value) || Array.isArray(value)
}

/** Throws if `stored` has a value that its reader has not seen. */
export function requireNoHiddenField(stored: unknown, base: unknown, path: Path = []): void {
  if (base === undefined)
    throw invalidArgument(
      `the update would erase the stored field ${JSON.stringify(path.join('.'))}, which the schema does not know`,
      'add that field to the schema, or keep unknown fields as z.looseObject does; to erase it, use put or migrate',
    )
  if (!isContainer(stored) || !isContainer(base)) return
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
      // A guess is enough for a spelling such as 1.0.
      return next.map((element, at) => {
        const { i = at, isCertain: isSure = false } = origins[at] ?? {}
        return restore(own(stored, i), own(base, i), element, isCertain && isSure)
      })
    }
    const number = typeof next === 'string' && isRounded(next) && !oldText.includes(`"${next}"`) ? Number(next) : next
    if (typeof number !== 'number') return next
    const spellings = [...(longNumbers.get(number) ?? [])]
    if (base === number && (isCertain || spellings.length === 0))
      spellings.splice(0, spellings.length, JSON.stringify(stored))
    const [spelling] = spellings
    if (spelling === undefined) return next
    if (spellings.length === 1) return typeof next === 'string' ? spelling : JSON.rawJSON(spelling)
    throw invalidArgument(
      `the write moves or removes one of the stored numbers ${spellings[0]} and ${spellings[1]}, which JavaScript cannot tell apart`,
      'store such numbers as strings, or replace the record through POST /collections/put',
    )
  }
  return JSON.stringify(restore(record, JSON.parse(oldText), JSON.parse(newText), true))
}

/** Whether the text may be a long integer that the caller saw rounded, and has converted to a string. */
function isRounded(text: string): boolean {
  return /^-?\d{16,21}$/.test(text) && (String(Number(text)) === text || String(BigInt(Number(text))) === text)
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
    isJsonObject(each) ? mapFields(Object.keys(each).sort(), (name) => each[name]) : each,
  )
}
