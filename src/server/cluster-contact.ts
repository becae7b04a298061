/**
 * Keeps a gateway without a store in touch with its cluster. Stores are told the map and the settings of the cluster with every heartbeat; nobody tells a
 * gateway, so it asks the placement driver for both, every second. Whether anybody answers is what it is ready by. It carries
 * no request of a user; the router does.
 */
import type { StoreId } from '../../shard-map/index.ts'
import { type Clock, present, type Timer } from '../base/index.ts'
import type { JsonValue } from '../machine/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { AdminRouter } from '../router/index.ts'
import type { SettingsCache } from '../store/index.ts'
import { type DiscoveredCluster, type Transport, TransportError } from '../transport/index.ts'

const LOOK_MS = 1_000
/** The driver may be between two leaders; the next look asks again. */
const ASK_MS_MAX = 1_000
/** As stores judge it: a moment without a broker, or without an answer, is nothing. */
const DISCONNECTED_MS_MAX = 2_000
const SILENCE_MS_MAX = 3_000
/** If the placement driver is this slow, other stores are probed, so that its loss is not taken for isolation. */
const PROBE_AFTER_MS = 500
const PROBED_STORES = 3

export interface ContactOptions {
  readonly clock: Clock
  readonly transport: Transport
  /** Finds stores through the broker; rejects with TransportError when there are none. */
  readonly discover: () => Promise<DiscoveredCluster>
  /** Whom to ask before any store was found. */
  readonly likely: readonly StoreId[]
}

export class ClusterContact {
  readonly #options: ContactOptions
  #stores: readonly StoreId[]
  #next = 0
  #hasMap = false
  /** What is in the way of a map. */
  #trouble = 'no store has been found yet'
  #frames = 0
  #heardMs = Number.NEGATIVE_INFINITY
  #disconnectedSinceMs: number | undefined
  #timer: Timer | undefined
  #isOver = false

  constructor(options: ContactOptions) {
    this.#options = options
    this.#stores = options.likely
  }

  /** Another store each time. */
  anyStore(): StoreId {
    return present(this.#stores[this.#next++ % this.#stores.length], 'a store to ask')
  }

  /** Looks at once, and then every second. */
  start(admin: AdminRouter, settings: SettingsCache): void {
    const look = async (): Promise<void> => {
      await this.#look(admin, settings)
      if (!this.#isOver) this.#timer = this.#options.clock.after(LOOK_MS, () => void look())
    }
    void look()
  }

  stop(): void {
    this.#isOver = true
    this.#timer?.cancel()
  }

  /** Why the gateway cannot serve, in sentences; empty when it can. */
  reasons(): string[] {
    const nowMs = this.#options.clock.nowMs()
    this.#listen(nowMs)
    const disconnectedMs = nowMs - (this.#disconnectedSinceMs ?? nowMs)
    if (disconnectedMs > DISCONNECTED_MS_MAX || (!this.#hasMap && this.#disconnectedSinceMs !== undefined))
      return [`there has been no connection to the broker for ${Math.round(disconnectedMs / 1000)} s`]
    if (!this.#hasMap) return [`no shard map yet: ${this.#trouble}`]
    const silentMs = nowMs - this.#heardMs
    return silentMs > SILENCE_MS_MAX ? [`no store has answered for ${Math.round(silentMs / 1000)} s`] : []
  }

  /** Only stores speak to a gateway, so whatever arrived came from one. */
  #listen(nowMs: number): void {
    const { transport } = this.#options
    if (transport.state === 'open') this.#disconnectedSinceMs = undefined
    else this.#disconnectedSinceMs ??= nowMs
    const { framesReceived } = transport.stats()
    if (framesReceived !== this.#frames) this.#heardMs = nowMs
    this.#frames = framesReceived
  }

  async #look(admin: AdminRouter, settings: SettingsCache): Promise<void> {
    const { clock, transport } = this.#options
    this.#listen(clock.nowMs())
    if (transport.state !== 'open') return
    if (!this.#hasMap && !(await this.#findStores())) return
    const probe = clock.after(PROBE_AFTER_MS, () => this.#probeStores(admin))
    await Promise.all([this.#askForMap(admin), this.#askForSettings(admin, settings)])
    probe.cancel()
    this.#listen(clock.nowMs())
  }

  /** Any response counts as contact, so the results are ignored. */
  #probeStores(admin: AdminRouter): void {
    const stores = new Set(Array.from({ length: PROBED_STORES }, () => this.anyStore()))
    for (const store of stores) admin.recall(store, 'network', null, { timeoutMs: ASK_MS_MAX }).catch(() => {})
  }

  async #findStores(): Promise<boolean> {
    try {
      this.#stores = (await this.#options.discover()).stores
      return true
    } catch (error) {
      if (!(error instanceof TransportError)) throw error
      this.#trouble = error.message
      return false
    }
  }

  /** The router keeps what it hears. While nobody acts as the placement driver, a store is asked instead. */
  async #askForMap(admin: AdminRouter): Promise<void> {
    try {
      await admin.map({ timeoutMs: ASK_MS_MAX })
      this.#hasMap = true
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error
      const isHeard = this.#options.clock.nowMs() - this.#heardMs < SILENCE_MS_MAX
      this.#trouble = isHeard
        ? 'the stores have none either; most of those that found the cluster must run'
        : `${this.#stores.join(', ')} ${this.#stores.length === 1 ? 'is' : 'are'} there and will not answer; transport.clusterKey must be that of the stores`
    }
  }

  async #askForSettings(admin: AdminRouter, settings: SettingsCache): Promise<void> {
    const known = settings.config.version
    try {
      const document = await admin.operate({ what: 'show-settings' }, { timeoutMs: ASK_MS_MAX })
      const kept = document as { readonly version: number; readonly settings: Readonly<Record<string, JsonValue>> }
      const config = { version: kept.version, settings: new Map(Object.entries(kept.settings)) }
      // A lower one than was known before the question is that of a cluster that was founded anew under the same name.
      if (config.version < known) settings.begin(config)
      else settings.learn(config)
    } catch (error) {
      // Nobody acts as the placement driver now, and so nobody changes settings.
      if (!(error instanceof FlotillaError)) throw error
    }
  }
}
