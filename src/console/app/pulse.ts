/**
 * Schedules refreshes: shortly after a cluster event, and periodically because not every change has an event. Pauses
 * while the tab is hidden.
 */
import type { Client } from '../api/client.ts'
import { follow, type StreamState } from '../api/stream.ts'
import type { World } from '../world.ts'

const AFTER_EVENT_MS = 150
const AT_MOST_EVERY_MS = 700
const ANYWAY_MS = 4_000
/** Waits this multiple of the last refresh's duration, which limits the load on a large cluster. */
const REST_FACTOR = 4
const REST_MS_MAX = 30_000
/** The shorter interval while operators are running. */
const BUSY_MS = 1_200

/** The console's own requests can emit these events, so they must not trigger a refresh. */
const ABOUT_REQUESTS: ReadonlySet<string> = new Set(['admin_action', 'admin_refused', 'request_failed'])

export class Pulse {
  state: StreamState = 'connecting'
  readonly #world: World
  readonly #beat: () => Promise<boolean>
  readonly #follow: () => () => void
  #stopFollowing: (() => void) | undefined
  #cancelNext: (() => void) | undefined
  #isBeating = false
  #isStopped = false
  #again = false
  #lastMs = 0
  #anywayMs = ANYWAY_MS

  /** `beat` refreshes the view, and returns whether operators are running. */
  constructor(client: Client, world: World, beat: () => Promise<boolean>, changed: () => void) {
    this.#world = world
    this.#beat = beat
    this.#follow = () =>
      follow(client, world, 'events?format=sse&level=info', {
        take: (messages) => {
          if (messages.some(({ type }) => !ABOUT_REQUESTS.has(type))) this.soon(AFTER_EVENT_MS)
        },
        state: (state) => {
          this.state = state
          changed()
        },
      })
    if (!document.hidden) this.#stopFollowing = this.#follow()
    document.addEventListener('visibilitychange', this.#visible)
    this.soon(0)
  }

  stop(): void {
    this.#isStopped = true
    this.#stopFollowing?.()
    this.#cancelNext?.()
    document.removeEventListener('visibilitychange', this.#visible)
  }

  soon(delayMs: number): void {
    if (this.#isBeating) {
      this.#again = true
      return
    }
    const sinceLastMs = this.#world.nowMs() - this.#lastMs
    this.#schedule(delayMs === 0 ? 0 : Math.max(delayMs, AT_MOST_EVERY_MS - sinceLastMs))
  }

  /** Browsers limit connections per host across all tabs, so a hidden tab closes its stream. */
  readonly #visible = (): void => {
    this.#stopFollowing?.()
    this.#stopFollowing = document.hidden ? undefined : this.#follow()
    if (!document.hidden) this.soon(0)
  }

  #schedule(delayMs: number): void {
    this.#cancelNext?.()
    this.#cancelNext = this.#world.after(delayMs, () => void this.#run())
  }

  async #run(): Promise<void> {
    // The visibility handler refreshes as soon as the tab is shown again.
    if (document.hidden) return
    this.#isBeating = true
    this.#again = false
    this.#lastMs = this.#world.nowMs()
    try {
      this.#anywayMs = (await this.#beat()) ? BUSY_MS : ANYWAY_MS
    } finally {
      this.#isBeating = false
    }
    if (this.#isStopped) return
    const restMs = Math.min(REST_MS_MAX, REST_FACTOR * (this.#world.nowMs() - this.#lastMs))
    this.#schedule(Math.max(restMs, this.#again ? AT_MOST_EVERY_MS : this.#anywayMs))
  }
}
