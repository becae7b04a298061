import type { Key } from '../../../shard-map/index.ts'

/** A record in a reply. `value` is empty for a keys-only request. */
export interface Item {
  readonly key: Key
  readonly value: Uint8Array
  readonly revision: number
  readonly expiresInSeconds?: number
}
