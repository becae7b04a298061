import type { Decision, ShardId } from '../../shard-map/index.ts'
import type { EventSink } from '../base/index.ts'

/**
 * Emits rate-limited `hot_key_found` events. A single hot key produces no operator and would otherwise go unnoticed.
 */
const REPEAT_MS = 600_000

export class HotKeyEvents {
  readonly #events: EventSink
  readonly #toldMs = new Map<ShardId, number>()

  constructor(events: EventSink) {
    this.#events = events
  }

  forgetAll(): void {
    this.#toldMs.clear()
  }

  note(decisions: readonly Decision[], nowMs: number): void {
    for (const [shard, toldMs] of this.#toldMs) if (nowMs - toldMs >= REPEAT_MS) this.#toldMs.delete(shard)
    for (const { shard, refusal, numbers } of decisions) {
      if (refusal !== 'single-hot-key' || shard === undefined || this.#toldMs.has(shard)) continue
      this.#toldMs.set(shard, nowMs)
      const { hottestKeyShare: keyShare = 0, opsPerSecond = 0 } = numbers
      this.#events.emit({ type: 'hot_key_found', group: shard, data: { keyShare, opsPerSecond } })
    }
  }
}
