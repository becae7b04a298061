/** Mutants of the placement rules for full and unequal disks. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const DISK_PLACEMENT_MUTANTS: readonly Mutant[] = [
  {
    id: 'ignore space that awaits compaction',
    area: 'placement',
    file: 'shard-map/plan/disk-usage.ts',
    before: 'return disk?.unreclaimedBytes ?? 0',
    after: 'return 0 * (disk?.unreclaimedBytes ?? 0)',
    breaks: 'a full disk sheds no more than its excess',
  },
  {
    id: 'wait for compaction forever',
    area: 'placement',
    file: 'shard-map/plan/disk-trend.ts',
    before: 'const RECLAIM_MS = 120_000',
    after: 'const RECLAIM_MS = Number.POSITIVE_INFINITY',
    breaks: 'space that does not return counts as used',
  },
  {
    id: 'ignore staging files',
    area: 'placement',
    file: 'shard-map/plan/eligibility.ts',
    before: 'availableBytes - 2 * (store.receivingBytes + bytes)',
    after: 'availableBytes - (store.receivingBytes + bytes)',
    breaks: 'a copy does not use the disk reserve of its target',
  },
  {
    id: 'forget a staging file when its copy ends',
    area: 'placement',
    file: 'shard-map/plan/eligibility.ts',
    before: 'Math.max(receivingBytes, disk?.stagedBytes ?? 0)',
    after: 'Math.min(receivingBytes, disk?.stagedBytes ?? 0)',
    breaks: 'staging files neither start disk relief nor divert a repair',
  },
  {
    id: 'trust a stale disk measurement',
    area: 'placement',
    file: 'shard-map/plan/eligibility.ts',
    before: ' + (store.disk?.unmeasuredBytes ?? 0) <=',
    after: ' <=',
    breaks: 'consecutive copies do not use the same free space',
  },
  {
    id: 'balance onto a filling disk',
    area: 'placement',
    file: 'shard-map/plan/disk-usage.ts',
    before: 'return this.overflow(store, bytes) === 0 && ',
    after: 'return bytes >= 0 || ',
    breaks: 'optional moves stop at the low watermark',
  },
  {
    id: 'repair onto a filling disk',
    area: 'placement',
    file: 'shard-map/plan/choose-target.ts',
    before: 'best.overflow > ideal.overflow + USAGE_MARGIN',
    after: 'best.overflow > ideal.overflow + USAGE_MARGIN + 1',
    breaks: 'repair and decommission wait for a store with room',
  },
]
