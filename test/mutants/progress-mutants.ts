/** Mutants of the reports on data movement. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const PROGRESS_MUTANTS: readonly Mutant[] = [
  {
    id: 'approve a decommission whose replicas fit only one at a time',
    area: 'placement',
    file: 'shard-map/plan/backlog.ts',
    before: 'if (room >= neededBytes) return undefined',
    after: 'if (room > 0) return undefined',
    breaks: 'a dry run names the obstacle if the other stores lack the space',
  },
]
