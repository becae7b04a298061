/**
 * Keys reserved for specific workloads, which other operations never modify. They use three prefixes, so that they
 * usually span several shards.
 */
import type { Key } from '../../../shard-map/index.ts'

/** No other simulated key has this prefix. */
export const RESERVED_IN_THE_MIDDLE = 'V~'
const PLACES = ['!', '~', RESERVED_IN_THE_MIDDLE] as const

/** Keys with the same number are adjacent. */
export function reservedKey(number: number, name: string): Key {
  return `${PLACES[number % PLACES.length]}${name}`
}

export function isReserved(key: Key): boolean {
  return PLACES.some((place) => key.startsWith(place))
}
