import { assert } from '../../base/index.ts'
import type { Entry, MembershipState, SnapshotMeta, StableLog } from '../../raft/index.ts'
import type { GroupLog } from '../../storage/index.ts'

/**
 * The Raft core's view of stable storage: the group's part of the shared log, plus snapshot metadata. The snapshot is
 * the state that the data store has flushed, and the log is never compacted beyond it.
 */
export class ReplicaLog implements StableLog {
  readonly log: GroupLog
  #flushed: SnapshotMeta

  constructor(log: GroupLog, flushed: SnapshotMeta) {
    this.log = log
    this.#flushed = flushed
  }

  get flushed(): SnapshotMeta {
    return this.#flushed
  }

  /** The data store has made the state at (index, term) durable. */
  flushedTo(index: number, term: number, membership: MembershipState): void {
    this.#flushed = { index, term, membership }
  }

  /** Discards entries up to and including `index`. They must be flushed, since they can no longer be replayed. */
  compact(index: number): void {
    const flushed = this.#flushed.index
    if (index > flushed) assert(false, `group ${this.log.group}: compact at ${index}, flushed is ${flushed}`)
    this.log.compact(index)
  }

  firstIndex(): number {
    return this.log.firstIndex()
  }

  lastIndex(): number {
    return this.log.lastIndex()
  }

  term(index: number): number | 'compacted' | 'unavailable' {
    return this.log.term(index)
  }

  entries(low: number, high: number, bytesMax: number): readonly Entry[] | 'compacted' | 'unavailable' {
    return this.log.entries(low, high, bytesMax)
  }

  snapshot(): SnapshotMeta | undefined {
    return this.#flushed
  }
}
