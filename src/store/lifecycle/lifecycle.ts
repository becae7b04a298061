import type { ShardId, ShardMap } from '../../../shard-map/index.ts'
import type { ClusterConfig } from '../../machine/index.ts'
import type { KeyRange } from '../../storage/index.ts'
import type { SetBack } from '../replica/damage.ts'
import type { Replica } from '../replica/replica.ts'
import type { ReplicaTable } from '../replica/replica-table.ts'
import type { StoreContext } from '../turn/store-context.ts'
import { DamageControl } from './damage-control.ts'
import { GarbageCollection } from './garbage-collection.ts'
import type { IdFence } from './id-fence.ts'
import { StoreRecovery } from './recovery.ts'
import { ReplicaCreation } from './replica-creation.ts'
import { ReplicaDestruction } from './replica-destruction.ts'
import { ShardChanges } from './shard-changes.ts'

/**
 * Composes the parts of this folder, by which the replicas of one store begin, change their range and end. It decides only in which order the parts do
 * their work. The store owns it and passes on what comes from the loop, the map and other stores.
 */
export interface LifecycleOptions {
  readonly table: ReplicaTable
  readonly fence: Pick<IdFence, 'lossOf'>
  /** The replica has left the store, for whatever reason: all that waits for it or is kept for it must end. */
  readonly gone: (replica: Replica, reason: string) => void
  /** The shard is another: the placement driver should hear of it. */
  readonly changed: (replica: Replica) => void
  /** The cluster's, as this store goes by them. */
  readonly settings: () => ClusterConfig
}

export class Lifecycle {
  readonly damage: DamageControl
  readonly creation: ReplicaCreation
  readonly destruction: ReplicaDestruction
  readonly changes: ShardChanges
  readonly recovery: StoreRecovery
  readonly #garbage: GarbageCollection
  readonly #table: ReplicaTable

  constructor(store: StoreContext, { table, fence, gone, changed, settings }: LifecycleOptions) {
    const common = { ...store.options, storeId: store.id, table, fence, gone, keeper: store.loop.keeper }
    const wake = (replica: Replica): void => store.loop.wake(replica)
    this.#table = table
    this.damage = new DamageControl(common)
    this.destruction = new ReplicaDestruction({ ...common, writeSoon: (written) => store.loop.writeSoon(written) })
    const isStopping = (): boolean => store.state !== 'running' && store.state !== 'starting'
    this.creation = new ReplicaCreation({ ...common, wake, isStopping, liveness: store.loop.liveness })
    const { creation, destruction } = this
    this.recovery = new StoreRecovery(store, { table, creation, settings })
    const broken = (replica: Replica, reason: string): void => this.damage.retire(replica, reason)
    this.changes = new ShardChanges({ ...common, creation, destruction, wake, changed, broken })
    this.#garbage = new GarbageCollection({
      ...common,
      destruction,
      lively: store.loop.lively,
      map: () => store.map.map,
      leaderOf: (group) => store.map.leaders[group],
    })
  }

  /** Brings back the replicas found on disk, but for those that are damaged. */
  recover(setBack: SetBack | undefined): void {
    this.damage.begin(setBack)
    this.creation.recover()
    this.damage.watch()
  }

  /** The store runs: finishes what the process before it left undone, and begins to look for replicas that do not belong here any more. */
  start(): void {
    this.destruction.settleMerges()
    // It died after it had applied that it does not belong to these groups any more.
    for (const replica of [...this.#table.replicas.values()]) if (replica.isInitialised) this.leaveIfRemoved(replica)
    this.#garbage.start()
  }

  /** Resolves when no replica is being made or deleted any more. */
  async stop(): Promise<void> {
    this.#garbage.stop()
    await this.creation.settled()
    await this.destruction.settled()
  }

  /**
   * The replica has applied another membership: if that is without it, it ends. Where stores were given up for lost, it may be the last that has the data, and nobody may be left who has
   * removed it: then it goes when a leader of its group says so (`GarbageCollection`).
   */
  leaveIfRemoved(replica: Replica): void {
    if (this.recovery.isUnderWay && replica.leaderStore === undefined) return
    if (!replica.isMember) this.destruction.destroy(replica, replica.shard.epoch.membership, 'the group has removed it')
  }

  /**
   * A snapshot of the group is about to be put in place over `covered`: see `ReplicaDestruction.displace`. A replica that is to make room may have split a shard off a moment ago,
   * whose replica has to begin before it can make room as well. Otherwise it would begin later, over keys that are the snapshot's.
   */
  async displace(group: ShardId, covered: KeyRange): Promise<() => void> {
    let waitedFor: Promise<unknown> | undefined
    // Who arrives still, after all of them have settled, could not be made durable: then the store ends.
    while (this.#table.isArrivingIn(covered, group) && waitedFor !== this.creation.settled()) {
      waitedFor = this.creation.settled()
      await waitedFor
    }
    return this.destruction.displace(group, covered)
  }

  /** A newer map, on which this store is known by the data that it has. */
  follow(map: ShardMap): void {
    this.creation.foundExpected(map)
    this.#garbage.look()
  }
}
