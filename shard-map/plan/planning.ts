/**
 * The state of one planning round. Each planned operator is entered in the index, so that later decisions take it into
 * account. `finish` restores the index, which makes a dry run identical to a real one; the executor enters the
 * operators that it actually starts.
 */
import type { ShardId, StoreId } from '../types.ts'
import { type Copyset, groupIntoCopysets } from './copysets.ts'
import { DiskUsage } from './disk-usage.ts'
import { Heat } from './heat.ts'
import type { HotSpells } from './hot-spells.ts'
import { replicaIdeals, replicaShares } from './ideals.ts'
import { type IndexedStore, isAccepting } from './index-entries.ts'
import {
  type Decision,
  type Numbers,
  type Plan,
  type PlannedOperator,
  type PlanRefusalCode,
  type SchedulerName,
  stepToText,
} from './operators/operator.ts'
import type { PlacementIndex } from './placement-index.ts'
import type { PlanSettings } from './statistics.ts'
import { StoreOrder } from './store-order.ts'

/** Limit on the shards that a scheduler examines per set and round. */
export const SCANNED_MAX = 512
/** Limit on the rejections that a scheduler records per round. */
const DECLINED_MAX = 32

export interface PlanClock {
  readonly nowMs: number
  /** The round number. It rotates the sampling windows, so that every shard is eventually examined. */
  readonly round: number
  /** Debounces hot stores. If omitted, the statistics are assumed to be steady. */
  readonly hotSpells?: Pick<HotSpells, 'hasLasted'>
}

export class Planning {
  readonly index: PlacementIndex
  readonly nowMs: number
  readonly round: number
  readonly disks: DiskUsage
  readonly #hotSpells: PlanClock['hotSpells']
  readonly #operators: PlannedOperator[] = []
  readonly #decisions: Decision[] = []
  readonly #planned = new Map<SchedulerName, number>()
  readonly #declined = new Map<SchedulerName, number>()
  readonly #orders: StoreOrder[] = []
  #shares: ReadonlyMap<IndexedStore, number> | undefined
  #byteShares: ReadonlyMap<IndexedStore, number> | undefined
  #targets: StoreOrder | undefined
  #heat: Heat | undefined
  #copysets: readonly Copyset[] | undefined

  constructor(index: PlacementIndex, clock: PlanClock) {
    this.index = index
    this.nowMs = clock.nowMs
    this.round = clock.round
    this.disks = new DiskUsage(index)
    this.#hotSpells = clock.hotSpells
  }

  get decisionCount(): number {
    return this.#decisions.length
  }

  get settings(): PlanSettings {
    return this.index.settings
  }

  /** Replicas per shard that each store should hold. */
  get shares(): ReadonlyMap<IndexedStore, number> {
    this.#shares ??= replicaShares(this.index, this.disks, 'replicas')
    return this.#shares
  }

  /** Like `shares`, for bytes. They differ only if a disk caps them. */
  get byteShares(): ReadonlyMap<IndexedStore, number> {
    this.#byteShares ??= replicaShares(this.index, this.disks, 'bytes')
    return this.#byteShares
  }

  get copysets(): readonly Copyset[] {
    this.#copysets ??= groupIntoCopysets(this.index)
    return this.#copysets
  }

  /** The hot thresholds, computed on first use in this round. */
  get heat(): Heat {
    this.#heat ??= new Heat(this.index)
    return this.#heat
  }

  /** Whether the store has been hot long enough to justify action. */
  hasHeatLasted(store: IndexedStore, by?: 'writes'): boolean {
    return this.#hotSpells?.hasLasted(store.id, by) ?? true
  }

  /** Stores that accept replicas, emptiest first by replica count and bytes combined. */
  get targets(): readonly IndexedStore[] {
    if (this.#targets === undefined) {
      const replicas = replicaIdeals(this.shares, 'replicas')
      const bytes = replicaIdeals(this.byteShares, 'bytes')
      const accepting = [...this.index.stores()].filter(isAccepting)
      this.#targets = this.order(
        accepting,
        (store) =>
          store.planned.replicas / Math.max(1, replicas.get(store) ?? 0) +
          store.planned.bytes / Math.max(this.disks.bytesToleranceMin(store), bytes.get(store) ?? 0),
      )
    }
    return this.#targets.ascending
  }

  /** Creates a ranking of stores that is updated as this round plans operators. */
  order(stores: Iterable<IndexedStore>, rank: (store: IndexedStore) => number): StoreOrder {
    const order = new StoreOrder(stores, rank)
    this.#orders.push(order)
    return order
  }

  /** Whether the scheduler is below this round's limits on operators and rejections. */
  hasBudget(scheduler: SchedulerName): boolean {
    const planned = this.#planned.get(scheduler) ?? 0
    const declined = this.#declined.get(scheduler) ?? 0
    return planned < this.settings.limits.operatorsPerRound && declined < DECLINED_MAX
  }

  /** Records a planned operator or a rejection. Returns true for an operator. */
  record(
    scheduler: SchedulerName,
    subject: { readonly shard?: ShardId; readonly store?: StoreId },
    plan: Plan,
  ): boolean {
    if (plan.ok) {
      this.#accept(scheduler, plan.operator)
      return true
    }
    this.decline(scheduler, subject, plan.message, plan.numbers, plan.code)
    return false
  }

  decline(
    scheduler: SchedulerName,
    subject: { readonly shard?: ShardId; readonly store?: StoreId },
    reason: string,
    numbers: Numbers,
    refusal?: PlanRefusalCode,
  ): void {
    this.#declined.set(scheduler, (this.#declined.get(scheduler) ?? 0) + 1)
    const cause = refusal === undefined ? {} : { refusal }
    this.#decisions.push({ scheduler, ...subject, action: null, ...cause, reason, numbers })
  }

  /** Restores the index and returns the results of the round. */
  finish(): { readonly operators: readonly PlannedOperator[]; readonly decisions: readonly Decision[] } {
    for (const operator of this.#operators) this.index.end(operator)
    return { operators: this.#operators, decisions: this.#decisions }
  }

  #accept(scheduler: SchedulerName, operator: PlannedOperator): void {
    this.index.begin(operator)
    this.#operators.push(operator)
    this.#planned.set(scheduler, (this.#planned.get(scheduler) ?? 0) + 1)
    this.#decisions.push(decisionOf(scheduler, operator))
    for (const { shard, replicas, leader } of operator.influence) {
      const entry = this.index.shard(shard)
      const touched = new Set<IndexedStore>(entry?.stores)
      for (const id of leader === undefined ? replicas : [...replicas, leader]) {
        const store = this.index.store(id)
        if (store !== undefined) touched.add(store)
      }
      for (const store of touched) for (const order of this.#orders) order.update(store)
    }
  }
}

/** Describes a planned operator as a decision. */
export function decisionOf(scheduler: SchedulerName, operator: PlannedOperator): Decision {
  const { shard, kind, reason, numbers, steps } = operator
  return { scheduler, shard, action: `${kind}: ${steps.map(stepToText).join('; ')}`, reason, numbers }
}
