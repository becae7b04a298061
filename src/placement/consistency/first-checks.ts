/**
 * Tracks the shards that must be compared before a scheduler discards one of their replicas: those that release 0.5.0
 * or older has written since their last comparison. A shard that cannot be compared does not wait.
 */
import {
  PLACEMENT_SHARD,
  type Shard,
  type ShardId,
  type ShardMap,
  type StoreId,
  shardById,
} from '../../../shard-map/index.ts'
import type { Clock } from '../../base/index.ts'
import type { ComparisonDocument, NoHashReason } from '../../protocol/index.ts'
import type { Liveness } from '../liveness.ts'

/** These affect all shards of a store, which are then exempt for `EXEMPT_MS`. */
const STORE_REASONS: readonly NoHashReason[] = ['unreachable', 'upgrade-required', 'busy']
const EXEMPT_MS = 15_000
/** The limit for attempts that fail for other reasons. */
const ATTEMPTS_MAX = 3

interface Context {
  readonly clock: Clock
  readonly liveness: Pick<Liveness, 'led'>
}

export class FirstChecks {
  readonly #context: Context
  readonly #requested = new Set<ShardId>()
  readonly #attemptsLeft = new Map<ShardId, number>()
  readonly #exemptUntilMs = new Map<StoreId, number>()

  constructor(context: Context) {
    this.#context = context
  }

  /** Queues those of the shards that need a comparison, and returns whether there are any. */
  request(shards: readonly Shard[]): boolean {
    const needed = shards.filter((shard) => this.#isNeeded(shard))
    for (const { id } of needed) this.#requested.add(id)
    return needed.length > 0
  }

  /** Returns the queued shards that still need a comparison and have a known leader, and dequeues the others. */
  awaited(map: ShardMap): Shard[] {
    return [...this.#requested].flatMap((id) => {
      const shard = shardById(map, id)
      if (shard !== undefined && this.#context.liveness.led.has(id) && this.#isNeeded(shard)) return [shard]
      this.#requested.delete(id)
      return []
    })
  }

  record(id: ShardId, isComplete: boolean, skipped: ComparisonDocument['skipped']): void {
    if (!this.#requested.has(id)) return
    const unable = skipped.filter(({ reason }) => STORE_REASONS.includes(reason))
    for (const { store } of unable) this.#exemptUntilMs.set(store, this.#context.clock.nowMs() + EXEMPT_MS)
    if (unable.length === 0)
      this.#attemptsLeft.set(id, isComplete ? 0 : (this.#attemptsLeft.get(id) ?? ATTEMPTS_MAX) - 1)
  }

  #isNeeded({ id, replicas }: Shard): boolean {
    const { clock, liveness } = this.#context
    if (id === PLACEMENT_SHARD || replicas.length < 2 || liveness.led.get(id)?.comparedMs !== undefined) return false
    const isExempt = replicas.some(({ store }) => clock.nowMs() < (this.#exemptUntilMs.get(store) ?? 0))
    return !isExempt && (this.#attemptsLeft.get(id) ?? ATTEMPTS_MAX) > 0
  }
}
