/**
 * The first stage of replica balancing, which moves shards into copysets. It uses the cost model of single moves and
 * never raises the sum of squared deviations. Single moves remove any imbalance that remains.
 */
import type { Copyset } from '../copysets.ts'
import { sourceLimit } from '../eligibility.ts'
import type { IndexedShard, IndexedStore } from '../index-entries.ts'
import { type Replacement, replaceVoters } from '../operators/expand.ts'
import { type Plan, refusePlan } from '../operators/operator.ts'
import { type Planning, SCANNED_MAX } from '../planning.ts'
import { isAllowed, isThrottled, leaderAfter, replacementsInto } from './copyset-move.ts'
import type { Amount, Exchange } from './exchange.ts'

const SCHEDULER = 'balance-replicas'
/** Shards evaluated per move, store and role. */
const CANDIDATES_MAX = 16
const SOURCES_MAX = 6
/** A pass stops after this many sets without a possible move. */
const FAILED_SETS_MAX = 8
/** Smaller gains are rounding errors. */
const GAIN_MIN = 1e-15

/** The measures of `ReplicaBalance`. */
interface Balance {
  sources(amount: Amount): readonly IndexedStore[]
  fullness(store: IndexedStore, amount: Amount): number
  exchange(from: IndexedStore, to: IndexedStore, amount: Amount): Exchange
  plan(from: IndexedStore, amount: Amount, strategy: 'trade'): Plan
}

interface Move {
  readonly entry: IndexedShard
  readonly replacements: readonly Replacement[]
  readonly leader: IndexedStore
  /** Compared lexicographically; higher is better. */
  readonly rank: readonly number[]
}

export class CopysetBalance {
  readonly #planning: Planning
  readonly #balance: Balance
  readonly #targets: readonly Copyset[]
  /** The members of complete sets. */
  readonly #grouped: ReadonlySet<IndexedStore>
  #isAnyInTransit: boolean
  #hasSingleMove: boolean | undefined

  constructor(planning: Planning, balance: Balance) {
    const { copysets, settings, index } = planning
    this.#planning = planning
    this.#balance = balance
    this.#targets = copysets.some((set) => set.length > 1) ? copysets : []
    this.#grouped = new Set(copysets.filter((set) => set.length === settings.replicas).flat())
    this.#isAnyInTransit = [...index.stores()].some(({ receiving }) => receiving > 0)
  }

