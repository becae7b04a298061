/** Mutants of replica balancing and of the moves into copysets. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const GROWTH_MUTANTS: readonly Mutant[] = [
  {
    id: 'move a replica back during its cooldown',
    area: 'growth',
    file: 'shard-map/plan/index-entries.ts',
    before: 'movedFrom?.includes(to.id) === false',
    after: 'movedFrom !== undefined',
    breaks: 'balancing does not return a replica to a store that it has just left',
  },
  {
    id: 'regroup a cluster that single moves would leave alone',
    area: 'growth',
    file: 'shard-map/plan/schedulers/balance-copysets.ts',
    before: '    return this.#hasSingleMove\n',
    after: '    return true\n',
    breaks: 'an upgrade alone moves no replica',
  },
  {
    id: 'move a shard with an unreachable voter into a copyset',
    area: 'growth',
    file: 'shard-map/plan/schedulers/copyset-move.ts',
    before: 'isWorking(entry, store))',
    after: 'isWorking(entry, store) || true)',
    breaks: 'several voters are replaced at once only if all voters work',
  },
  {
    id: 'omit a store of weight 0 from the ideals',
    area: 'growth',
    file: 'shard-map/plan/schedulers/balance-replicas.ts',
    before: 'replicaIdeals(shares, amount, emptying)',
    after: 'replicaIdeals(shares, amount)',
    breaks: 'emptying a store copies each replica once',
  },
  {
    id: 'count replicas that cannot leave a store of weight 0',
    area: 'growth',
    file: 'shard-map/plan/schedulers/balance-replicas.ts',
    before: 'canLeave(planning, entry, store))',
    after: 'canLeave(planning, entry, store) || true)',
    breaks: 'a store that cannot be emptied does not stop balancing',
  },
]
