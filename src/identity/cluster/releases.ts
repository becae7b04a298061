/**
 * Keeps a store apart from *outdated* stores, whose release is older than `OLDEST_RELEASE`. They cannot apply all
 * of its commands.
 *
 * - Before a directory first runs this release, `refuseOutdatedStores` asks the running stores for theirs. Later starts
 *   do not ask, so an outdated store that has returned cannot keep the others from restarting.
 * - While the store runs, `PeerReleases` lets Raft traffic pass only to and from a release known to be supported.
 *
 * Only a running process can state its release: formats do not identify one, and the shard map's is outdated after a
 * full stop. A beacon states it. If none has, the store is asked with `describe`, which every release answers.
 */
import { PLACEMENT_SHARD, type StoreId } from '../../../shard-map/index.ts'
import {
  BUNDLED_RELEASE,
  type Clock,
  type EventSink,
  isUnsupportedRelease,
  OLDEST_RELEASE,
  sleep,
} from '../../base/index.ts'
import {
  type Beacon,
  type Condition,
  callStore,
  IdentityError,
  type Reply,
  type Request,
} from '../../protocol/index.ts'
import type { Transport } from '../../transport/index.ts'
import { queryStore } from '../store/claim.ts'
import type { ClusterMembership } from './cluster-membership.ts'

const DESCRIBE: Request = { kind: 'describe', shards: [PLACEMENT_SHARD], leadersOnly: true }

/** How long a start waits for a store that is connected to the broker, but does not respond. */
const UNRESPONSIVE_MS = 2_000
/** The wait for pings is twice the longest supported round trip, in steps, so that one pause cannot use it up. */
const PING_STEPS = 8
const PING_STEP_MS = 50
/** Every release redials a broker within 400 ms. The rest is for the handshake on a busy host. */
const RECONNECT_MS = 2_000
const RECONNECT_POLL_MS = 50
const QUERY_TIMEOUT_MS = 1_000
const QUERY_PAUSE_MS = 250
/** An outdated store is reported for this long after its last frame. */
const REPORTED_MS = 15_000

function releaseIn(reply: Reply | undefined): string | undefined {
  return reply?.kind === 'describe' ? reply.store.info.version : undefined
}

function shown(release: string): string {
  if (release === BUNDLED_RELEASE) return 'unknown'
  return release === '0.1.0' ? '0.1.0 or 0.2.0' : release
}

/** Throws IdentityError if any of the releases is outdated. */
function requireSupported(self: StoreId, releases: Iterable<readonly [StoreId, string | undefined]>): void {
  const outdated = [...releases].flatMap(([store, release]) =>
    release !== undefined && isUnsupportedRelease(release) ? `${store} (${shown(release)})` : [],
  )
  if (outdated.length === 0) return
  const message =
    `store ${self} cannot start beside stores of a release before ${OLDEST_RELEASE}: ${outdated.sort().join(', ')}. ` +
    `Either upgrade all stores to ${OLDEST_RELEASE} first, one release at a time, or stop all stores and then start them on this release. See docs/operations/upgrades.md`
  throw new IdentityError('STORE_MISMATCH', message)
}

/**
 * Asks the `known` stores, or if none runs those that respond to a ping, and then the stores of their shard maps.
 * Rejects with IdentityError if one is outdated.
 *
 * A running store is absent until it has reconnected to a restarted broker, and a client cannot tell the broker's age.
 * With `awaitsAbsent`, each store therefore has `RECONNECT_MS` to appear.
 */
export async function refuseOutdatedStores(
  self: StoreId,
  known: readonly StoreId[],
  probeTransport: Transport,
  clock: Clock,
  awaitsAbsent: boolean,
): Promise<void> {
  const untilMs = clock.nowMs() + (awaitsAbsent ? RECONNECT_MS : 0)
  const asked = new Set([self])
  const releases = new Map<StoreId, string>()
  const ask = async (store: StoreId): Promise<void> => {
    if (asked.has(store)) return
    asked.add(store)
    const call = async (request: Request): Promise<Reply | undefined> =>
      (await queryStore({ clock, probeTransport }, store, UNRESPONSIVE_MS, [request]))?.[0]
    let release = releaseIn(await call(DESCRIBE))
    while (release === undefined && clock.nowMs() < untilMs) {
      await sleep(clock, RECONNECT_POLL_MS)
      release = releaseIn(await call(DESCRIBE))
    }
    if (release === undefined) return
    releases.set(store, release)
    const map = await call({ kind: 'map', since: 0 })
    const stores = (map?.kind === 'map' && map.map?.stores) || []
    await Promise.all(stores.filter(({ state }) => state !== 'gone').map(({ id }) => ask(id)))
  }
  await Promise.all(known.map(ask))
  if (releases.size === 0) probeTransport.selector?.suspect()
  for (let step = 0; step < PING_STEPS && releases.size === 0; step++) {
    await sleep(clock, PING_STEP_MS)
    await Promise.all(pingedStores(probeTransport).map(ask))
  }
  requireSupported(self, releases)
}

