/** Allocates item numbers from a queue's counter, and raises the counter if it may have been set back. */
import type { Client, RequestOptions } from '../../../client/index.ts'
import { numberIn, safeCounter } from '../../../protocol/coordination/index.ts'
import { FlotillaError } from '../../../protocol/error-api/index.ts'
import { ignoreFailedCondition, world } from '../../coordination.ts'
import { Counter, isUnsupported } from '../../counter.ts'

/** Allows for concurrent pushes, but keeps concurrent raises from adding up. */
const OVERSHOOT_MAX = 1_000

export class ItemNumbers {
  readonly #client: Client
  readonly #key: string
  readonly #counter: Counter
  #highest = 0

  constructor(client: Client, key: string) {
    this.#client = client
    this.#key = key
    this.#counter = new Counter(client, key)
  }

  /** Returns the last of `count` consecutive numbers. */
  async allocate(count = 1, options: RequestOptions & { readonly idempotencyKey?: string } = {}): Promise<number> {
    const { idempotencyKey, ...request } = options
    const wallMs = world.clock.wallMs()
    // A retry must use the number of its first attempt, however old, so the counter can only be checked beforehand.
    if (idempotencyKey !== undefined) await this.#raise(wallMs, request)
    for (;;) {
      const highest = this.#highest
      const before = (await this.#counter.add(count, options)) - count
      if (idempotencyKey !== undefined || safeCounter(before, highest, wallMs) === before) {
        this.#highest = Math.max(this.#highest, before + count)
        return before + count
      }
      await this.#raise(wallMs, request, safeCounter(before, highest, wallMs))
    }
  }

  async #raise(wallMs: number, request: RequestOptions, minimum = 0): Promise<void> {
    const highest = this.#highest
    for (let target = minimum; ; ) {
      const entry = await this.#client.getEntry(this.#key, request)
      const stored = numberIn(entry?.value)
      target ||= safeCounter(stored, highest, wallMs)
      if (stored >= target || (await this.#trySet(stored, entry?.revision ?? 0, target, request))) {
        this.#highest = Math.max(this.#highest, target)
        return
      }
    }
  }

  /** Compare-and-set works on every cluster, but could lose to the increments of busy producers forever. */
  async #trySet(stored: number, ifRevision: number, target: number, request: RequestOptions): Promise<boolean> {
    const client = this.#client
    const bounds = { min: target, max: target + OVERSHOOT_MAX }
    const result =
      (await client.put(this.#key, String(target), { ...request, ifRevision }).catch(ignoreFailedCondition)) ??
      (await client
        .increment(this.#key, target - stored, { ...request, ...bounds })
        .catch((error: unknown) =>
          error instanceof FlotillaError && isUnsupported(error) ? undefined : ignoreFailedCondition(error),
        ))
    return result !== undefined
  }
}
