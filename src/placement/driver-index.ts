import {
  type Hold,
  isStoreOperator,
  PlacementIndex,
  type PlannedOperator,
  type PlanSettings,
  type Shard,
  type ShardId,
  type ShardMap,
  type ShardStatistics,
  type StoreId,
} from '../../shard-map/index.ts'
import { weightOf } from '../base/index.ts'
import { type PlacementMachine, shardsChangedBy, shardsOf } from '../machine/index.ts'
import { wantedByShard } from './execution/learner-inheritance.ts'
import type { Liveness } from './liveness.ts'

/**
 * Synchronises the schedulers' `PlacementIndex` with the map, heartbeats and running operators. Updates are
 * incremental, so their cost depends on the rate of change rather than on the size of the cluster.
 */

/** Cooldown after a failed operator, which prevents an immediate retry of the same plan. */
const FAILURE_COOLDOWN_MS = 30_000

/**
 * The times of a shard's last balancing or manual moves. A new leader rebuilds them from the bounded operator history;
 * a missing entry only ends a cooldown early.
 */
interface LastMoves {
  lastMoveMs: number | undefined
  movedFrom?: readonly StoreId[] | undefined
  lastTransferMs: number | undefined
  isLastTransferByCount?: boolean
}

const NO_MOVES: LastMoves = { lastMoveMs: undefined, lastTransferMs: undefined }

/** The inputs of one refresh. `nowMs` is monotonic time, whereas operator records use wall-clock time. */
export interface ClusterState {
  readonly map: ShardMap
  readonly operators: PlacementMachine['operators']
  readonly liveness: Liveness
  readonly settings: PlanSettings
  readonly downAfterMs: number
  readonly nowMs: number
  /** The local store, which leads the placement shard. */
  readonly self: string
  /** The shards whose replicas differ. A shard enters or leaves it only when the settings or its range change. */
  readonly inconsistent: ReadonlySet<ShardId>
  /** Whether the store has announced its shutdown or a hung disk. */
  readonly isLeaving: (store: StoreId) => boolean
  /** Called for each shard that a merge has removed from the map. */
  readonly onShardRemoved: (shard: ShardId) => void
}

export class DriverIndex {
  #index: PlacementIndex | undefined
  #map: ShardMap | undefined
  #shards = new Map<ShardId, Shard>()
  #stores = new Set<string>()
  readonly #started = new Map<number, PlannedOperator>()
  readonly #lastMoves = new Map<ShardId, LastMoves>()
  readonly #seen = new Set<number>()
  readonly #cooldowns = new Map<ShardId, { readonly hold: Hold; readonly untilMs: number }>()
  #learners: PlacementMachine['operators']['wantedLearners'] = []
  #learnersByShard = new Map<ShardId, readonly StoreId[]>()

  /** Discards all state. The next refresh rebuilds the index. */
  reset(): void {
    this.#resetExceptCooldowns()
    this.#stores.clear()
    this.#lastMoves.clear()
    this.#seen.clear()
    this.#cooldowns.clear()
  }

