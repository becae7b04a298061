/**
 * Environment variables that must be set before a store process starts. Launchers pass them on, and a test checks that
 * the files in `deploy/` have the same values.
 */
export const STORE_ENVIRONMENT = {
  /** Makes glibc return free memory to the system. Otherwise it retains the memory used by large values. */
  MALLOC_TRIM_THRESHOLD_: '131072',
  /**
   * File I/O and LevelDB share the libuv thread pool. With the default of four threads, a range compaction occupies one
   * while reads and flushes compete for the rest. Log writes then waited up to 1.4 s, compared with 40 ms with eight.
   */
  UV_THREADPOOL_SIZE: '8',
} as const
