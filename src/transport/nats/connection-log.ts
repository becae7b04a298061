/** Logs connection problems, deduplicated across the connections of a process. */
import type { Clock, Logger } from '../../base/index.ts'
import type { TransportError } from '../transport-error.ts'

/** Minimum interval between identical messages. */
export const COMPLAINT_INTERVAL_MS = 30_000
/** Bounds the deduplication table. */
const REMEMBERED_MAX = 100

export class ConnectionLog {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #servers: string
  readonly #toldMs = new Map<string, number>()

  /** `servers` is included in each log record. */
  constructor(clock: Clock, logger: Logger, servers: string) {
    this.#clock = clock
    this.#logger = logger
    this.#servers = servers
  }

  report(level: 'warn' | 'error', what: string, why: TransportError | string): void {
    const reason = typeof why === 'string' ? why : why.message
    const nowMs = this.#clock.nowMs()
    const key = `${what}: ${reason}`
    if (nowMs < (this.#toldMs.get(key) ?? Number.NEGATIVE_INFINITY) + COMPLAINT_INTERVAL_MS) return
    if (this.#toldMs.size >= REMEMBERED_MAX) this.#toldMs.clear()
    this.#toldMs.set(key, nowMs)
    this.#logger.log(level, what, { reason, servers: this.#servers })
  }
}