  /** Plans moves, into the emptiest set first. Returns whether any was planned or only waits for an operator limit. */
  run(amount: Amount): boolean {
    const planning = this.#planning
    const fullness = (set: Copyset): number => Math.min(...set.map((store) => this.#balance.fullness(store, amount)))
    const hasSources = this.#balance.sources(amount).length > 0
    const open = new Set(this.#targets.filter((set) => hasSources || withOutsidePeers(set).length > 0))
    let isActive = false
    for (let failed = 0; open.size > 0 && failed < FAILED_SETS_MAX && planning.hasBudget(SCHEDULER);) {
      const set = [...open].reduce((best, each) => (fullness(each) < fullness(best) ? each : best))
      const plan = this.#planInto(set, this.#candidates(set, amount), amount)
      if (plan === undefined) failed++
      else isActive = true
      if (plan !== undefined && planning.record(SCHEDULER, {}, plan)) this.#isAnyInTransit = true
      else open.delete(set)
    }
    return isActive
  }

  /** The best move of one of the store's shards, for `explain`. */
  planFrom(store: IndexedStore, amount: Amount): Plan | undefined {
    if (!this.#balance.sources(amount).includes(store)) return undefined
    for (const set of this.#targets) {
      const plan = set.includes(store) ? undefined : this.#planInto(set, this.#sample(store, CANDIDATES_MAX), amount)
      if (plan !== undefined) return plan
    }
    return undefined
  }

  /** Samples the shards that are partly in the set, and those of the fullest stores. */
  #candidates(set: Copyset, amount: Amount): ReadonlySet<IndexedShard> {
    const { settings } = this.#planning
    const sources = this.#balance.sources(amount).filter((store) => !set.includes(store))
    sources.sort((a, b) => this.#balance.fullness(b, amount) - this.#balance.fullness(a, amount))
    const isPartial = ({ stores }: IndexedShard): boolean => set.some((store) => !stores.includes(store))
    return new Set([
      ...withOutsidePeers(set).flatMap((store) =>
        this.#sample(store, SCANNED_MAX)
          .filter(isPartial)
          .slice(0, 2 * CANDIDATES_MAX),
      ),
      ...sources
        .filter((store, i) => i === 0 || sourceLimit(store, settings) === undefined)
        .slice(0, SOURCES_MAX)
        .flatMap((store) => this.#sample(store, CANDIDATES_MAX)),
    ])
  }

  #sample({ followed, led, planned }: IndexedStore, max: number): IndexedShard[] {
    const turn = this.#planning.round + planned.replicas
    const sample: IndexedShard[] = []
    for (const shards of [followed, led]) shards.visitSome(max, turn, (entry) => sample.push(entry))
    return sample
  }

  #planInto(set: Copyset, candidates: Iterable<IndexedShard>, amount: Amount): Plan | undefined {
    let best: Move | undefined
    for (const entry of candidates) {
      const move = this.#evaluate(entry, set, amount)
      if (move !== undefined && (best === undefined || outranks(move, best))) best = move
    }
    if (best === undefined) return undefined
    const { entry, replacements, leader } = best
    const name = `the copyset ${set.map(({ id }) => id).join(', ')}`
    if (isThrottled(this.#planning, replacements))
      return refusePlan('store-limit', `the next move into ${name} waits for running operators`)
    const most = Math.max(...replacements.map(({ from }) => from.planned[amount]))
    const least = Math.min(...replacements.map(({ to }) => to.planned[amount]))
    return replaceVoters(entry, replacements, leader, this.#planning.settings, {
      scheduler: SCHEDULER,
      reason: `${most} ${amount} on the fullest source, and ${least} on the emptiest target in ${name}`,
      numbers: { [`${amount}From`]: most, [`${amount}To`]: least, bytes: entry.statistics.bytes },
    })
  }

  #evaluate(entry: IndexedShard, set: Copyset, amount: Amount): Move | undefined {
    const planning = this.#planning
    const balance = this.#balance
    const replacements = replacementsInto(set, entry, (store) => balance.fullness(store, amount))
    if (replacements.length === 0) return undefined
    const { bytes } = entry.statistics
    const byCount = effectOf(
      replacements.map(({ from, to }) => balance.exchange(from, to, 'replicas')),
      1,
    )
    const byBytes = effectOf(
      replacements.map(({ from, to }) => balance.exchange(from, to, 'bytes')),
      bytes,
    )
    const [own, other] = amount === 'replicas' ? [byCount, byBytes] : [byBytes, byCount]
    const isPartial = replacements.length < set.length
    const isHarmless = own.staysWithin && other.staysWithin && own.gain + other.gain > -GAIN_MIN
    const isUseful =
      this.#improvesBalance(own, other, isPartial) || (isPartial && isHarmless && this.#mayRegroup(entry, replacements))
    if (!isUseful || !isAllowed(planning, entry, replacements)) return undefined
    if (entry.statistics.movedFrom === undefined && !this.#isRebalancing()) return undefined
    const leader = leaderAfter(planning, entry, replacements)
    if (leader === undefined) return undefined
    // The best size closes the gaps in count and bytes together. Sizes within a tenth of it count as equal.
    const bytesWanted = Math.max(1, byBytes.gap / Math.max(1, byCount.gap))
    const misfit = Math.floor((10 * Math.abs(bytes - bytesWanted)) / bytesWanted)
    const leaderGap = (entry.leader?.planned.leaders ?? 0) - leader.planned.leaders
    const rank = [
      -replacements.length,
      isThrottled(planning, replacements) ? 0 : 1,
      Math.fround(own.gain),
      -misfit,
      leaderGap,
    ]
    return { entry, replacements, leader, rank }
  }

  /** Copysets only direct a rebalance that single moves would start too, so an upgrade alone moves no replica. */
  #isRebalancing(): boolean {
    if (this.#isAnyInTransit) return true
    this.#hasSingleMove ??= (['replicas', 'bytes'] as const).some((amount) =>
      this.#balance
        .sources(amount)
        .slice(0, SOURCES_MAX)
        .some((from) => this.#balance.plan(from, amount, 'trade').ok),
    )
    return this.#hasSingleMove
  }

  /**
   * A shard that is partly in the set may overshoot a tolerance. A store that completes a set takes its replicas from
   * stores outside it, which then receive the surplus of the set's older members.
   */
  #improvesBalance(own: Effect, other: Effect, isPartial: boolean): boolean {
    if (!own.helps || own.gain < GAIN_MIN || other.gain < -own.gain / 2) return false
    const isDirect = own.isDirect && own.staysWithin && other.staysWithin
    return isDirect || isPartial || (own.staysWithin && !this.#isAnyInTransit)
  }

  /**
   * Without an imbalance, only shards that balancing has left between complete sets are moved, and never back. An
   * upgrade or a manual move therefore causes no regrouping.
   */
  #mayRegroup({ statistics: { movedFrom } }: IndexedShard, replacements: readonly Replacement[]): boolean {
    if (movedFrom === undefined) return false
    return replacements.every(
      ({ from, to }) => this.#grouped.has(from) && this.#grouped.has(to) && !movedFrom.includes(to.id),
    )
  }
}

function withOutsidePeers(set: Copyset): IndexedStore[] {
  return set.filter(({ peers }) => (peers?.size ?? 0) > set.filter(({ id }) => peers?.has(id)).length)
}

type Effect = ReturnType<typeof effectOf>

/** Combines the exchanges of one move in one dimension. */
function effectOf(exchanges: readonly Exchange[], moved: number) {
  return {
    gain: exchanges.reduce((sum, each) => sum + each.gain(moved), 0),
    gap: exchanges.reduce((sum, { gap }) => sum + gap, 0),
    helps: exchanges.some(({ helps }) => helps),
    isDirect: exchanges.every((each) => each.isDirect(moved)),
    staysWithin: exchanges.every((each) => each.staysWithin(moved)),
  }
}

function outranks({ rank }: Move, other: Move): boolean {
  const i = rank.findIndex((value, position) => value !== other.rank[position])
  return (rank[i] ?? 0) > (other.rank[i] ?? 0)
}
