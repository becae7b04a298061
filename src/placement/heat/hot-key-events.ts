import type { Decision, ShardId } from '../../../shard-map/index.ts'
import type { EventSink } from '../../base/index.ts'

/**
 * Emits rate-limited `hot_key_found` events. A single hot key produces no operator and would otherwise go unnoticed.
 */
const REPEAT_MS = 600_000

export class HotKeyEvents {
  readonly #events: EventSink
  readonly #emittedMs = new Map<ShardId, number>()

  constructor(events: EventSink) {
    this.#events = events
  }

  reset(): void {
    this.#emittedMs.clear()
  }

  record(decisions: readonly Decision[], nowMs: number): void {
    for (const [shard, emittedMs] of this.#emittedMs) if (nowMs - emittedMs >= REPEAT_MS) this.#emittedMs.delete(shard)
    for (const { shard, refusal, numbers } of decisions) {
      if (refusal !== 'single-hot-key' || shard === undefined || this.#emittedMs.has(shard)) continue
      this.#emittedMs.set(shard, nowMs)
      const { hottestKeyShare: keyShare = 0, opsPerSecond = 0 } = numbers
      this.#events.emit({ type: 'hot_key_found', group: shard, data: { keyShare, opsPerSecond } })
    }
  }
}
