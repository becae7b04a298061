/** Mutants of the rules that free log and engine space. */
import type { Mutant } from './mutant.ts'

const LOG_COMPACTOR = 'src/store/upkeep/log-compactor.ts'
const RECLAIMER = 'src/storage/engines/space-reclaimer.ts'

export const SPACE_MUTANTS: readonly Mutant[] = [
  {
    id: 'trim unflushed entries',
    area: 'store',
    file: LOG_COMPACTOR,
    before: 'Math.min(replica.log.flushed.index, slowest',
    after: 'Math.min(replica.appliedIndex, slowest',
    breaks: 'freeing log space keeps unflushed entries',
  },
  {
    id: 'trim the log of a merge source',
    area: 'store',
    file: LOG_COMPACTOR,
    before: 'if (replica.merging !== undefined) return',
    after: '',
    breaks: 'the tail of a merge stays in the log',
  },
  {
    id: 'trim the log past a running snapshot',
    area: 'store',
    file: LOG_COMPACTOR,
    before: 'Math.min(wanted, this.#sender.retainIndex(replica))',
    after: 'wanted',
    breaks: 'replication can resume after a snapshot',
  },
  {
    id: 'trim the log past a responsive follower',
    area: 'store',
    file: LOG_COMPACTOR,
    before: 'Math.min(tailStart, slowestFollower(replica))',
    after: 'tailStart',
    breaks: 'freeing log space causes no snapshot for a responsive follower',
  },
  {
    id: 'flush regardless of the size of the log',
    area: 'store',
    file: 'src/store/upkeep/maintenance.ts',
    before: 'data.wantsFlush || this.#logs.wantsFlush',
    after: 'data.wantsFlush',
    breaks: 'overwrites stay within storage.logBytes',
  },
  {
    id: 'compact without free space',
    area: 'data store',
    file: 'src/storage/engines/range-compactor.ts',
    before: 'undefined || this.#budget.missingBytes(range) > 0',
    after: 'undefined',
    breaks: 'a compaction does not fill the disk',
  },
  {
    id: 'keep the iterators of a long read open',
    area: 'data store',
    file: 'src/storage/engines/read-pages.ts',
    before: '.finally(() => iterator.close())',
    after: '',
    breaks: 'an export retains no compacted tables',
  },
  {
    id: 'renew an iterator without verifying it',
    area: 'data store',
    file: 'src/storage/engines/read-pages.ts',
    before: 'await iterator.verify()',
    after: '',
    breaks: 'an export never omits unreadable records',
  },
  {
    id: 'ignore the live data of a compacted range',
    area: 'data store',
    file: 'src/storage/engines/compaction-budget.ts',
    before: 'MARGIN_BYTES + inside',
    after: 'MARGIN_BYTES',
    breaks: 'a compaction does not fill the disk',
  },
  {
    id: 'count a running compaction against the reserve',
    area: 'data store',
    file: 'src/storage/directory/disk-space.ts',
    before: 'reserve - compactingBytes',
    after: 'reserve',
    breaks: 'freeing space does not reject writes',
  },
  {
    id: 'keep the space of a removed replica',
    area: 'data store',
    file: RECLAIMER,
    before: 'bytes * unownedShare',
    after: '0',
    breaks: 'the space of a removed replica returns',
  },
]
