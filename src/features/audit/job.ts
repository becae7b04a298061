/** Sends the cluster changes that a storeless gateway has made to the audit log, of which it has no copy. */
import { type Clock, isClusterChange, type Logger, type Timer } from '../../base/index.ts'
import type { EventView } from '../../gateway/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import type { Router } from '../../router/index.ts'

const TIMEOUT_MS = 500
const RETRY_MS = 1_000
/** About as many as the log holds. */
const PENDING_MAX = 1_000

export class ChangeReporter {
  readonly #router: Router
  readonly #clock: Clock
  readonly #logger: Logger
  /** Oldest first. */
  readonly #pending = new Set<EventView>()
  #sending: Promise<void> | undefined
  #retry: Timer | undefined
  #isClosed = false

  constructor(router: Router, clock: Clock, logger: Logger) {
    this.#router = router
    this.#clock = clock
    this.#logger = logger
  }

  readonly report = (events: readonly EventView[]): void => {
    for (const event of events.filter(isClusterChange)) this.#pending.add(event)
    for (const oldest of this.#pending) if (this.#pending.size > PENDING_MAX) this.#pending.delete(oldest)
    if (this.#retry === undefined) this.#send()
  }

  /** Makes a last attempt. Call it before the router closes. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#retry?.cancel()
    await this.#sending
    if (this.#pending.size > 0 && !(await this.#offer()))
      this.#logger.log('warn', `no store added the last ${this.#pending.size} cluster changes to the audit log`)
  }

  #send(): void {
    this.#retry = undefined
    if (this.#isClosed || this.#sending !== undefined || this.#pending.size === 0) return
    this.#sending = this.#offer().then((isAccepted) => {
      this.#sending = undefined
      if (isAccepted) this.#send()
      else if (!this.#isClosed) this.#retry = this.#clock.after(RETRY_MS, () => this.#send())
    })
  }

  /** Offers the pending changes to all stores, so that none that hangs or dies holds them alone. */
  async #offer(): Promise<boolean> {
    const changes = [...this.#pending]
    const { admin } = this.#router
    try {
      const { stores } = await admin.map({ timeoutMs: TIMEOUT_MS, allowsCached: true })
      const members = stores.filter(({ state }) => state !== 'gone' && state !== 'registered')
      await Promise.any(
        members.map(({ id }) => admin.queryDiagnostics(id, 'audit', { changes }, { timeoutMs: TIMEOUT_MS })),
      )
    } catch (error) {
      if (error instanceof FlotillaError || error instanceof AggregateError) return false
      throw error
    }
    for (const change of changes) this.#pending.delete(change)
    return true
  }
}
