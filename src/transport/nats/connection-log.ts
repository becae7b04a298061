/** Logs connection problems, deduplicated across the connections of a process. */
import type { Clock, Logger } from '../../base/index.ts'
import type { TransportError } from '../transport-error.ts'

/** Minimum interval between identical messages. */
export const REPEAT_INTERVAL_MS = 30_000
/** Bounds the deduplication table. */
const ENTRIES_MAX = 100

export class ConnectionLog {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #servers: string
  readonly #loggedMs = new Map<string, number>()

  /** `servers` is included in each log record. */
  constructor(clock: Clock, logger: Logger, servers: string) {
    this.#clock = clock
    this.#logger = logger
    this.#servers = servers
  }

  report(level: 'warn' | 'error', description: string, cause: TransportError | string): void {
    const reason = typeof cause === 'string' ? cause : cause.message
    const nowMs = this.#clock.nowMs()
    const key = `${description}: ${reason}`
    if (nowMs < (this.#loggedMs.get(key) ?? Number.NEGATIVE_INFINITY) + REPEAT_INTERVAL_MS) return
    if (this.#loggedMs.size >= ENTRIES_MAX) this.#loggedMs.clear()
    this.#loggedMs.set(key, nowMs)
    this.#logger.log(level, description, { reason, servers: this.#servers })
  }
}
