/**
 * The hot-store scheduler. It relieves stores whose request or write rate is far above their share. It prefers
 * leadership transfers, which copy no data, and moves a replica only if no transfer helps. It picks the smallest shard
 * that brings the store below its hot threshold, or else the largest that fits on a target. A shard too busy for every
 * target stays, and the decision records why.
 */
import {
  balancingLimit,
  canTakeLeader,
  canTakeReplica,
  isWithinLimits,
  isWorseLeader,
  sourceLimit,
} from '../eligibility.ts'
import { Heat, type HeatDimension } from '../heat.ts'
import { type IndexedShard, type IndexedStore, isAccepting, isInCooldown, isMovable } from '../index-entries.ts'
import { sharingOf, sharingWith } from '../isolation.ts'
import { type Rationale, replaceVoter, replaceVoters, transferLeader } from '../operators/expand.ts'
import { type Numbers, type Plan, type PlanRefusal, refusePlan } from '../operators/operator.ts'
import type { Planning } from '../planning.ts'
import type { StoreOrder } from '../store-order.ts'
import { votersOf } from '../voters.ts'
import { isAllowed, isThrottled, leaderAfter, replacementsInto } from './copyset-move.ts'
import { middleOfLoad } from './split.ts'

const SCHEDULER = 'balance-load'
/** Per round, the limits on hot stores considered and on stores for which no move is found. */
const STORES_MAX = 32
const FAILED_SOURCES_MAX = 4
/** Limit on moves off one store per round, so that their effect is measured before more follow. */
const MOVES_MAX = 4

/** Shards sampled per store and round. Later rounds sample the others. */
const SCANNED_MAX = 1024
/** The number of candidates returned. */
const SEARCHED_MAX = 16

export function planLoadBalance(planning: Planning): void {
  const balance = new LoadBalance(planning)
  for (const dimension of ['ops', 'writes'] as const) {
    let failedSources = 0
    for (const store of balance.hottest(dimension)) {
      for (let moves = 0; moves < MOVES_MAX && balance.isHot(store, dimension); moves++) {
        if (!planning.hasBudget(SCHEDULER)) return
        const plan = balance.plan(store, dimension)
        const subject = plan.ok ? { shard: plan.operator.shard, store: store.id } : { store: store.id }
        if (planning.record(SCHEDULER, subject, plan)) continue
        failedSources++
        break
      }
      if (failedSources === FAILED_SOURCES_MAX) break
    }
  }
}

export class LoadBalance {
  readonly #planning: Planning
  readonly #heat: Heat
  /** Stores by descending headroom. Built lazily, because most rounds have no hot store. */
  readonly #coolest: Partial<Record<HeatDimension, StoreOrder>> = {}
  /** Candidate shards of the current source, cached across moves because a store can have thousands of shards. */
  #cachedCandidates:
    | { readonly of: IndexedStore; readonly by: HeatDimension; readonly shards: readonly IndexedShard[] }
    | undefined

  constructor(planning: Planning) {
    this.#planning = planning
    this.#heat = new Heat(planning.index)
  }

