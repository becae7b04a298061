/**
 * Maps key numbers to keys. These need no escaping in URLs, JSON or JetStream KV, so all targets store identical keys.
 * `bench clean` recognises the keys of earlier runs by this mapping, so it must not change.
 */
import { assert } from '../../src/base/index.ts'

/** `spread` varies the first characters, like UUIDs. `prefix` makes all keys adjacent, like the rows of one table. */
export const KEY_LAYOUTS = ['spread', 'prefix'] as const
export type KeyLayout = (typeof KEY_LAYOUTS)[number]

/** Bounds the cache of generated keys. */
export const KEY_COUNT_MAX = 10_000_000
const INDEX_DIGITS = 8
const SPREAD_RADIX = 36
const LEAD_CHARS = 2
const LEAD_COUNT = SPREAD_RADIX ** LEAD_CHARS

/** What a key prefix may contain: unreserved in URLs, legal in a JetStream KV key, the same in JSON. */
export const KEY_PREFIX_PATTERN = /^[A-Za-z0-9_-][A-Za-z0-9/_-]{0,63}$/

export class KeySpace {
  readonly count: number
  readonly #prefix: string
  readonly #layout: KeyLayout
  readonly #texts: (string | undefined)[]

  constructor(count: number, prefix: string, layout: KeyLayout) {
    assert(count >= 1 && count <= KEY_COUNT_MAX, `the key count ${count} must lie between 1 and ${KEY_COUNT_MAX}`)
    assert(KEY_PREFIX_PATTERN.test(prefix), `the key prefix ${prefix} must match ${KEY_PREFIX_PATTERN.source}`)
    this.count = count
    this.#prefix = prefix
    this.#layout = layout
    this.#texts = new Array<string | undefined>(count)
  }

  text(index: number): string {
    const known = this.#texts[index]
    if (known !== undefined) return known
    const made = keyText(this.#prefix, this.#layout, index)
    this.#texts[index] = made
    return made
  }
}

export interface KeyRange {
  readonly start: string
  /** Exclusive. */
  readonly end: string
}

/** The ranges that hold all keys of a prefix and layout, for any key count. */
export function keyRanges(prefix: string, layout: KeyLayout): KeyRange[] {
  if (layout === 'prefix') return [rangeUnder(prefix)]
  return Array.from({ length: LEAD_COUNT }, (_, lead) => rangeUnder(`${leadText(lead)}/${prefix}`))
}

/** The inverse of `KeySpace.text`. Returns undefined unless `key` is exactly a key of this prefix and layout. */
export function keyNumberOf(key: string, prefix: string, layout: KeyLayout): number | undefined {
  const number = Number(key.slice(-INDEX_DIGITS))
  if (!Number.isInteger(number) || number < 0 || number >= KEY_COUNT_MAX) return undefined
  return keyText(prefix, layout, number) === key ? number : undefined
}

interface ParsedKey {
  readonly prefix: string
  readonly layout: KeyLayout
  readonly number: number
  /** The one of `keyRanges` that holds the key. */
  readonly range: KeyRange
}

/** Like `keyNumberOf`, for any prefix and layout. */
export function parseKey(key: string): ParsedKey | undefined {
  const parent = key.slice(0, -INDEX_DIGITS - 1)
  for (const layout of KEY_LAYOUTS) {
    const prefix = layout === 'spread' ? parent.slice(LEAD_CHARS + 1) : parent
    const number = KEY_PREFIX_PATTERN.test(prefix) ? keyNumberOf(key, prefix, layout) : undefined
    if (number !== undefined) return { prefix, layout, number, range: rangeUnder(parent) }
  }
  return undefined
}

function keyText(prefix: string, layout: KeyLayout, index: number): string {
  const row = rowText(prefix, index)
  if (layout === 'prefix') return row
  // A multiplicative hash, since neighbouring numbers must not share their first characters.
  const hash = Math.imul(index + 1, 0x9e3779b1) >>> 0
  return `${leadText(Math.floor((hash / 0x1_0000_0000) * LEAD_COUNT))}/${row}`
}

function rowText(parent: string, index: number): string {
  return `${parent}/${String(index).padStart(INDEX_DIGITS, '0')}`
}

function leadText(lead: number): string {
  return lead.toString(SPREAD_RADIX).padStart(LEAD_CHARS, '0')
}

function rangeUnder(parent: string): KeyRange {
  return { start: rowText(parent, 0), end: `${rowText(parent, KEY_COUNT_MAX - 1)}\0` }
}
