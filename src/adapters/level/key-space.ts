import { compareBytes, EMPTY_BYTES, LIMITS, prefixEnd } from '../../base/index.ts'

/** Adds and removes a database's key prefix, and converts abstract-level bounds to key ranges. */

/** A range of stored keys, unbounded if `end` is absent. */
export interface KeyRange {
  /** Inclusive. */
  readonly start: Uint8Array
  /** Exclusive. */
  readonly end?: Uint8Array
}

/** Encoded bounds, as passed by abstract-level. */
export interface Bounds {
  readonly gt?: Uint8Array
  readonly gte?: Uint8Array
  readonly lt?: Uint8Array
  readonly lte?: Uint8Array
}

const NOTHING: KeyRange = { start: EMPTY_BYTES, end: EMPTY_BYTES }

export class KeySpace {
  readonly #prefix: Uint8Array

  constructor(prefix: Uint8Array) {
    this.#prefix = prefix
  }

  stored(key: Uint8Array): Uint8Array {
    const bytes = new Uint8Array(this.#prefix.length + key.length)
    bytes.set(this.#prefix)
    bytes.set(key, this.#prefix.length)
    return bytes
  }

  /** Strips the prefix without copying. */
  shown(stored: Uint8Array): Uint8Array {
    return stored.subarray(this.#prefix.length)
  }

  /** As in abstract-level, `gte` overrides `gt`, and `lte` overrides `lt`. */
  range({ gt, gte, lt, lte }: Bounds): KeyRange {
    const low = gte ?? gt
    const high = lte ?? lt
    const start = low === undefined ? this.#prefix : bound(this.stored(low), gte === undefined)
    const end = high === undefined ? prefixEnd(this.#prefix) : bound(this.stored(high), lte !== undefined)
    return rangeOf(start, end)
  }
}

/** Returns the remaining range after a seek to `target`. It is empty if `target` is out of range. */
export function rangeFrom(range: KeyRange, target: Uint8Array, reverse: boolean): KeyRange {
  const isInside =
    compareBytes(target, range.start) >= 0 && (range.end === undefined || compareBytes(target, range.end) < 0)
  if (!isInside) return NOTHING
  return reverse ? rangeOf(range.start, bound(target, true)) : rangeOf(bound(target, false), range.end)
}

/** Returns the remaining range after `key` has been read. */
export function rangeBeyond(range: KeyRange, key: Uint8Array, reverse: boolean): KeyRange {
  return reverse ? { start: range.start, end: key } : rangeOf(bound(key, true), range.end)
}

/** Returns the same keys in the form that `deleteRange` requires. No key precedes the zero byte. */
export function withoutEmptyBounds({ start, end }: KeyRange): KeyRange {
  const filled = (key: Uint8Array): Uint8Array => (key.length === 0 ? Uint8Array.of(0) : key)
  return rangeOf(filled(start), end && filled(end))
}

/** An undefined start lies beyond all possible keys. */
function rangeOf(start: Uint8Array | undefined, end: Uint8Array | undefined): KeyRange {
  if (start === undefined) return NOTHING
  return end === undefined ? { start } : { start, end }
}

/**
 * Returns the bound at a key or immediately after it; undefined means beyond all keys. Bounds are shortened to the
 * maximum key length, which clients enforce. That is exact, because no longer key can exist.
 */
function bound(key: Uint8Array, isBehind: boolean): Uint8Array | undefined {
  if (key.length > LIMITS.keyBytesMax) return prefixEnd(key.subarray(0, LIMITS.keyBytesMax))
  if (!isBehind) return key
  if (key.length === LIMITS.keyBytesMax) return prefixEnd(key)
  const behind = new Uint8Array(key.length + 1)
  behind.set(key)
  return behind
}
