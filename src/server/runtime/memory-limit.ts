import { totalmem } from 'node:os'

const MiB = 1024 * 1024

/** Enough for the largest reply and the largest log entry. */
export const MEMORY_BYTES_MIN = 32 * MiB
/** More would only lengthen queues. */
const DEFAULT_BYTES_MAX = 2048 * MiB
/** The rest is for the engine, the log, apply, garbage that awaits collection, and an embedding application. */
const SHARES = { dedicated: 1 / 4, embedded: 1 / 8 }

/** The default of `store.memoryBytes`: a share of the cgroup limit or of the machine's memory. */
export function defaultMemoryBytes(kind: keyof typeof SHARES): number {
  // Without a limit, Node returns undefined, 0 or a huge number, depending on its version.
  const availableBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
  return Math.max(MEMORY_BYTES_MIN, Math.min(DEFAULT_BYTES_MAX, Math.floor(availableBytes * SHARES[kind])))
}
