/**
 * Audits authentication and authorisation failures on admin routes. Events are rate-limited and carry a suppressed
 * count, so that an attacker cannot flood the history.
 */
import type { Clock, EventSink } from '../../base/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { callerOf } from '../http/caller.ts'
import type { Exchange } from '../http/exchange.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'

/** The burst size of the rate limit. */
const BURST = 10
const INTERVAL_MS = 1_000
/** Longer than any real route. Bounds the size of an event. */
const AUDIT_PATH_CHARS_MAX = 256

export class DenialAudit {
  readonly #clock: Clock
  readonly #events: EventSink
  #credit = BURST
  #sinceMs: number
  #suppressed = 0

  constructor(clock: Clock, events: EventSink) {
    this.#clock = clock
    this.#events = events
    this.#sinceMs = clock.nowMs()
  }

  /** `error` ended the exchange before its handler. */
  note(exchange: Exchange, route: RouteDefinition, error: unknown): void {
    if (route.tag !== 'operating' || !(error instanceof FlotillaError)) return
    const status = error.code === 'UNAUTHENTICATED' ? 401 : error.code === 'PERMISSION_DENIED' ? 403 : undefined
    if (status === undefined) return
    // This is how the console learns that it needs a token.
    if (status === 401 && route.operationId === 'showAccess' && exchange.requestHeaders.authorization === undefined)
      return
    if (!this.#mayEmit()) {
      this.#suppressed++
      return
    }
    const untold = this.#suppressed === 0 ? {} : { untold: this.#suppressed }
    this.#events.emit({ type: 'admin_refused', data: { ...auditFields(exchange, route, status), ...untold } })
    this.#suppressed = 0
  }

  #mayEmit(): boolean {
    const nowMs = this.#clock.nowMs()
    this.#credit = Math.min(BURST, this.#credit + (nowMs - this.#sinceMs) / INTERVAL_MS)
    this.#sinceMs = nowMs
    if (this.#credit < 1) return false
    this.#credit--
    return true
  }
}

/** The fields that the events of denied and of completed admin requests share. */
export function auditFields(exchange: Exchange, route: RouteDefinition, status: number) {
  const { path } = exchange.target.kind === 'path' ? exchange.target : route
  return { action: route.operationId, path: path.slice(0, AUDIT_PATH_CHARS_MAX), status, ...callerOf(exchange) }
}
