/**
 * Cluster discovery from a broker address: a broadcast that every store responds to. It needs no transport address and
 * keeps no connection. Both messages are msgpack arrays, on subjects too short to collide with those of streams.
 *
 * | subject                  | values                    | meaning                                            |
 * |--------------------------|---------------------------|----------------------------------------------------|
 * | `flotilla.hello`         | 1, reply token, clusterId | request; an empty clusterId matches every cluster  |
 * | `flotilla.hello.<token>` | 1, clusterId, address     | response from one store                            |
 */
import { encode } from '@msgpack/msgpack'
import { nuid } from 'nats'
import { type Clock, type Logger, silentLogger, sleep } from '../../base/index.ts'
import { TRANSPORT_LIMITS } from '../limits.ts'
import { MsgpackReader } from '../msgpack-reader.ts'
import { checkId, isAddress } from '../subject.ts'
import type { PeerAddress } from '../transport.ts'
import { TransportError } from '../transport-error.ts'
import type { Wire } from '../wire.ts'
import { type NatsServerOptions, shownServers, toConnectionOptions } from './nats-options.ts'
import { NatsWire } from './nats-wire.ts'

const VERSION = 1
const HELLO = 'flotilla.hello'
const WAIT_MS_DEFAULT = 3_000
/** How long refused connections are retried, to allow for a broker that is starting. */
const BROKER_WAIT_MS = 500
/** How long to wait for busy stores after the first response. */
const GATHER_MS = 150
/** The request is repeated, because a store may be starting. */
const RETRY_MS = 250

export interface DiscoveryOptions extends NatsServerOptions {
  readonly clock: Clock
  /** Selects a cluster if several share the broker. */
  readonly clusterId?: string
  /** The overall timeout, in milliseconds. */
  readonly waitMsMax?: number
  readonly logger?: Logger
}

export interface DiscoveredCluster {
  readonly clusterId: string
  /** The stores that responded, sorted: at least one, but not necessarily all. */
  readonly stores: readonly PeerAddress[]
}

/**
 * Finds a cluster and some of its stores. Rejects with the errors of `openNatsTransport`, or with TransportError
 * `NO_BROKER`, `NO_CLUSTER` (no store responds) or `SEVERAL_CLUSTERS` (`clusterId` is required).
 */
export async function discoverCluster(options: DiscoveryOptions): Promise<DiscoveredCluster> {
  const { clock, logger = silentLogger, clusterId = '' } = options
  if (clusterId !== '') checkId('cluster id', clusterId)
  const servers = shownServers(options.servers)
  const connection = await toConnectionOptions(options, 'flotilla discovery')
  const startedMs = clock.nowMs()
  const { promise: absent, reject: abort } = Promise.withResolvers<never>()
  const onAllFailed = (reason: string): void => {
    if (clock.nowMs() - startedMs >= BROKER_WAIT_MS) abort(noBroker(servers, reason))
  }
  const wire = new NatsWire({ connection, servers, clock, logger, onAllFailed })
  try {
    return await Promise.race([query(wire, clock, servers, clusterId, options.waitMsMax ?? WAIT_MS_DEFAULT), absent])
  } finally {
    await wire.close()
  }
}

function noBroker(servers: string, reason: string): TransportError {
  return new TransportError('NO_BROKER', `no NATS server answers at ${servers}: ${reason}`)
}

/**
 * Returns why no NATS server accepts a connection, or undefined if one does. Rejects with TransportError `BAD_OPTIONS`.
 */
export async function findBrokerFailure(
  options: NatsServerOptions & { readonly clock: Clock },
): Promise<string | undefined> {
  const { clock } = options
  const servers = shownServers(options.servers)
  const connection = await toConnectionOptions(options, 'flotilla check')
  return await new Promise((resolve) => {
    const onAllFailed = (reason: string): void => end(noBroker(servers, reason))
    const wire = new NatsWire({ connection, servers, clock, logger: silentLogger, onAllFailed })
    const end = (failure: TransportError | undefined): void => {
      void wire.close()
      resolve(failure?.message)
    }
    void wire.connect().then(end)
  })
}

/** Responds to discovery requests for one store until `wire` closes. */
export function serveDiscovery(wire: Wire, clusterId: string, address: PeerAddress): void {
  const response = encode([VERSION, clusterId, address])
  wire.subscribe(HELLO, (bytes) => {
    const request = readMessage(bytes)
    if (request === undefined) return
    const [token, requested] = request
    if (!isAddress(token) || (requested !== '' && requested !== clusterId)) return
    wire.publish(`${HELLO}.${token}`, response.slice())
  })
}

async function query(
  wire: NatsWire,
  clock: Clock,
  servers: string,
  clusterId: string,
  waitMsMax: number,
): Promise<DiscoveredCluster> {
  const found = new Map<string, Set<PeerAddress>>()
  const token = nuid.next()
  let onResponse: (() => void) | undefined
  wire.subscribe(`${HELLO}.${token}`, (bytes) => {
    const response = readMessage(bytes)
    if (response === undefined || !response.every(isAddress)) return
    const [cluster, store] = response
    const stores = found.get(cluster) ?? new Set()
    found.set(cluster, stores.add(store))
    onResponse?.()
  })
  const endMs = clock.nowMs() + waitMsMax
  const pause = (delayMs: number): Promise<void> => sleep(clock, Math.max(1, Math.min(delayMs, endMs - clock.nowMs())))
  const outcome = await Promise.race([wire.connect(), pause(waitMsMax)])
  if (outcome instanceof TransportError) throw outcome
  if (!wire.isOpen) throw noBroker(servers, 'the connection timed out; start a NATS server, or correct the address')
  while (found.size === 0 && clock.nowMs() < endMs) {
    wire.publish(`${HELLO}`, encode([VERSION, token, clusterId]))
    const answered = new Promise<void>((resolve) => {
      onResponse = resolve
    })
    await Promise.race([answered, pause(RETRY_MS)])
  }
  if (found.size > 0) await pause(GATHER_MS)
  return choose(found, clusterId, servers)
}

function choose(
  found: ReadonlyMap<string, ReadonlySet<PeerAddress>>,
  clusterId: string,
  servers: string,
): DiscoveredCluster {
  const [first, ...others] = [...found].sort(([a], [b]) => (a < b ? -1 : 1))
  if (first === undefined) {
    const which = clusterId === '' ? 'any cluster' : `cluster ${JSON.stringify(clusterId)}`
    throw new TransportError(
      'NO_CLUSTER',
      `no store of ${which} answers through ${servers}: start one, or check the cluster id`,
    )
  }
  if (others.length > 0) {
    const names = [first, ...others].map(([name]) => name).join(', ')
    throw new TransportError(
      'SEVERAL_CLUSTERS',
      `several clusters share ${servers}: choose one of ${names} by its cluster id`,
    )
  }
  const [name, stores] = first
  return { clusterId: name, stores: [...stores].sort() }
}

/** Returns the two strings of a message, or undefined if it is malformed. */
function readMessage(bytes: Uint8Array): readonly [string, string] | undefined {
  const reader = new MsgpackReader()
  reader.open(bytes)
  if (reader.array() !== 3 || reader.uint() !== VERSION) return undefined
  const texts = [reader.text(TRANSPORT_LIMITS.addressCharsMax), reader.text(TRANSPORT_LIMITS.addressCharsMax)] as const
  return reader.failed || !reader.atEnd ? undefined : texts
}
