/**
 * Pre-split points for an empty cluster. Evenly spaced byte values would put almost all text keys into two shards, so
 * the points follow an assumed distribution of characters: equal parts hexadecimal ids, lower-case words and base-62
 * ids. With 8 shards, these spread over 6, 5 and 8 shards respectively. Keys with a common prefix (`user:1`, `user:2`)
 * start in one shard in any case, until it splits by size or load.
 */
import type { Key } from '../types.ts'

/** The assumed frequency of a character, relative to `WEIGHT_SUM`. */
interface Weighted {
  readonly code: number
  readonly weight: number
}

const ALPHABET: readonly Weighted[] = weighAlphabet()
const WEIGHT_SUM = ALPHABET.reduce((sum, { weight }) => sum + weight, 0)

function weighAlphabet(): readonly Weighted[] {
  const alphabet: Weighted[] = []
  for (const character of '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz') {
    const hexadecimal = /[0-9a-f]/.test(character) ? 1 / 16 : 0
    const word = /[a-z]/.test(character) ? 1 / 26 : 0
    alphabet.push({ code: character.charCodeAt(0), weight: hexadecimal + word + 1 / 62 })
  }
  return alphabet
}

/**
 * Returns `count - 1` strictly ascending keys that divide the key space into ranges with about equal expected use. For
 * readability, each is the shortest key within a quarter of a range of its ideal position.
 *
 * @example
 * planBoundaries(8).length // 7
 */
export function planBoundaries(count: number): readonly Key[] {
  const boundaries: Key[] = []
  for (let i = 1; i < count; i++) boundaries.push(boundaryAt(i / count, 1 / (4 * count)))
  return boundaries
}

/** Returns the shortest key whose quantile is within `tolerance` of `share`. */
function boundaryAt(share: number, tolerance: number): Key {
  let key = ''
  let rest = share
  let width = 1
  for (;;) {
    let below = 0
    let index = 0
    // Find the character whose interval contains the remaining fraction.
    while (index < ALPHABET.length - 1 && below + weightAt(index) <= rest) below += weightAt(index++)
    const slice = weightAt(index)
    const here = String.fromCharCode((ALPHABET[index] as Weighted).code)
    if ((rest - below) * width <= tolerance) return key + here
    const next = ALPHABET[index + 1]
    if (next !== undefined && (below + slice - rest) * width <= tolerance) return key + String.fromCharCode(next.code)
    key += here
    rest = (rest - below) / slice
    width *= slice
  }
}

function weightAt(index: number): number {
  return (ALPHABET[index] as Weighted).weight / WEIGHT_SUM
}
