import type { Key } from '../../shard-map/index.ts'
import { bytesToLatin1, isBytes, type KeyRange, LIMITS, prefixEnd, utf8Encode } from '../base/index.ts'
import { type ErrorCode, FlotillaError } from '../protocol/error-api/index.ts'
import type { Bytes, ScanOptions, WatchOptions } from './types.ts'

export function invalid(code: ErrorCode, message: string, hint?: string): FlotillaError {
  return new FlotillaError({ code, message, outcome: 'none', retryable: false, ...(hint && { hint }) })
}

/** An error without effect, after which the same call may succeed. */
export function transient(code: ErrorCode, message: string, hint?: string): FlotillaError {
  return new FlotillaError({ code, message, outcome: 'none', retryable: true, ...(hint && { hint }) })
}

export function clientClosed(): FlotillaError {
  return invalid('CLOSED', 'the client is closed')
}

export function invalidArgument(message: string, hint?: string): FlotillaError {
  return invalid('INVALID_ARGUMENT', message, hint)
}

export function toBytes(value: Bytes, what: string): Uint8Array {
  if (typeof value === 'string') {
    // A lone surrogate has no UTF-8 encoding, and replacing it would store different data.
    if (!value.isWellFormed()) throw invalidArgument(`${what} must be valid Unicode, or bytes`)
    return utf8Encode(value)
  }
  if (isBytes(value)) return value
  throw invalidArgument(`${what} must be a string or a Uint8Array, not ${typeof value}`)
}

export function toKey(key: Bytes): Key {
  const bytes = toByteString(key, 'a key')
  if (bytes.length === 0) throw invalidArgument('a key must have at least one byte')
  if (bytes.length > LIMITS.keyBytesMax)
    throw invalid('KEY_TOO_LARGE', `a key must have at most ${LIMITS.keyBytesMax} bytes, but has ${bytes.length}`)
  return bytes
}

/** Returns one character per byte. */
function toByteString(value: Bytes, what: string): string {
  return typeof value === 'string' && isPrintableAscii(value) ? value : bytesToLatin1(toBytes(value, what))
}

/** Such text is its own UTF-8 encoding, and JSON at most doubles its length. */
export function isPrintableAscii(text: string): boolean {
  return !/[^ -~]/.test(text)
}

/** The value is not copied, so the caller must not modify it until the call settles. */
export function toValue(value: Bytes): Uint8Array {
  const bytes = toBytes(value, 'a value')
  if (bytes.length > LIMITS.valueBytesMax) {
    throw invalid('VALUE_TOO_LARGE', `a value must have at most ${LIMITS.valueBytesMax} bytes, but has ${bytes.length}`)
  }
  return bytes
}

/** Checks the type as well as the length, for JavaScript callers. */
export function toList<T>(list: readonly T[], what: string, itemsMax: number): readonly T[] {
  if (!Array.isArray(list)) throw invalidArgument(`${what} must be an array, not ${typeof list}`)
  if (list.length > itemsMax)
    throw invalid('BATCH_TOO_LARGE', `a request must have at most ${itemsMax} ${what}, but has ${list.length}`)
  return list
}

/** Returns the range of a watch on either one key or a range. */
export function toWatchedRange(options: WatchOptions): KeyRange {
  const { key, prefix, start, end } = options
  if (key === undefined) return toOneRange(options)
  if (prefix !== undefined || start !== undefined || end !== undefined)
    throw invalidArgument('key must not be combined with prefix, start or end')
  const name = toKey(key)
  return { start: name, end: `${name}\0` }
}

const BOUNDS = ['prefix', 'start', 'end'] as const

/** Prevents a forgotten bound, or one from an unset variable, from widening a range delete. */
export function requireBound<Range extends Pick<ScanOptions, (typeof BOUNDS)[number]>>(range: Range): Range {
  const hint = "omit the bounds that you do not need; to delete all keys, pass start: '\\0'"
  const given = BOUNDS.filter((name) => name in Object(range))
  if (given.length === 0) throw invalidArgument('deleteRange must have a prefix, start or end', hint)
  const unset = given.find((name) => range[name] === undefined || range[name]?.length === 0)
  if (unset !== undefined) throw invalidArgument(`the ${unset} of deleteRange must not be empty or undefined`, hint)
  return range
}

/** Like `toRange`, but rejects an empty range. */
export function toOneRange(options: Pick<ScanOptions, 'prefix' | 'start' | 'end'>): KeyRange {
  const range = toRange(options)
  if (range.end === undefined || range.start < range.end) return range
  throw invalidArgument('the range given by prefix, start and end must not be empty')
}

/** Returns the intersection of `prefix` and [`start`, `end`). */
export function toRange(options: Pick<ScanOptions, 'prefix' | 'start' | 'end'>): KeyRange {
  let start = options.start === undefined ? '' : toByteString(options.start, 'start')
  let end = options.end === undefined ? undefined : toByteString(options.end, 'end')
  if (options.prefix !== undefined) {
    const prefix = toBytes(options.prefix, 'a prefix')
    const first = bytesToLatin1(prefix)
    const beyondBytes = prefixEnd(prefix)
    const beyond = beyondBytes === undefined ? undefined : bytesToLatin1(beyondBytes)
    if (first > start) start = first
    if (beyond !== undefined && (end === undefined || beyond < end)) end = beyond
  }
  // A longer bound selects the same keys as its first bytes, and would not fit in a request.
  return { start: start.slice(0, LIMITS.keyBytesMax + 1), end: end?.slice(0, LIMITS.keyBytesMax + 1) }
}