  /** A settings change requires a new index, but cooldowns must survive it. */
  #resetExceptCooldowns(): void {
    this.#index = undefined
    this.#map = undefined
    this.#shards.clear()
    this.#started.clear()
    this.#learners = []
  }

  /** Brings the index up to date and returns it. */
  refresh(cluster: ClusterState): PlacementIndex {
    const isFirst = this.#index === undefined
    const hasGrown = !isFirst && cluster.map.stores.some(({ id }) => !this.#stores.has(id))
    if (this.#index?.settings !== cluster.settings) this.#resetExceptCooldowns()
    this.#index ??= new PlacementIndex(cluster.settings)
    const index = this.#index
    this.#syncStores(index, cluster)
    const changed = cluster.liveness.takeChanged()
    this.#syncHistory(cluster, changed, isFirst)
    if (hasGrown) this.#endBalancingCooldowns(changed)
    this.#syncShards(index, cluster, changed)
    this.#syncOperators(index, cluster)
    index.observeDisks(cluster.nowMs)
    for (const [shard, { hold, untilMs }] of this.#cooldowns) {
      const isHeld = untilMs > cluster.nowMs
      index.hold(shard, isHeld ? hold : undefined)
      if (!isHeld) this.#cooldowns.delete(shard)
    }
    return index
  }

  /** Starts a cooldown for the shards of a failed operator. */
  hold(shards: readonly ShardId[], hold: Hold, nowMs: number): void {
    for (const shard of shards) this.#cooldowns.set(shard, { hold, untilMs: nowMs + FAILURE_COOLDOWN_MS })
  }

  /** A new store changes every share, so undoing an earlier balancing move is no oscillation. */
  #endBalancingCooldowns(changed: Set<ShardId>): void {
    for (const [shard, last] of this.#lastMoves) {
      if (last.movedFrom === undefined) continue
      this.#lastMoves.set(shard, { ...last, movedFrom: [] })
      changed.add(shard)
    }
  }

  #syncStores(index: PlacementIndex, { map, liveness, nowMs, downAfterMs, isLeaving }: ClusterState): void {
    const present = new Set<string>()
    for (const info of map.stores) {
      present.add(info.id)
      const report = liveness.store(info.id)
      // The first heartbeat after a restart can precede the first measurement, and an unknown disk counts as unlimited.
      const disk =
        report?.disk === undefined ? index.store(info.id)?.statistics : { ...report.disk, isLogDisk: report.isLogDisk }
      index.setStore({
        id: info.id,
        labels: info.labels,
        state: info.state,
        liveness: liveness.state(info.id, nowMs, downAfterMs),
        weight: weightOf(info.labels),
        capacityBytes: disk?.capacityBytes ?? 0,
        availableBytes: disk?.availableBytes ?? 0,
        reserveBytes: disk?.reserveBytes ?? 0,
        isLogDisk: disk?.isLogDisk,
        storedBytes: report?.storedBytes,
        snapshots: report?.snapshots ?? 0,
        slowSyncMs: liveness.slowSyncMs(info.id),
        refusesLeaders: isLeaving(info.id),
      })
    }
    for (const id of this.#stores) if (!present.has(id)) index.removeStore(id)
    this.#stores = present
  }

  #syncShards(index: PlacementIndex, cluster: ClusterState, changed: Set<ShardId>): void {
    const { map, liveness } = cluster
    if (map !== this.#map) {
      const shards = new Map<ShardId, Shard>()
      for (const shard of map.placement === undefined ? map.shards : [map.placement, ...map.shards]) {
        shards.set(shard.id, shard)
        if (this.#shards.get(shard.id) !== shard) changed.add(shard.id)
      }
      for (const id of this.#shards.keys()) {
        if (shards.has(id)) continue
        index.removeShard(id)
        this.#lastMoves.delete(id)
        cluster.onShardRemoved(id)
      }
      this.#shards = shards
      this.#map = map
    }
    if (cluster.operators.wantedLearners !== this.#learners) {
      for (const { shard } of [...this.#learners, ...cluster.operators.wantedLearners]) changed.add(shard)
      this.#learners = cluster.operators.wantedLearners
      this.#learnersByShard = wantedByShard(cluster.operators)
    }
    for (const id of liveness.degraded) changed.add(id)
    // Heartbeats do not report the placement shard, so always refresh it.
    if (map.placement !== undefined) changed.add(map.placement.id)
    for (const id of changed) {
      const shard = this.#shards.get(id)
      if (shard !== undefined) index.setShard(shard, this.#statistics(shard, cluster))
    }
  }

  #statistics(shard: Shard, cluster: ClusterState): ShardStatistics {
    const { map, operators, liveness, self, nowMs, downAfterMs } = cluster
    const led = liveness.led.get(shard.id)
    const change = operators.rangeChanges.get(shard.id)
    return {
      leader: shard.id === map.placement?.id ? self : led?.leader,
      bytes: led?.bytes ?? 0,
      keys: led?.keys ?? 0,
      readsPerSecond: led?.load.readsPerSecond ?? 0,
      writesPerSecond: led?.load.writesPerSecond ?? 0,
      downReplicas: liveness.downReplicas(shard, nowMs, downAfterMs),
      lostReplicas: liveness.lostReplicas(shard, nowMs, downAfterMs),
      silentReplicas: led?.silent.map(({ store }) => store),
      pendingReplicas: led?.behind ?? [],
      wantedLearners: this.#learnersByShard.get(shard.id) ?? [],
      lastSplitMs: change?.kind === 'split' ? change.atMs : undefined,
      lastMergeMs: change?.kind === 'merge' ? change.atMs : undefined,
      ...(this.#lastMoves.get(shard.id) ?? NO_MOVES),
      keySamples: led === undefined || led.isSequential === true ? [] : led.samples,
      isTentative: led?.isTentative,
      isInconsistent: cluster.inconsistent.has(shard.id),
      stoppedFor: liveness.stoppedFor(shard.id, nowMs),
    }
  }

  /** Moves inherited from an earlier leader permit no regrouping, because its release may not have formed copysets. */
  #syncHistory({ operators }: ClusterState, changed: Set<ShardId>, isInherited: boolean): void {
    for (const [id, operator] of operators.finished) {
      if (this.#seen.has(id)) continue
      this.#seen.add(id)
      const { plan, state, endedMs } = operator
      if (isStoreOperator(plan) || state !== 'finished') continue
      for (const shard of shardsOf(plan)) {
        const last = after(this.#lastMoves.get(shard) ?? NO_MOVES, plan, endedMs)
        this.#lastMoves.set(shard, isInherited ? { ...last, movedFrom: undefined } : last)
        changed.add(shard)
      }
      for (const shard of shardsChangedBy(operator)) changed.add(shard)
    }
    for (const id of this.#seen) if (!operators.finished.has(id)) this.#seen.delete(id)
  }

  #syncOperators(index: PlacementIndex, { operators }: ClusterState): void {
    for (const [id, plan] of this.#started) {
      if (operators.running.has(id)) continue
      index.end(plan)
      this.#started.delete(id)
    }
    for (const [id, { plan }] of operators.running) {
      if (isStoreOperator(plan) || this.#started.has(id)) continue
      index.begin(plan)
      this.#started.set(id, plan)
    }
  }
}

/**
 * Starts the cooldown after a balancing or manual move; without it, balancing could immediately undo a manual move.
 * Shards that moved for other reasons can be balanced at once.
 */
function after(lastMoves: LastMoves, plan: PlannedOperator, endedMs: number | undefined): LastMoves {
  const isManual = plan.scheduler === 'by-hand'
  const movedFrom = isManual
    ? undefined
    : plan.steps.flatMap((step) => (step.what === 'enter-joint' ? step.demote : []))
  const startsCooldown = isManual || plan.scheduler.startsWith('balance-')
  switch (plan.kind) {
    case 'move':
      return startsCooldown ? { ...lastMoves, lastMoveMs: endedMs, movedFrom } : lastMoves
    case 'transfer-leader':
      return startsCooldown
        ? { ...lastMoves, lastTransferMs: endedMs, isLastTransferByCount: plan.scheduler === 'balance-leaders' }
        : lastMoves
    case 'add-replica':
    case 'remove-replica':
    case 'remove-learner':
    case 'promote-learner':
    case 'leave-joint':
    case 'split':
    case 'merge':
      return lastMoves
  }
}
