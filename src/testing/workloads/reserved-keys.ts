/**
 * Keys reserved for specific workloads, which other operations never modify. They use three prefixes, so that they
 * usually span several shards.
 */
import type { Key } from '../../../shard-map/index.ts'
import { QUEUE_CATALOG } from '../../protocol/coordination/index.ts'

/** No other simulated key has this prefix. */
export const RESERVED_IN_THE_MIDDLE = 'V~'
const PREFIXES = ['!', '~', RESERVED_IN_THE_MIDDLE] as const

/** Keys with the same number are adjacent. */
export function reservedKey(number: number, name: string): Key {
  return `${PREFIXES[number % PREFIXES.length]}${name}`
}

export function isReserved(key: Key): boolean {
  return PREFIXES.some((prefix) => key.startsWith(prefix)) || key.startsWith(QUEUE_CATALOG)
}
