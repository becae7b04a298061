/** Sets the libuv thread pool size. This must be the first import, because the size is fixed on first use. */
import { STORE_ENVIRONMENT } from './store-environment.ts'

process.env.UV_THREADPOOL_SIZE ??= STORE_ENVIRONMENT.UV_THREADPOOL_SIZE
