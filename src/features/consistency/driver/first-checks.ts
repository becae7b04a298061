/**
 * Tracks the shards that must be compared before a scheduler discards one of their replicas: those without a time of
 * their last comparison, whose replicas may differ (docs/internals/storage.md). An unreachable store is awaited until it is
 * declared down.
 */
import {
  PLACEMENT_SHARD,
  type Shard,
  type ShardId,
  type ShardMap,
  type StoreId,
  shardById,
} from '../../../../shard-map/index.ts'
import type { DriverTaskContext } from '../../../placement/index.ts'
import type { Comparison } from './comparison.ts'

/** The shards of a busy store are exempt for this long. */
const EXEMPT_MS = 15_000
/** So are those of a store that sends heartbeats but has responded to no comparison for this long. It is never declared down. */
const SILENT_MS_MAX = 120_000
/** The limit for attempts that fail for other reasons. */
const ATTEMPTS_MAX = 3

type FirstChecksContext = Pick<DriverTaskContext, 'clock' | 'liveness' | 'livenessOf'>

export class FirstChecks {
  readonly #context: FirstChecksContext
  readonly #requested = new Set<ShardId>()
  readonly #attemptsLeft = new Map<ShardId, number>()
  /** The down stores that a shard was compared without. It needs another comparison if one of them returns. */
  readonly #omitted = new Map<ShardId, readonly StoreId[]>()
  readonly #exemptUntilMs = new Map<StoreId, number>()
  /** The first and the last of each store's consecutive failures to respond. */
  readonly #silences = new Map<StoreId, { readonly firstMs: number; readonly lastMs: number }>()

  constructor(context: FirstChecksContext) {
    this.#context = context
  }

  /** Queues those of the shards that need a comparison, and returns whether there are any. */
  request(shards: readonly Shard[]): boolean {
    const needed = shards.filter((shard) => this.#isNeeded(shard))
    for (const { id } of needed) this.#requested.add(id)
    return needed.length > 0
  }

  /** Returns the queued shards that still need a comparison and can have one now, and dequeues the others. */
  awaited(map: ShardMap): Shard[] {
    return [...this.#requested].flatMap((id) => {
      const shard = shardById(map, id)
      if (shard !== undefined && this.#isReachable(shard) && this.#isNeeded(shard)) return [shard]
      this.#requested.delete(id)
      return []
    })
  }

  /** The number of replicas that must take part. */
  replicasMin({ replicas }: Shard): number {
    return replicas.filter(({ store }) => !this.#isDown(store)).length
  }

  record({ options, skipped, hasVerdict }: Comparison): void {
    const { id, replicas } = options.shard
    const silent = skipped.filter(({ reason }) => reason === 'unreachable').map(({ store }) => store)
    for (const { store } of replicas) if (!silent.includes(store)) this.#silences.delete(store)
    if (!this.#requested.has(id)) return
    const missing = skipped.filter(({ store }) => !this.#isDown(store))
    const unable = missing.filter(({ store, reason }) =>
      reason === 'unreachable' ? this.#recordSilence(store) >= SILENT_MS_MAX : reason === 'busy',
    )
    for (const { store } of unable) this.#exemptUntilMs.set(store, this.#context.clock.nowMs() + EXEMPT_MS)
    if (unable.length > 0 || missing.some(({ reason }) => reason === 'unreachable')) return
    const omitted = skipped.map(({ store }) => store)
    if (hasVerdict && missing.length === 0) this.#omitted.set(id, omitted)
    else this.#attemptsLeft.set(id, (this.#attemptsLeft.get(id) ?? ATTEMPTS_MAX) - 1)
  }

  /** Returns how long the failures have lasted. An outage starts them anew, because no comparison runs during one. */
  #recordSilence(store: StoreId): number {
    const lastMs = this.#context.clock.nowMs()
    const known = this.#silences.get(store)
    const firstMs = known !== undefined && lastMs - known.lastMs < SILENT_MS_MAX / 2 ? known.firstMs : lastMs
    this.#silences.set(store, { firstMs, lastMs })
    return lastMs - firstMs
  }

  #isDown(store: StoreId): boolean {
    return this.#context.livenessOf(store) === 'down'
  }

  #isReachable({ id, replicas }: Shard): boolean {
    const { liveness, livenessOf } = this.#context
    return liveness.led.has(id) && replicas.every(({ store }) => livenessOf(store) !== 'suspect')
  }

  #isNeeded(shard: Shard): boolean {
    const { id, replicas } = shard
    const { clock, liveness } = this.#context
    if (id === PLACEMENT_SHARD || liveness.led.get(id)?.comparedMs !== undefined) return false
    if (this.replicasMin(shard) < 2 || this.#omitted.get(id)?.every((store) => this.#isDown(store))) return false
    const isExempt = replicas.some(({ store }) => clock.nowMs() < (this.#exemptUntilMs.get(store) ?? 0))
    return !isExempt && (this.#attemptsLeft.get(id) ?? ATTEMPTS_MAX) > 0
  }
}
