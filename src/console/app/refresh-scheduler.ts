/**
 * Schedules refreshes: shortly after a cluster event, and periodically because not every change has an event. Pauses
 * while the tab is hidden. A cooldown follows each refresh, which only the user or a broken stream can end early.
 */
import type { Client } from '../api/client.ts'
import { follow, type StreamState } from '../api/stream.ts'
import type { World } from '../world.ts'

const AFTER_EVENT_MS = 150
const INTERVAL_MS_MIN = 700
const POLL_MS = 4_000
/** Waits this multiple of the last refresh's duration, which limits the load on a large cluster. */
const COOLDOWN_FACTOR = 4
const COOLDOWN_MS_MAX = 30_000
/** The shorter interval while operators are running. */
const BUSY_MS = 1_200

/** The console's own requests can emit these events, so they must not trigger a refresh. */
const REQUEST_EVENTS: ReadonlySet<string> = new Set([
  'admin_action',
  'admin_refused',
  'range_deleted',
  'request_failed',
])

export class RefreshScheduler {
  state: StreamState = 'connecting'
  readonly #world: World
  readonly #refresh: () => Promise<boolean>
  readonly #follow: () => (() => void) | undefined
  #stopFollowing: (() => void) | undefined
  #cancelNext: (() => void) | undefined
  #isRefreshing = false
  #isStopped = false
  #isRefreshQueued = false
  #isUrgent = false
  #isCooledDown = false
  #pollMs = POLL_MS
  #mayFollow = false

  /** `refresh` refreshes the view, and returns whether operators are running. `changed` reports the stream's state. */
  constructor(client: Client, world: World, refresh: () => Promise<boolean>, changed: (hasBroken: boolean) => void) {
    this.#world = world
    this.#refresh = refresh
    this.#follow = () => {
      if (!this.#mayFollow || this.#isStopped || document.hidden) return undefined
      return follow(client, world, 'events?format=sse&level=info', {
        take: (messages) => {
          if (messages.some(({ type }) => !REQUEST_EVENTS.has(type))) this.refreshSoon()
        },
        state: (state) => {
          // A broken stream is the first sign that the store has died.
          const hasBroken = this.state === 'live' && state === 'lost'
          if (hasBroken) this.refreshNow()
          this.state = state
          changed(hasBroken)
        },
      })
    }
    document.addEventListener('visibilitychange', this.#visible)
    this.refreshNow()
  }

  /** Only polling is used until this is called, because events require the admin role. */
  followEvents(): void {
    this.#mayFollow = true
    this.#stopFollowing ??= this.#follow()
  }

  stop(): void {
    this.#isStopped = true
    this.#stopFollowing?.()
    this.#cancelNext?.()
    document.removeEventListener('visibilitychange', this.#visible)
  }

  get isRefreshing(): boolean {
    return this.#isRefreshing
  }

  /** A refresh that is running may have read too early, so another follows it without a cooldown. */
  refreshNow(): void {
    this.#isRefreshQueued = true
    this.#isUrgent = true
    if (!this.#isRefreshing) this.#schedule(0)
  }

  /** Any number of calls lead to one refresh, after the cooldown. */
  refreshSoon(): void {
    if (this.#isCooledDown && !this.#isRefreshQueued) this.#schedule(AFTER_EVENT_MS)
    this.#isRefreshQueued = true
  }

  /** Browsers limit connections per host across all tabs, so a hidden tab closes its stream. */
  readonly #visible = (): void => {
    this.#stopFollowing?.()
    this.#stopFollowing = this.#follow()
    if (!document.hidden) this.refreshNow()
  }

  #schedule(delayMs: number, next = (): void => void this.#run()): void {
    this.#cancelNext?.()
    if (!this.#isStopped) this.#cancelNext = this.#world.after(delayMs, next)
  }

  async #run(): Promise<void> {
    // The visibility handler refreshes as soon as the tab is shown again.
    if (document.hidden) return
    this.#isRefreshing = true
    this.#isRefreshQueued = false
    this.#isUrgent = false
    this.#isCooledDown = false
    const startMs = this.#world.nowMs()
    try {
      this.#pollMs = (await this.#refresh()) ? BUSY_MS : POLL_MS
    } finally {
      this.#isRefreshing = false
    }
    const tookMs = this.#world.nowMs() - startMs
    const cooldownMs = this.#isUrgent
      ? 0
      : Math.max(INTERVAL_MS_MIN, Math.min(COOLDOWN_MS_MAX, COOLDOWN_FACTOR * tookMs))
    this.#schedule(cooldownMs, () => {
      this.#isCooledDown = true
      this.#schedule(this.#isRefreshQueued ? 0 : Math.max(0, this.#pollMs - cooldownMs))
    })
  }
}
