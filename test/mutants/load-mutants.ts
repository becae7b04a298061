/** Mutants of load measurement and of the merge scheduler. */
import type { Mutant } from './mutant.ts'

export const LOAD_MUTANTS: readonly Mutant[] = [
  {
    id: 'count a batch as one operation',
    area: 'load',
    file: 'src/store/replica/load-meter.ts',
    before: 'operationsOf(result.results.length, bytes)',
    after: 'operationsOf(1, bytes)',
    breaks: 'every key of a batch counts as load',
  },
  {
    id: 'count each read key as an operation',
    area: 'load',
    file: 'src/store/replica/load-meter.ts',
    before: 'Math.ceil(keys / READ_KEYS_PER_OPERATION)',
    after: 'keys',
    breaks: 'load is weighed by its cost',
  },
  {
    id: 'split a shard for a paging reader',
    area: 'load',
    file: 'src/store/replica/load-meter.ts',
    before: 'this.#paging.scanned(scan, items) ? 1 : ',
    after: '',
    breaks: 'a split by load spreads the load',
  },
  {
    id: 'split a shard whose load no store can take',
    area: 'load',
    file: 'shard-map/plan/schedulers/split.ts',
    before: '!canShed(planning, entry, shedOps)',
    after: 'false',
    breaks: 'a split by load spreads the load',
  },
  {
    id: 'count ingested keys as load',
    area: 'load',
    file: 'src/router/bulk/ingest.ts',
    before: 'bytes, shard: shard.id }',
    after: 'bytes }',
    breaks: 'a restore causes no split or move by load',
  },
  {
    id: 'split a shard for ascending keys',
    area: 'load',
    file: 'src/store/heartbeats/shard-statistics.ts',
    before: 'stableParts()',
    after: 'parts(SAMPLES_MIN)',
    breaks: 'a split by load spreads the load',
  },
  {
    id: 'restart the cooldown at each merge',
    area: 'load',
    file: 'shard-map/plan/schedulers/merge.ts',
    before: 'Math.min(split.pauseMs, merge.afterSplitMs)',
    after: 'merge.afterSplitMs',
    breaks: 'empty shards merge after one cooldown',
  },
  {
    id: 'merge the last kept boundary',
    area: 'load',
    file: 'shard-map/plan/schedulers/merge.ts',
    before: 'shard.start <= last',
    after: 'shard.start < last',
    breaks: 'a kept boundary is not merged before its time',
  },
]
