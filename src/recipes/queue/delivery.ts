/** One delivery of a job. It is valid while the item and the lock keep their revisions. */
import type { Lock, OwnedBytes } from '../../client/index.ts'
import type { Layout } from './layout.ts'

export interface Delivery {
  readonly id: string
  /** The padded number of the item. */
  readonly number: string
  readonly revision: number
  readonly value: OwnedBytes
  readonly attempts: number
  readonly lock: Lock
  /** Absent if the client-side protocol made the delivery. */
  readonly receipt?: string
}

/** The keys to delete when the job is done. */
export function keysOf(keys: Layout, { number, id }: Delivery): string[] {
  const index = keys.indexKey(keys.items + number, id)
  return [keys.items + number, keys.attempts + number, keys.taken + number, ...(index === undefined ? [] : [index])]
}
