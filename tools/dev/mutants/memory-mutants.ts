/** Mutants of the memory budget. */
import type { Mutant } from './mutant.ts'

export const MEMORY_MUTANTS: readonly Mutant[] = [
  {
    id: 'serve a deferred read from replaced data',
    area: 'memory',
    file: 'src/store/turn/read-server.ts',
    before: 'replica.isReadable && replica.dataGeneration === dataGeneration',
    after: 'true',
    breaks: 'a read that waited for memory is served only if the replica still owns its data',
  },
  {
    id: 'report the unread keys of a sliced read as absent',
    area: 'memory',
    file: 'src/storage/overlay/overlay-data-store.ts',
    before: 'if (read.length < keys.length)',
    after: 'if (false)',
    breaks: 'a sliced read that ends early returns only the keys that it has read',
  },
  {
    id: 'start engine reads without a reservation',
    area: 'memory',
    file: 'src/store/turn/read-scheduler.ts',
    before: 'this.#share.usedBytes += bytes',
    after: '',
    breaks: 'engine reads reserve the most that they can return',
  },
  {
    id: 'repeat a write whose reply does not fit',
    area: 'memory',
    file: 'src/router/backpressure.ts',
    before: "reply.kind !== 'write'",
    after: 'true',
    breaks: 'only reads are repeated when their reply is dropped',
  },
  {
    id: 'never overdraw the memory pool',
    area: 'memory',
    file: 'src/base/memory-pool.ts',
    before: 'this.#overdrawn !== undefined ||',
    after: 'reservation.bytes > 0 || this.#overdrawn !== undefined ||',
    breaks: 'partial reservations cannot deadlock',
  },
  {
    id: 'skip the changes that do not fit',
    area: 'memory',
    file: 'src/router/watch/watcher.ts',
    before: ' || this.#memory?.tryReserve(bytes) === false) return false',
    after: ') return false; if (this.#memory?.tryReserve(bytes) === false) return true',
    breaks: 'a watch reads refused events again',
  },
  {
    id: 'forget the earlier pages of a failed initial scan',
    area: 'memory',
    file: 'src/router/watch/initial-scan.ts',
    before: 'start !== unread.start && !this.#isOver',
    after: 'false',
    breaks: 'a watch follows every key that it has listed',
  },
]
