import type { ReplicaId, Shard, ShardId } from '../../../shard-map/index.ts'
import { assert, type Clock, type EventSink } from '../../base/index.ts'
import type { DataStore, KeyRange, LogStore } from '../../storage/index.ts'
import { dataRange } from '../replica/initial-state.ts'
import { rangesOverlap } from '../replica/ranges.ts'
import type { Replica } from '../replica/replica.ts'
import type { Claim, ReplicaTable } from '../replica/replica-table.ts'
import { encodeTombstone, type Tombstone } from '../replica/tombstone.ts'

/**
 * Ends replicas that do not belong here any more: their data is deleted in slices, a tombstone takes the place of their state, their log goes last.
 * `Lifecycle` decides which, from an applied membership, and `GarbageCollection`, from an answer of the group.
 *
 * A crash, step by step: before the tombstone is durable, the replica comes back at the next start and is found superfluous again. After it, the
 * data store finishes deleting before it opens, and the log without a state is destroyed at the start.
 */
export interface DestructionOptions {
  readonly clock: Clock
  readonly events: EventSink
  readonly data: DataStore
  readonly log: LogStore
  readonly table: ReplicaTable
  /** The replica has ended: all that waits for it must end, too. */
  readonly gone: (replica: Replica, reason: string) => void
  /** The log has something to write. `written` is called when that is durable, and never where the store ends before. */
  readonly writeSoon: (written?: () => void) => void
}

const NO_KEYS: KeyRange = { start: '', end: '' }

export class ReplicaDestruction {
  readonly #options: DestructionOptions
  /** The deletions that were asked for, with what ends with each. Those of replicas that a snapshot displaces have their claim before. */
  readonly #running = new Map<Claim, Promise<unknown>>()
  #work: Promise<unknown> = Promise.resolve()

  constructor(options: DestructionOptions) {
    this.#options = options
  }

  /** Takes the replica out of service now and deletes what it has. A replica that is being installed is left alone; ask again later. */
  destroy(replica: Replica, membership: number, reason: string): void {
    this.#destroy(replica, { replica: replica.id, membership, mergedInto: undefined }, reason)
  }

