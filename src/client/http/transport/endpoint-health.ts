/**
 * Tracks which gateway to prefer. A gateway that is cut off from its cluster still accepts requests, and then holds
 * them until they time out. Slow writes and open streams therefore poll their gateway's readiness.
 */

import { Cancellation } from '../../../base/index.ts'
import { hedge } from './hedge.ts'
import type { Unhealthy } from './messages.ts'
import type { Timers } from './timers.ts'

/** A gateway that served a request this recently receives writes without a readiness probe. */
const TRUST_MS = 5_000
const CHECK_INTERVAL_MS = 1_000
/** Requests that check a gateway within this time share one probe. */
const SHARED_MS = 500

/** A `silent` gateway is an unresponsive one whose probe timed out. One that refuses connections may be draining. */
export type ProbeFailure = Unhealthy | 'silent'

type Probe = (endpoint: string, controller: Cancellation) => Promise<ProbeFailure | 'ready'>

export class EndpointHealth {
  readonly #timers: Timers
  readonly #probe: Probe
  readonly #checks = new Map<string, { readonly result: Promise<ProbeFailure | undefined>; untilMs: number }>()
  #order: readonly string[]
  #trustedUntilMs = Number.NEGATIVE_INFINITY

  constructor(endpoints: readonly string[], timers: Timers, probe: Probe) {
    this.#order = endpoints
    this.#timers = timers
    this.#probe = probe
  }

  /** All endpoints, best first. */
  get order(): readonly string[] {
    return this.#order
  }

  /** The endpoint that can take a write without a probe, if any. */
  get trusted(): string | undefined {
    return this.#order.length === 1 || this.#timers.nowMs() < this.#trustedUntilMs ? this.#order[0] : undefined
  }

  startingWith(endpoint: string | undefined): readonly string[] {
    return endpoint === undefined || endpoint === this.#order[0] ? this.#order : [endpoint, ...this.#except(endpoint)]
  }

  promote(endpoint: string): void {
    this.#order = this.startingWith(endpoint)
    this.#trustedUntilMs = this.#timers.nowMs() + TRUST_MS
  }

  demote(endpoint: string): void {
    if (this.#order[0] === endpoint) this.#trustedUntilMs = Number.NEGATIVE_INFINITY
    this.#order = [...this.#except(endpoint), endpoint]
  }

  /** Calls `unhealthy` after each check that finds a ready replacement for `endpoint`. Returns a stop function. */
  monitor(endpoint: string, unhealthy: (state: ProbeFailure) => void, firstCheckMs = CHECK_INTERVAL_MS): () => void {
    if (this.#order.length === 1) return () => {}
    let isStopped = false
    const check = async (): Promise<void> => {
      const state = await this.#sharedCheck(endpoint)
      if (isStopped) return
      timer = this.#timers.after(CHECK_INTERVAL_MS, () => void check())
      if (state !== undefined) unhealthy(state)
    }
    let timer = this.#timers.after(firstCheckMs, () => void check())
    return () => {
      isStopped = true
      timer.cancel()
    }
  }

  async #sharedCheck(endpoint: string): Promise<ProbeFailure | undefined> {
    const recent = this.#checks.get(endpoint)
    if (recent !== undefined && this.#timers.nowMs() < recent.untilMs) return await recent.result
    const check = { result: this.#check(endpoint), untilMs: Number.POSITIVE_INFINITY }
    this.#checks.set(endpoint, check)
    const state = await check.result
    check.untilMs = this.#timers.nowMs() + SHARED_MS
    return state
  }

  /** If no gateway is ready, leaving this one gains nothing, so it is not reported. */
  async #check(endpoint: string): Promise<ProbeFailure | undefined> {
    const state = await this.#probe(endpoint, new Cancellation())
    if (state === 'ready') return undefined
    const results = await hedge(
      this.#timers,
      this.#except(endpoint),
      SHARED_MS,
      async (other, controller) => ((await this.#probe(other, controller)) === 'ready' ? other : undefined),
      (other) => other !== undefined,
    )
    const replacement = results.at(-1)
    if (replacement === undefined) return undefined
    this.demote(endpoint)
    this.promote(replacement)
    return state
  }

  #except(endpoint: string): string[] {
    return this.#order.filter((other) => other !== endpoint)
  }
}
