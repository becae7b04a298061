/** The advice of `status` and `recover plan` for shards that have lost their quorum. */
import type { StoreId } from '../../../shard-map/index.ts'

export function recoverCommand(lost: readonly StoreId[]): string {
  return `flotilla recover apply${lost.length === 0 ? '' : ` --lost ${[...new Set(lost)].join(',')}`}`
}

/** For running stores without a usable replica. Recovery fences only stores that have stopped. */
export function stopAndRecover(unusable: readonly StoreId[], lost: readonly StoreId[] = []): string {
  const stores = unusable.join(', ')
  return `All replicas on ${stores} are rolled back or corrupt, and cannot be rebuilt without a quorum. Unless you have newer data directories, stop ${stores}, then run against another store: ${recoverCommand([...lost, ...unusable])}`
}
