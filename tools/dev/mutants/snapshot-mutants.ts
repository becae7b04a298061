/**
 * Bugs planted in snapshots across shards: what makes several views one moment, and what a view shows. See `mutant.ts`.
 */
import type { Mutant } from './mutant.ts'

export const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  {
    id: 'release a snapshot without asking whether this store still leads',
    area: 'snapshots',
    file: 'src/store/views/pinned-views.ts',
    before: "done(reply.kind === 'shards' && replica.raft.term === term)",
    after: "done(reply.kind !== 'done')",
    breaks: 'no other leader accepts a write before all shards are pinned',
  },
  {
    id: 'forget what a shard has written since it was pinned',
    area: 'snapshots',
    file: 'src/store/views/shared-barrier.ts',
    before: 'raft.term === term && raft.lastIndex === index',
    after: 'raft.term === term && raft.lastIndex >= index',
    breaks: 'all shards rest at one moment',
  },
  {
    id: 'take a view that lacks what followers show already',
    area: 'snapshots',
    file: 'src/store/views/shared-barrier.ts',
    before: 'appliedTerm === raft.term && appliedIndex >= raft.commitIndex',
    after: 'appliedTerm === raft.term && appliedIndex > 0',
    breaks: 'an observed write is in every later snapshot',
  },
  {
    id: 'pin while a transaction holds keys',
    area: 'snapshots',
    file: 'src/store/replica/write-barrier.ts',
    before: 'return machine.locks !== undefined',
    after: 'return machine.locks === null',
    breaks: 'a snapshot never has half of a transaction',
  },
  {
    id: 'propose writes while their shard rests',
    area: 'snapshots',
    file: 'src/store/replica/write-barrier.ts',
    before: "return isDraining || step === 'finish' ? 'proposed' : 'waiting'",
    after: "return isDraining || step !== 'decide' ? 'proposed' : 'waiting'",
    breaks: 'a busy shard comes to rest',
  },
  {
    id: 'leave out of a view what only memory had',
    area: 'snapshots',
    file: 'src/storage/overlay/pinned-view.ts',
    before: 'return newer === undefined ? value : (newer ?? undefined)',
    after: 'return value ?? newer ?? undefined',
    breaks: 'a view shows the latest write of its moment',
  },
  {
    id: 'share a copy of the overlay after a write',
    area: 'snapshots',
    file: 'src/storage/overlay/overlay.ts',
    before: 'this.#copies = undefined\n    const previous =',
    after: 'const previous =',
    breaks: 'a view contains every write applied before its pin',
  },
]
