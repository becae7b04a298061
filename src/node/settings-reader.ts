/** Confirms a process's cached cluster settings with linearizable reads from the placement driver. */
import { Cancellation, type Clock, revocationIn, type Timer } from '../base/index.ts'
import type { JsonValue } from '../machine/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { AdminRouter } from '../router/index.ts'
import type { Revocations, SettingsCache } from '../store/index.ts'

/** Short, because the placement group may be electing a leader and the next read retries. */
const READ_TIMEOUT_MS = 1_000
/** The pause between reads. It bounds the load that unauthenticated requests can put on the driver. */
const PAUSE_MS = 250
/** Heartbeats deliver only higher versions, so a store that missed an unsafe recovery depends on these reads. */
const REREAD_MS = 30_000

export class SettingsReader {
  readonly #clock: Clock
  readonly #admin: Pick<AdminRouter, 'operate'>
  readonly #cache: SettingsCache
  readonly #revocations: Revocations
  readonly #waiters = new Set<(isRead: boolean) => void>()
  #keepsConfirmed = false
  /** A read, or the pause after it, is in progress. */
  #isBusy = false
  readonly #stop = new Cancellation()
  #pause: Timer | undefined
  #reread: Timer | undefined

  constructor(clock: Clock, admin: Pick<AdminRouter, 'operate'>, revocations: Revocations) {
    this.#clock = clock
    this.#admin = admin
    this.#cache = revocations.cache
    this.#revocations = revocations
    revocations.onBehind = () => void this.#readIfNeeded()
  }

  /** Reads periodically and whenever the cache is unconfirmed, so that an outage of the driver finds it confirmed. */
  keepConfirmed(): void {
    this.#keepsConfirmed = true
    this.#cache.follow(() => void this.#readIfNeeded())
    const reread = (): void => {
      this.#reread = this.#clock.after(REREAD_MS, reread)
      void this.refresh(READ_TIMEOUT_MS)
    }
    reread()
  }

  /**
   * Resolves with true once the cache has every change that was acknowledged before this call, or with false after
   * `waitMs`. Concurrent callers share a read.
   */
  readonly refresh = (waitMs: number): Promise<boolean> =>
    new Promise((resolve) => {
      const finish = (isRead: boolean): void => {
        if (this.#waiters.delete(finish)) timer.cancel()
        resolve(isRead)
      }
      const timer = this.#clock.after(waitMs, () => finish(false))
      this.#waiters.add(finish)
      void this.#readIfNeeded()
    })

  stop(): void {
    this.#stop.abort()
    this.#pause?.cancel()
    this.#reread?.cancel()
    for (const finish of this.#waiters) finish(false)
  }

  async #readIfNeeded(): Promise<void> {
    const isNeeded =
      this.#waiters.size > 0 || this.#revocations.needsRead || (this.#keepsConfirmed && !this.#cache.isConfirmed)
    if (!isNeeded || this.#isBusy || this.#stop.aborted) return
    this.#isBusy = true
    // A caller that arrives during the read may know of a later change, so it waits for the next one.
    const earlier = [...this.#waiters]
    if (await this.#read()) for (const finish of earlier) finish(true)
    if (this.#stop.aborted) return
    this.#pause = this.#clock.after(PAUSE_MS, () => {
      this.#isBusy = false
      void this.#readIfNeeded()
    })
  }

  async #read(): Promise<boolean> {
    const versionBefore = this.#cache.config.version
    const heardBefore = this.#revocations.latest
    const options = { timeoutMs: READ_TIMEOUT_MS, signal: this.#stop }
    try {
      const document = await this.#admin.operate({ what: 'show-settings' }, options)
      const { version, settings } = document as { version: number; settings: Record<string, JsonValue> }
      const config = { version, settings: new Map(Object.entries(settings)) }
      this.#cache.confirm(config, versionBefore)
      this.#revocations.verify(heardBefore, revocationIn(config.settings))
      return true
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error
      return false
    }
  }
}
