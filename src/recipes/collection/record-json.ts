/** Parses records. Other languages write numbers that a double cannot hold, so writers also need their digits. */
import { JsonScanner, utf8Decode } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'

export type JsonObject = Record<string, unknown>

/** Also matches within some strings, which only costs time. */
const NUMBER = /(?<=^|[:,[\s])-?\d[\d.eE+-]*(?=\s*(?:[,\]}]|$))/g

/** Merges and schemas recurse, so the stack bounds the nesting of a record. */
export const DEPTH_MAX = 500
const MANY_BRACKETS = new RegExp(`^(?:[^[{]*[[{]){${DEPTH_MAX + 1}}`)

export function isTooDeep(text: string): boolean {
  if (!MANY_BRACKETS.test(text)) return false
  const scanner = new JsonScanner()
  scanner.endIn(text.trimStart(), 0)
  return scanner.depthMax > DEPTH_MAX
}

/** Returns the text, unless it is nested too deeply. */
export function checkDepth(text: string): string {
  if (!isTooDeep(text)) return text
  const message = `a record must have at most ${DEPTH_MAX} levels of nested objects and arrays`
  throw invalidArgument(message, 'store a deep part as a string; put or del can replace such a stored record')
}

/** Returns undefined if the record is absent or not UTF-8. */
export function recordText(bytes: Uint8Array | undefined): string | undefined {
  const text = bytes && utf8Decode(bytes)
  return text?.startsWith('\ufeff') ? text.slice(1) : text
}

/** Parses a stored record. Returns undefined if it is absent or not JSON, and is therefore in no index. */
export function parseRecord(bytes: Uint8Array | undefined): unknown {
  return parseText(recordText(bytes))
}

/** Parses JSON so that each number that `JSON.stringify` would write differently is a `JSON.RawJSON`. This is slow. */
export function parseExact(text: string): unknown {
  return JSON.parse(text, (_, value, { source = '' }) =>
    typeof value === 'number' && String(value) !== source ? JSON.rawJSON(source) : value,
  )
}

/** The doubles to which the integers of the text are rounded. */
export function roundedIntegers(text: string): Set<number> {
  const integers = text
    .match(NUMBER)
    ?.filter((source) => /^-?\d{16,}$/.test(source) && String(Number(source)) !== source)
  return new Set(integers?.map(Number))
}

/** False if parsing and serialising the text would keep all of its numbers as they are written. */
export function hasLiterals(text: string): boolean {
  return text.match(NUMBER)?.some((source) => String(Number(source)) !== source) === true
}

export function parseText(text: string | undefined): unknown {
  try {
    return text === undefined ? undefined : JSON.parse(text)
  } catch {
    return undefined
  }
}

export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function own(parent: unknown, name: string | number): unknown {
  const hasField = typeof parent === 'object' && parent !== null && Object.hasOwn(parent, name)
  return hasField ? (parent as JsonObject)[name] : undefined
}

export function mapFields(names: readonly string[], valueAt: (name: string) => unknown): JsonObject {
  return Object.fromEntries(names.map((name) => [name, valueAt(name)]))
}

/** Follows a dotted path. An array on the way is returned, because an index cannot descend into one. */
export function fieldOf(record: unknown, path: string): unknown {
  if (!path.includes('.')) return isJsonObject(record) ? own(record, path) : undefined
  let value = record
  for (const name of path.split('.')) {
    value = isJsonObject(value) ? own(value, name) : undefined
    if (Array.isArray(value)) break
  }
  return value
}