export function pingedStores({ selector }: Transport): StoreId[] {
  return (selector?.report().peers ?? []).filter(({ reachable }) => reachable).map(({ store }) => store)
}

interface PeerProcess {
  /** 0 if no frame has arrived from the store. */
  readonly session: number
  /** Undefined while it is being queried. */
  readonly release: string | undefined
  readonly isSupported: boolean
}

/** The release of the process that the transport takes for each store. */
export class PeerReleases {
  readonly #membership: ClusterMembership
  readonly #transport: Transport
  readonly #clock: Clock
  readonly #events: EventSink
  readonly #processes = new Map<StoreId, PeerProcess>()

  constructor(membership: ClusterMembership, transport: Transport, clock: Clock, events: EventSink) {
    this.#membership = membership
    this.#transport = transport
    this.#clock = clock
    this.#events = events
  }

  /** Returns false, and starts to find out, if that is not known. */
  isSupported(store: StoreId): boolean {
    return this.#processOf(store).isSupported
  }

  isOutdated(store: StoreId): boolean {
    const { release, isSupported } = this.#processOf(store)
    return release !== undefined && !isSupported
  }

  /** Resolves with whether all of them have stated their release. Rejects with IdentityError if one is outdated. */
  async confirmSupported(stores: readonly StoreId[]): Promise<boolean> {
    const { address } = this.#transport
    const unconfirmed = stores.filter((store) => store !== address && !this.isSupported(store))
    const releases = await Promise.all(unconfirmed.map(async (store) => [store, await this.#ask(store)] as const))
    requireSupported(address, releases)
    return releases.every(([, release]) => release !== undefined)
  }

  /** Learns a release before the first Raft message needs it. */
  onBeacon({ store, session, incarnation }: Beacon): void {
    if (session === 0 || store === this.#transport.address) return
    if (this.#membership.relationTo(incarnation) === 'foreign') return
    const known = this.#processes.get(store)
    if (known?.release === undefined || (!known.isSupported && known.session !== session)) this.#processes.delete(store)
    this.#processOf(store)
  }

  conditions(): Condition[] {
    const sinceMs = this.#clock.nowMs() - REPORTED_MS
    return [...this.#processes].flatMap(([store, { release, isSupported }]) => {
      if (release === undefined || isSupported || this.#transport.lastFrameMs(store) < sinceMs) return []
      const detail = `${store} runs release ${shown(release)} and is ignored; the oldest supported is ${OLDEST_RELEASE}`
      return { code: 'store-outdated', detail, peer: store }
    })
  }

  #processOf(store: StoreId): PeerProcess {
    const session = this.#transport.sessionOf(store)
    const known = this.#processes.get(store)
    // The transport forgets the session of a silent peer.
    if (known !== undefined && (known.session === session || session === 0)) return known
    const beacon = this.#membership.peers.recent.findLast(
      (each) => each.store === store && each.session !== 0 && (each.session === session || session === 0),
    )
    const found = this.#record(store, beacon?.release)
    if (found.release === undefined) void this.#query(store, found, session !== 0 || beacon !== undefined)
    return found
  }

  /** A request to a store that is down would make the transport look for a better broker. */
  async #query(store: StoreId, unknown: PeerProcess, isRunning: boolean): Promise<void> {
    if (isRunning) await this.#ask(store)
    else this.#membership.query(store)
    await sleep(this.#clock, QUERY_PAUSE_MS)
    if (this.#processes.get(store) === unknown) this.#processes.delete(store)
  }

  async #ask(store: StoreId): Promise<string | undefined> {
    let session = 0
    const release = await new Promise<string | undefined>((resolve) => {
      callStore(this.#transport, store, DESCRIBE, QUERY_TIMEOUT_MS, (reply) => {
        session = this.#transport.sessionOf(store)
        resolve(releaseIn(reply))
      })
    })
    if (release !== undefined && session === this.#transport.sessionOf(store)) this.#record(store, release)
    return release
  }

  #record(store: StoreId, release: string | undefined): PeerProcess {
    const session = this.#transport.sessionOf(store)
    const isSupported = release !== undefined && !isUnsupportedRelease(release)
    const known = this.#processes.get(store)
    if (release !== undefined && !isSupported && (known?.session !== session || known.release !== release))
      this.#events.emit({ type: 'store_outdated', peer: store, data: { release: shown(release) } })
    const found = { session, release, isSupported }
    this.#processes.set(store, found)
    return found
  }
}
