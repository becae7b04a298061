/** Mutants of the moves into copysets. See `mutant.ts`. */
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
]
