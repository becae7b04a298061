/** Mutants of the rules that keep a shard available while its replicas change. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const TOLERANCE_MUTANTS: readonly Mutant[] = [
  {
    id: 'remove a working voter before a dead one',
    area: 'placement',
    file: 'shard-map/plan/voters.ts',
    before: 'unavailable.length > 0 ? unavailable : voters',
    after: 'unavailable.length < 0 ? unavailable : voters',
    breaks: 'no scheduler lowers the tolerated failures if another choice does not',
  },
  {
    id: 'isolate learners like voters',
    area: 'placement',
    file: 'shard-map/plan/schedulers/isolate.ts',
    before: 'const staying = votersOf(entry, from)',
    after: 'const staying = stores.filter((store) => store !== from)',
    breaks: 'only voters count for isolation',
  },
  {
    id: 'balance working voters into one zone',
    area: 'placement',
    file: 'shard-map/plan/operators/expand.ts',
    before: 'sharingWith(to, working) > sharingWith(from, working)',
    after: 'sharingWith(to, working) < 0',
    breaks: 'balancing keeps the isolation of the working voters',
  },
  {
    id: 'remove voters before a failure is known',
    area: 'placement',
    file: 'src/placement/driver.ts',
    before: 'nowMs() + SUSPECT_AFTER_MS',
    after: 'nowMs() - SUSPECT_AFTER_MS',
    breaks: 'a lower replication factor removes the voters of stores that have just failed',
  },
  {
    id: 'forget requested learners in a split',
    area: 'placement',
    file: 'src/placement/driver.ts',
    before: 'planInheritance(machine)',
    after: '[]',
    breaks: 'both halves of a split keep a requested learner',
  },
  {
    id: 'give a free snapshot slot to the first group that retries',
    area: 'store',
    file: 'src/store/snapshots/snapshot-queue.ts',
    before: 'ahead >= freeSlots',
    after: 'freeSlots <= 0',
    breaks: 'no store starves while waiting for a snapshot',
  },
  {
    id: 'keep the snapshot of a dead sender',
    area: 'store',
    file: 'src/store/snapshots/snapshot-receiver.ts',
    before: 'nowMs > incoming.deadlineMs',
    after: 'nowMs < 0',
    breaks: 'a failed sender does not block other snapshots',
  },
  {
    id: 'keep the map when no replica responds',
    area: 'router',
    file: 'src/router/index.ts',
    before: '() => refresher.revalidate()',
    after: '() => {}',
    breaks: 'every call finds the replacements of dead replicas',
  },
]
