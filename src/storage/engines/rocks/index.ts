/** The RocksDB adapters of the `KvStore` port. Their optional packages are loaded on first use. */
export { openRocksKvStore } from './open-rocks.ts'
export { createRevocablePath } from './revocable-path.ts'
export { openSalvaged } from './salvage.ts'
