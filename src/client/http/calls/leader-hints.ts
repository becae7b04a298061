/**
 * Learns from results which store leads each key range, and from probes which endpoint belongs to which store. Any gateway
 * serves any key, so a wrong hint costs only the forwarding that a correct one saves. No call waits for a probe.
 * The names of stores are opaque, and unique across clusters.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { EMPTY_BYTES } from '../../../base/index.ts'
import { CALLS_PATH, CALLS_TYPE, type LeaderHint } from '../../../protocol/calls/index.ts'
import { HttpResponse, type HttpTransport, type Timers } from '../transport/index.ts'
import { LOADED_CALLS } from './call-queue.ts'
import type { PendingCall } from './pending-call.ts'

/** How long a hint needs no refresh, and a response shows that its gateway is healthy. */
const FRESH_MS = 1_000
/** Longer than a probe can take, so that the probes of one endpoint do not overlap. */
const PROBE_INTERVAL_MS = 2_000
/** Between searches for a store's endpoint, which the client may not have been given. */
const SEARCH_INTERVAL_MS = 10_000
/** How long an endpoint is assumed to remain one store's, or a load balancer's. */
const IDENTITY_MS = 120_000
const LONG_AGO = Number.NEGATIVE_INFINITY
const RANGES_MAX = 16_384
const PROBE = {
  method: 'POST',
  path: CALLS_PATH,
  headers: { 'content-type': CALLS_TYPE },
  body: EMPTY_BYTES,
}

interface Range {
  readonly start: Key
  readonly end: Key | undefined
  readonly leader: string
  refreshAtMs: number
}

class Gateway {
  store: string | undefined
  /** Set when the endpoint responds as another store. A load balancer keeps doing so, and a replaced store does not. */
  sharedUntilMs = LONG_AGO
  healthyUntilMs = LONG_AGO
  probedAtMs = LONG_AGO
  wantedAtMs = LONG_AGO
  searchAtMs = LONG_AGO

  identify(store: string, nowMs: number): void {
    this.searchAtMs = nowMs + IDENTITY_MS
    if (store !== (this.store ?? store)) this.sharedUntilMs = nowMs + IDENTITY_MS
    this.store = store
  }
}

export class LeaderHints {
  readonly #transport: HttpTransport
  readonly #timers: Timers
  readonly #gateways: ReadonlyMap<string, Gateway>
  /** Sorted and disjoint. */
  #ranges: Range[] = []

  constructor(transport: HttpTransport, timers: Timers) {
    this.#transport = transport
    this.#timers = timers
    this.#gateways = new Map(transport.endpoints.map((endpoint) => [endpoint, new Gateway()]))
  }

  /**
   * Returns the calls that should bypass the preferred gateway, by endpoint, and marks those that should request a hint.
   * Forwarding a few calls is cheaper than a further request for them.
   */
  route(calls: readonly PendingCall[], nowMs: number): Map<string, PendingCall[]> {
    const byLeader = new Map<string, PendingCall[]>()
    for (const call of calls) {
      const { routingKey, lostAttempts } = call.request
      // A retry follows the order of failover.
      if (routingKey === undefined || lostAttempts || call.rejections > 0) continue
      const range = this.rangeOf(routingKey)
      call.wantsHint = range === undefined || range.refreshAtMs <= nowMs
      if (range === undefined) continue
      if (call.wantsHint) range.refreshAtMs = nowMs + FRESH_MS
      if (this.#gateways.size === 1) continue
      const group = byLeader.get(range.leader)
      if (group === undefined) byLeader.set(range.leader, [call])
      else group.push(call)
    }
    const byEndpoint = new Map<string, PendingCall[]>()
    for (const [leader, group] of byLeader) {
      if (group.length < Math.min(calls.length, LOADED_CALLS)) continue
      const endpoint = this.#endpointOf(leader, nowMs)
      if (endpoint !== undefined) byEndpoint.set(endpoint, group)
    }
    return byEndpoint
  }

  rangeOf(key: Key): Range | undefined {
    const range = this.#ranges[this.#firstEndingAfter(key)]
    return range !== undefined && range.start <= key ? range : undefined
  }

  /** Records the hint of a result, if it has one. It replaces every range that it overlaps. */
  learn({ endpoint, headers }: HttpResponse): void {
    const { store, leader, start, end }: Partial<LeaderHint> = headers
    if (store === undefined || leader === undefined || start === undefined) return
    const nowMs = this.#timers.nowMs()
    this.#gateways.get(endpoint)?.identify(store, nowMs)
    if (this.#ranges.length >= RANGES_MAX) this.#ranges = []
    const ranges = this.#ranges
    const first = this.#firstEndingAfter(start)
    let next = first
    while (next < ranges.length && (end === undefined || (ranges[next] as Range).start < end)) next++
    ranges.splice(first, next - first, { start, end, leader, refreshAtMs: nowMs + FRESH_MS })
  }

  recordHealth(endpoint: string, isHealthy: boolean): void {
    const gateway = this.#gateways.get(endpoint) as Gateway
    gateway.healthyUntilMs = this.#timers.nowMs() + (isHealthy ? FRESH_MS : 0)
  }

  /** The web client's only binary search. It is written out to keep `binary-search.ts` out of that bundle. */
  #firstEndingAfter(key: Key): number {
    let low = 0
    for (let high = this.#ranges.length; low < high;) {
      const middle = (low + high) >>> 1
      const { end } = this.#ranges[middle] as Range
      if (end !== undefined && end <= key) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Undefined if the preferred gateway should serve the store's calls. */
  #endpointOf(store: string, nowMs: number): string | undefined {
    for (const [endpoint, gateway] of this.#gateways) {
      if (gateway.store !== store || nowMs < gateway.sharedUntilMs) continue
      if (endpoint === this.#transport.endpoints[0]) return undefined
      // For a sparse caller, the result of a probe would expire before the next call.
      const isBusy = nowMs < gateway.wantedAtMs + FRESH_MS
      gateway.wantedAtMs = nowMs
      if (nowMs < gateway.healthyUntilMs) return endpoint
      if (isBusy && nowMs >= gateway.probedAtMs + PROBE_INTERVAL_MS) void this.#probe(endpoint, gateway, nowMs)
      return undefined
    }
    for (const [endpoint, gateway] of this.#gateways)
      if (nowMs >= gateway.searchAtMs) void this.#probe(endpoint, gateway, nowMs)
    return undefined
  }

  /** A gateway names its store only if it is ready, and has accepted the route and the client's credentials. */
  async #probe(endpoint: string, gateway: Gateway, nowMs: number): Promise<void> {
    gateway.probedAtMs = nowMs
    gateway.searchAtMs = nowMs + SEARCH_INTERVAL_MS
    const response = await this.#transport.probe(endpoint, PROBE)
    const store = response instanceof HttpResponse ? response.headers['flotilla-store'] : undefined
    if (store !== undefined) gateway.identify(store, nowMs)
    this.recordHealth(endpoint, store !== undefined)
  }
}