  /** The group is gone everywhere, and no replica here needs this one to apply the merge. */
  buryMerged(replica: Replica, into: ShardId): void {
    const { membership } = replica.shard.epoch
    this.#destroy(
      replica,
      { replica: replica.id, membership, mergedInto: into },
      `its shard was merged into shard ${into}`,
    )
  }

  #destroy(replica: Replica, tombstone: Tombstone, reason: string): void {
    if (replica.installing || !this.#options.table.retire(replica)) return
    const { group } = replica
    const range = dataRange(replica.shard)
    this.#options.events.emit({ type: 'replica_removed', group, data: { replica: replica.id, reason } })
    this.#options.gone(replica, reason)
    // The turn that found out may still be applying entries of this replica.
    const over = this.#soon().then(() => replica.queue.clear())
    this.#run(group, range, async () => {
      await over
      await this.#delete(group, range, tombstone)
      this.#options.log.destroy(group)
    })
  }

  /**
   * A shard was split off here whose replica had been removed before: its part of the data goes. The parent's state, which must be in the data store
   * by now, becomes durable first, or a crash would bring back a parent with a hole.
   */
  dispose(shard: Shard, replica: ReplicaId): void {
    const { id: group } = shard
    const range = dataRange(shard)
    this.#run(group, range, async () => {
      await this.#options.data.flush()
      const tombstone = { replica, membership: shard.epoch.membership, mergedInto: undefined }
      const known = this.#options.table.tombstoneOf(group)
      await this.#delete(group, range, known !== undefined && known.replica >= replica ? known : tombstone)
    })
  }

  /**
   * What is left of a replica that does not run because it was damaged. After that, another may begin. It counts as damaged until its log is durably
   * gone, too: otherwise a store that has said that it is ready would find the same damage again after a crash.
   */
  destroyDamaged(group: ShardId, shard: Shard | undefined, tombstone: Tombstone, hasLog: boolean): void {
    const { events, log, table, writeSoon } = this.#options
    const range = shard === undefined ? NO_KEYS : dataRange(shard)
    this.#run(group, range, async () => {
      await this.#delete(group, range, tombstone)
      if (hasLog) log.destroy(group)
      // Not awaited: a shutdown waits for deletions, and a log that has failed never answers.
      const unwritten = table.claim('deletion', group, NO_KEYS)
      writeSoon(() => {
        events.emit({ type: 'replica_removed', group, data: { replica: tombstone.replica, reason: 'it was damaged' } })
        table.forgetDamage(group)
        table.release(unwritten)
      })
    })
  }

  /**
   * Another group's replica has taken this one's data in, and the data store has a tombstone in the place of its state already: only the log is
   * left to go, once the state of both is durable.
   */
  forgetMerged(replica: Replica, into: ShardId): void {
    const { group } = replica
    const { data, log } = this.#options
    data.setState(group, encodeTombstone(this.#takenIn(replica, into)))
    this.#run(group, NO_KEYS, async () => {
      await data.flush()
      log.destroy(group)
    })
  }

  /**
   * A snapshot of shard `into` is about to be put in place here, over the data of `covered`. The replicas that have keys there, and were merged into it, stop at once; what they wrote becomes
   * durable, so that a crash before the snapshot is in place finds them whole. The answer is to be called once it is: it buries what is left.
   *
   * What they had beyond `covered` counts as being deleted from the start. Story: 1. the replica here of a shard that was split elsewhere has the keys of
   * both halves; 2. a snapshot of the shard that took in the left half displaces it; 3. meanwhile a snapshot of the right half finds its range free and is
   * put in place; 4. what was left to delete would be that one's data.
   *
   * That a replica here is damaged is durable before others get its keys, too: it would come back to life with what is theirs.
   *
   * What is being deleted already under the snapshot is gone when the promise resolves: its replica may have been found not to belong here after the
   * snapshot had been accepted.
   */
  async displace(into: ShardId, covered: KeyRange): Promise<() => void> {
    const { data, log, table } = this.#options
    const displaced = table.ownersOf(covered, into).map((replica) => {
      const { group, shard } = replica
      // What it had beyond, it had given away without knowing, and the replica that has that gets it whole.
      const rest = covered.end === undefined ? NO_KEYS : { start: covered.end, end: shard.end }
      return {
        deletion: table.claim('deletion', group, rest),
        tombstone: encodeTombstone(this.#takenIn(replica, into)),
      }
    })
    if (displaced.length > 0 || table.damaged.size > 0) await data.flush()
    await this.#whenFree(covered)
    return () => {
      for (const { deletion, tombstone } of displaced) {
        this.#perform(deletion, async () => {
          await data.destroyGroup(deletion.group, deletion.keys, tombstone)
          log.destroy(deletion.group)
        })
      }
    }
  }

  /** At the start: the process died after a snapshot was put in place and before those that it displaced had their tombstones. */
  settleMerges(): void {
    const { replicas } = this.#options.table
    for (const taker of [...replicas.values()]) {
      for (const { shard } of taker.absorbed) {
        const replica = replicas.get(shard)
        if (replica !== undefined && (!replica.isInitialised || rangesOverlap(replica.shard, taker.shard)))
          this.forgetMerged(replica, taker.group)
      }
    }
  }

  /** Ends a replica whose shard was taken in by another; the answer is what is to stand in the place of its state. */
  #takenIn(replica: Replica, into: ShardId): Tombstone {
    const { group } = replica
    const { table } = this.#options
    const wasHere = table.retire(replica)
    assert(wasHere, `group ${group} was merged and is not here`)
    const tombstone = { replica: replica.id, membership: replica.shard.epoch.membership, mergedInto: into }
    replica.queue.clear()
    table.bury(group, tombstone)
    this.#options.gone(replica, `it was merged into shard ${into}`)
    return tombstone
  }

  /** Resolves when nothing is being deleted any more. */
  settled(): Promise<unknown> {
    return this.#work
  }

  #run(group: number, range: KeyRange, work: () => Promise<void>): void {
    this.#perform(this.#options.table.claim('deletion', group, range), work)
  }

  /** One after the other: deletion is for later anyway, and a group may have to be deleted here twice. */
  #perform(deletion: Claim, work: () => Promise<void>): void {
    this.#work = this.#work.then(work).then(
      () => {
        this.#options.writeSoon()
        this.#running.delete(deletion)
        this.#options.table.release(deletion)
      },
      () => {
        // The data store or the log has told its owner that durability is lost, or is closing: the next start goes on from the tombstone.
      },
    )
    this.#running.set(deletion, this.#work)
  }

  /** Resolves when no deletion that was asked for touches the range any more. */
  async #whenFree(range: KeyRange): Promise<void> {
    await Promise.all([...this.#running].filter(([{ keys }]) => rangesOverlap(keys, range)).map(([, work]) => work))
  }

  async #delete(group: number, range: KeyRange, tombstone: Tombstone): Promise<void> {
    await this.#options.data.destroyGroup(group, range, encodeTombstone(tombstone))
    this.#options.table.bury(group, tombstone)
  }

  #soon(): Promise<void> {
    return new Promise((resolve) => {
      this.#options.clock.soon(resolve)
    })
  }
}
