/** Supplies the cluster status for `/metrics`. A scrape must stay cheap, and must succeed while the cluster is down. */
import { Cancellation } from '../../../base/index.ts'
import { FlotillaError } from '../../../protocol/index.ts'
import { pause } from '../../delays.ts'
import type { StatusDocument } from '../../documents/index.ts'
import type { GatewayOptions } from '../../options.ts'
import type { Services } from '../../services.ts'
import { viewStatus } from '../cluster/cluster-view.ts'

const FRESH_MS = 5_000
/** A slower query continues in the background, and the next scrape reports its result. */
const WAIT_MS_MAX = 500
const QUERY_MS = 2_000

export class StatusCache {
  readonly #options: GatewayOptions
  #status: StatusDocument | undefined
  #dueMs = Number.NEGATIVE_INFINITY

  constructor(options: GatewayOptions) {
    this.#options = options
  }

  /** Undefined if the status is unknown. */
  async read(services: Services): Promise<StatusDocument | undefined> {
    const { clock } = services
    if (clock.nowMs() >= this.#dueMs) await Promise.race([this.#refresh(services), pause(clock, WAIT_MS_MAX)])
    return this.#status
  }

  async #refresh(services: Services): Promise<void> {
    this.#dueMs = Number.POSITIVE_INFINITY
    try {
      this.#status = await viewStatus({ services, remainingMs: QUERY_MS, signal: new Cancellation() }, this.#options)
    } catch (error) {
      this.#status = undefined
      if (!(error instanceof FlotillaError)) throw error
    } finally {
      this.#dueMs = services.clock.nowMs() + FRESH_MS
    }
  }
}
