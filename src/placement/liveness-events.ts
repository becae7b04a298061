/** Emits events when a store's liveness changes. Events start only after this leader has seen the store as up. */
import type { EventSink } from '../base/index.ts'

type Liveness = 'up' | 'suspect' | 'down'

export class LivenessEvents {
  readonly #events: EventSink
  readonly #known = new Map<string, Liveness>()

  constructor(events: EventSink) {
    this.#events = events
  }

  /** Discards the observed states after a leadership change. */
  reset(): void {
    this.#known.clear()
  }

  record(store: string, state: Liveness): void {
    const before = this.#known.get(store)
    if (before === state || (before === undefined && state !== 'up')) return
    this.#known.set(store, state)
    if (before === undefined) return
    if (state === 'up') this.#events.emit({ type: 'store_up', peer: store })
    else if (state === 'suspect') this.#events.emit({ type: 'store_suspected', peer: store })
    else this.#events.emit({ type: 'store_down', peer: store })
  }
}