  /** Returns the hot stores for this round, hottest first. Stores that only recently became hot come last. */
  hottest(dimension: HeatDimension): readonly IndexedStore[] {
    const sustainedRank = (store: IndexedStore): number => Number(this.#planning.hasHeatLasted(store))
    return [...this.#planning.index.stores()]
      .filter((store) => isAccepting(store) && this.isHot(store, dimension))
      .sort(
        (a, b) =>
          sustainedRank(b) - sustainedRank(a) ||
          this.#heat.excess(b, dimension) - this.#heat.excess(a, dimension) ||
          (a.id < b.id ? -1 : 1),
      )
      .slice(0, STORES_MAX)
  }

  isHot(store: IndexedStore, dimension: HeatDimension): boolean {
    return this.#heat.excess(store, dimension) > 0
  }

  /** Plans the next transfer or move that reduces the store's load. */
  plan(store: IndexedStore, dimension: HeatDimension): Plan {
    const heat = this.#heat
    const planning = this.#planning
    const excess = heat.excess(store, dimension)
    const numbers = {
      [dimension === 'ops' ? 'opsPerSecond' : 'writesPerSecond']: store.planned[dimension],
      idealPerSecond: heat.ideal(store, dimension),
      hotLinePerSecond: heat.threshold(store, dimension),
    }
    if (excess <= 0) return refusePlan('nothing-to-do', `store ${store.id} is below its hot threshold`, numbers)
    if (!planning.hasHeatLasted(store))
      return refusePlan(
        'too-soon',
        `store ${store.id} only recently became hot, or its load is already falling`,
        numbers,
      )
    const shards = this.#candidates(store, dimension, excess)
    let refusal: PlanRefusal | undefined
    // Try leadership transfers before replica moves. For each, prefer targets that stay well below their threshold, so
    // that the load need not move again, then accept any target that is clearly less loaded than the source.
    const headrooms = [this.#coolHeadroom(dimension), this.#relativeHeadroom(dimension, store)]
    for (const cool of dimension === 'ops' ? [planTransfer, planMove] : [planMove]) {
      for (const headroom of headrooms) {
        for (const entry of shards) {
          const move = { ...numbers, shard: entry[dimension] }
          const plan = cool({ planning, heat, entry, from: store, dimension, headroom, numbers: move })
          if (plan?.ok) return plan
          refusal ??= plan
        }
      }
    }
    const hottest = shards.reduce<IndexedShard | undefined>(
      (best, entry) => (best === undefined || entry[dimension] > best[dimension] ? entry : best),
      undefined,
    )
    if (hottest !== undefined && hottest[dimension] > excess / 2) {
      const middle = middleOfLoad(hottest.shard, hottest.statistics.keySamples, planning.settings)
      if (!middle.ok && middle.code === 'single-hot-key') {
        return refusePlan('single-hot-key', `store ${store.id} is hot: ${middle.message}`, {
          ...numbers,
          ...middle.numbers,
        })
      }
    }
    return refusePlan('no-target', refusal?.message ?? `no shard of store ${store.id} can move now`, numbers)
  }

  #candidates(store: IndexedStore, dimension: HeatDimension, excess: number): readonly IndexedShard[] {
    const before = this.#cachedCandidates
    const isCached = before?.of === store && before.by === dimension
    const shards = isCached
      ? reorderCandidates(before.shards, dimension, excess)
      : hotShardCandidates(store, dimension, excess, this.#planning.round)
    if (!isCached) this.#cachedCandidates = { of: store, by: dimension, shards }
    return shards
  }

  #coolHeadroom(dimension: HeatDimension): Headroom {
    const of = (to: IndexedStore): number => this.#heat.headroom(to, dimension)
    return { of, ...lazily(() => this.#free(dimension)) }
  }

  #relativeHeadroom(dimension: HeatDimension, from: IndexedStore): Headroom {
    const of = (to: IndexedStore): number => this.#heat.relativeHeadroom(to, dimension, from)
    const byHeadroom = (): readonly IndexedStore[] => {
      const headrooms: { readonly store: IndexedStore; readonly headroom: number }[] = []
      for (const store of this.#free(dimension)) {
        const headroom = of(store)
        if (headroom > 0) headrooms.push({ store, headroom })
      }
      return headrooms.sort((a, b) => b.headroom - a.headroom).map(({ store }) => store)
    }
    return { of, ...lazily(byHeadroom) }
  }

  /** Stores below their operator limits, by descending headroom. */
  #free(dimension: HeatDimension): readonly IndexedStore[] {
    const { index, settings } = this.#planning
    this.#coolest[dimension] ??= this.#planning.order(
      [...index.stores()].filter(isAccepting),
      (store) => -this.#heat.headroom(store, dimension),
    )
    return this.#coolest[dimension].ascending.filter((store) => isWithinLimits(store, settings))
  }
}

/** A measure of how much additional load each store can take. */
interface Headroom {
  readonly of: (to: IndexedStore) => number
  /** Stores that can receive a replica within their operator limits, by descending headroom. */
  readonly byHeadroom: () => readonly IndexedStore[]
}

/** Builds the list lazily, because many searches finish without it. */
function lazily(list: () => readonly IndexedStore[]): Pick<Headroom, 'byHeadroom'> {
  let cached: readonly IndexedStore[] | undefined
  return {
    byHeadroom: () => {
      cached ??= list()
      return cached
    },
  }
}

interface MoveCandidate {
  readonly planning: Planning
  readonly heat: Heat
  readonly entry: IndexedShard
  readonly from: IndexedStore
  readonly dimension: HeatDimension
  readonly headroom: Headroom
  readonly numbers: Numbers
}

function planTransfer({ planning, entry, from, headroom, numbers }: MoveCandidate): Plan | undefined {
  if (isInCooldown(entry, 'leader', planning.nowMs, planning.settings)) return undefined
  let best: IndexedStore | undefined
  for (const store of entry.stores) {
    if (
      !canTakeLeader(store, entry, planning.settings) ||
      isWorseLeader(store, entry, planning.settings) ||
      headroom.of(store) < entry.ops
    )
      continue
    if (best === undefined || headroom.of(store) > headroom.of(best)) best = store
  }
  if (best === undefined) return undefined
  const reason = `store ${from.id} serves more than its share of requests, and ${best.id} has spare capacity`
  return transferLeader(entry, best, {
    scheduler: SCHEDULER,
    reason,
    numbers: { ...numbers, targetOpsPerSecond: best.planned.ops },
  })
}

function planMove({ planning, heat, entry, from, dimension, headroom, numbers }: MoveCandidate): Plan {
  const { settings } = planning
  const limit = balancingLimit(planning.index) ?? sourceLimit(from, settings)
  if (limit !== undefined) return limit
  if (isInCooldown(entry, 'replica', planning.nowMs, settings)) {
    return refusePlan('too-soon', `shard ${entry.shard.id} is in cooldown after a recent replica move`, numbers)
  }
  const isLeader = entry.leader === from
  const staying = votersOf(entry, from)
  const sharingMax = sharingOf(votersOf(entry)) - sharingOf(staying)
  const moves = { leader: isLeader && dimension !== 'ops', replica: dimension !== 'writes' }
  let best: IndexedStore | undefined
  for (const store of headroom.byHeadroom()) {
    if (headroom.of(store) < entry[dimension]) break
    if (!canTakeReplica(store, entry, settings) || sharingWith(store, staying) > sharingMax) continue
    if (!heat.allows(store, entry, moves) || !planning.disks.hasRoom(store, entry.statistics.bytes)) continue
    best = store
    break
  }
  if (best === undefined) {
    const message = `no store has spare capacity for shard ${entry.shard.id} (${entry[dimension]} operations per second)`
    return refusePlan('no-target', message, numbers)
  }
  const reason = `store ${from.id} ${dimension === 'ops' ? 'serves' : 'writes'} more than its share, and ${best.id} has spare capacity`
  const rationale: Rationale = { scheduler: SCHEDULER, reason, numbers }
  return planCopysetMove(planning, entry, from, best, rationale) ?? replaceVoter(entry, from, best, settings, rationale)
}

/** Extends a move to the target's whole copyset if that is still being filled, so that the copies are needed anyway. */
function planCopysetMove(
  planning: Planning,
  entry: IndexedShard,
  source: IndexedStore,
  target: IndexedStore,
  rationale: Rationale,
): Plan | undefined {
  const { copysets, shares, index, settings } = planning
  const surplus = (store: IndexedStore): number =>
    store.planned.replicas - (shares.get(store) ?? 0) * index.dataShardCount
  const replacements = replacementsInto(copysets.find((set) => set.includes(target)) ?? [], entry, (store) =>
    store === source ? Number.MAX_VALUE : surplus(store),
  )
  if (replacements.length < 2 || !replacements.some(({ from }) => from === source)) return undefined
  if (!replacements.every(({ from, to }) => surplus(from) >= 1 && surplus(to) <= -1)) return undefined
  const leader = leaderAfter(planning, entry, replacements)
  if (leader === undefined || !isAllowed(planning, entry, replacements)) return undefined
  return isThrottled(planning, replacements)
    ? refusePlan('store-limit', `the move of shard ${entry.shard.id} into a copyset waits for running operators`)
    : replaceVoters(entry, replacements, leader, settings, rationale)
}

/**
 * Selects the shards of a hot store that load balancing should try to move. It uses a single top-k pass instead of
 * sorting, because a round handles many stores with up to thousands of shards each.
 *
 * Returns candidates in order of preference: shards that remove the whole excess, smallest first, then the others,
 * largest first. Some of the others are always included, because the first kind may be too busy for every target.
 */
function hotShardCandidates(
  store: IndexedStore,
  dimension: HeatDimension,
  excess: number,
  round: number,
): readonly IndexedShard[] {
  const sufficient = new Best((a, b) => a[dimension] - b[dimension] || a.shard.id - b.shard.id)
  const others = new Best((a, b) => b[dimension] - a[dimension] || a.shard.id - b.shard.id)
  const offer = (entry: IndexedShard): void => {
    const load = entry[dimension]
    if (load > 0) (load >= excess ? sufficient : others).offer(entry)
  }
  const sets = dimension === 'writes' ? [store.followed, store.led] : [store.led]
  // Sample both sets proportionally. Oversampling leaders would move them away for write load that followers cause.
  const part = SCANNED_MAX / sets.reduce((sum, { size }) => sum + size, 1)
  for (const set of sets) set.visitSome(Math.ceil(set.size * Math.min(1, part)), round, offer)
  return inOrder(sufficient.found, others.found)
}

/** Reorders the candidates after a move has reduced the excess. */
function reorderCandidates(
  shards: readonly IndexedShard[],
  dimension: HeatDimension,
  excess: number,
): readonly IndexedShard[] {
  const movable = shards.filter(isMovable).sort((a, b) => b[dimension] - a[dimension] || a.shard.id - b.shard.id)
  const sufficient = movable.filter((entry) => entry[dimension] >= excess).reverse()
  return inOrder(sufficient, movable.slice(sufficient.length))
}

function inOrder(sufficient: readonly IndexedShard[], others: readonly IndexedShard[]): readonly IndexedShard[] {
  const preferred = sufficient.slice(0, Math.max(SEARCHED_MAX / 2, SEARCHED_MAX - others.length))
  return [...preferred, ...others.slice(0, SEARCHED_MAX - preferred.length)]
}

/** Keeps the best `SEARCHED_MAX` movable shards, best first. */
class Best {
  readonly found: IndexedShard[] = []
  readonly #compare: (a: IndexedShard, b: IndexedShard) => number

  constructor(compare: (a: IndexedShard, b: IndexedShard) => number) {
    this.#compare = compare
  }

  offer(entry: IndexedShard): void {
    const { found } = this
    const last = found[SEARCHED_MAX - 1]
    // The comparison is cheaper than `isMovable` and rejects most shards.
    if ((last !== undefined && this.#compare(entry, last) >= 0) || !isMovable(entry)) return
    if (last !== undefined) found.pop()
    let index = found.length
    while (index > 0 && this.#compare(entry, found[index - 1] as IndexedShard) < 0) index--
    found.splice(index, 0, entry)
  }
}
