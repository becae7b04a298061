/**
 * Pushes cluster settings to stores, so that a change is in effect when its request returns. There are no retries: a
 * store that misses the push receives the settings with its next heartbeat response. The push also identifies the
 * current placement leader to the store, which then sends a heartbeat at once.
 */
import type { StoreId } from '../../shard-map/index.ts'
import type { ClusterConfig, PlacementMachine } from '../machine/index.ts'
import { callStore } from '../protocol/index.ts'
import type { RequestContext } from '../store/index.ts'
import type { Liveness } from './liveness.ts'
import type { PlacementOptions } from './options.ts'

const PUSH_TIMEOUT_MS = 1_000
const ANNOUNCE_INTERVAL_MS = 1_000

/** Called after all replies or timeouts, with the stores that did not acknowledge. */
type Done = (unreached: readonly StoreId[]) => void

export class SettingsPublisher {
  readonly #options: Pick<PlacementOptions, 'clock' | 'transport'>
  readonly #liveness: Liveness
  #store: RequestContext | undefined
  #announceAtMs = 0

  constructor(options: Pick<PlacementOptions, 'clock' | 'transport'>, liveness: Liveness) {
    this.#options = options
    this.#liveness = liveness
  }

  start(store: RequestContext): void {
    this.#store = store
  }

  /** Pushes the settings to all stores, even those that seem down. */
  publish({ map, config }: PlacementMachine, done: Done): void {
    const registered = map.stores.filter(({ incarnation, state }) => incarnation !== '' && state !== 'gone')
    const ids = registered.map(({ id }) => id)
    this.#push(ids, config, done)
  }

  /**
   * Announces this leader to stores that send no heartbeats. A restarted store knows only the bootstrap stores, so it
   * cannot find the leader by itself if group 1 has moved off all of them.
   */
  announceLeader({ map, config }: PlacementMachine): void {
    const nowMs = this.#options.clock.nowMs()
    if (nowMs < this.#announceAtMs) return
    this.#announceAtMs = nowMs + ANNOUNCE_INTERVAL_MS
    const silent = map.stores
      .map(({ id }) => id)
      .filter((id) => id !== this.#store?.id && !this.#liveness.isLive(id, nowMs))
    // A store that receives this sends its next heartbeat here.
    if (silent.length > 0) this.#push(silent, config, () => {})
  }

  /** Makes these stores send a heartbeat now, because the response has news for them. */
  requestHeartbeats(stores: readonly StoreId[], { config }: PlacementMachine): void {
    const others = stores.filter((id) => id !== this.#store?.id)
    if (others.length < stores.length) this.#store?.expediteHeartbeat()
    if (others.length > 0) this.#push(others, config, () => {})
  }

  #push(stores: readonly StoreId[], config: ClusterConfig, done: Done): void {
    const { transport } = this.#options
    const own = this.#store
    own?.settings.acceptPush(config)
    const others = stores.filter((id) => id !== own?.id)
    const unreached: StoreId[] = []
    let open = others.length + 1
    const settle = (id: StoreId | undefined): void => {
      if (id !== undefined) unreached.push(id)
      if (--open === 0) done(unreached.sort())
    }
    if (own === undefined) settle(undefined)
    else own.revocationRecord.defer(0, () => settle(own.revocationRecord.isDurable ? undefined : own.id))
    const request = { kind: 'learn-settings', config } as const
    for (const id of others)
      callStore(transport, id, request, PUSH_TIMEOUT_MS, (reply) => settle(reply?.kind === 'done' ? undefined : id))
    transport.flush()
  }
}
