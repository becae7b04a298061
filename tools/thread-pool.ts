/**
 * Sets the libuv thread pool size. This must be the first import, because the size is fixed on first use. Node 20 uses
 * the pool to load modules, so there the launcher must set the variable; a store logs a notice if it is missing.
 */
import { STORE_ENVIRONMENT } from './store-environment.ts'

const NODE_READS_ITSELF = 22

if (Number.parseInt(process.versions.node, 10) >= NODE_READS_ITSELF) {
  process.env.UV_THREADPOOL_SIZE ??= STORE_ENVIRONMENT.UV_THREADPOOL_SIZE
}
