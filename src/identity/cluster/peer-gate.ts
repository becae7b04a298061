/**
 * Keeps the traffic of other clusters from a store. A store's frames carry its incarnation, which its beacon ties to a
 * cluster. A client's frames carry the identity that it expects, or nothing.
 *
 * Raft traffic also requires a supported release (`releases.ts`), and an outdated store's requests are dropped.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock } from '../../base/index.ts'
import { decodeAnnouncement, decodeRequest } from '../../protocol/index.ts'
import { expectedIdentity, type IncomingRequest, isClientIncarnation } from '../../transport/index.ts'
import type { ClusterMembership } from './cluster-membership.ts'
import { isExpected } from './relation.ts'
import type { PeerReleases } from './releases.ts'

const QUERY_PAUSE_MS = 100
/** Limits for the requests that wait for their sender's beacon. Others are dropped, as if they were lost. */
const HELD_REQUESTS_MAX = 256
const HELD_REQUEST_BYTES_MAX = 64 * 1024
const HELD_MS_MAX = 1_000

export class PeerGate {
  readonly #membership: ClusterMembership
  readonly #releases: PeerReleases
  readonly #clock: Clock
  readonly #deliver: (request: IncomingRequest) => void
  /** Caches the incarnations of this cluster's stores. */
  readonly #admitted = new Set<string>()
  readonly #querying = new Set<StoreId>()
  #held: { readonly request: IncomingRequest; readonly untilMs: number }[] = []

  constructor(
    membership: ClusterMembership,
    releases: PeerReleases,
    clock: Clock,
    deliver: (request: IncomingRequest) => void,
  ) {
    this.#membership = membership
    this.#releases = releases
    this.#clock = clock
    this.#deliver = deliver
    membership.onChange = (beacon) => {
      if (beacon === undefined) this.#admitted.clear()
      else {
        this.#admitted.delete(beacon.incarnation)
        releases.onBeacon(beacon)
      }
      this.#release()
    }
  }

  /** Whether a process may become the transport's peer under its address. */
  admitsInstance(incarnation: string): boolean {
    const expected = expectedIdentity(incarnation)
    if (expected !== undefined) return isExpected(this.#membership.self, expected)
    return this.#membership.relationTo(incarnation) !== 'foreign'
  }

  /** Whether the sender's Raft messages, Raft snapshots and liveness messages pass. */
  admitsItems(from: StoreId, incarnation: string): boolean {
    return this.isMember(from, incarnation) && this.#releases.isSupported(from)
  }

  /** Whether the sender is a store of this cluster, of any release. */
  isMember(from: StoreId, incarnation: string): boolean {
    if (this.#admitted.has(incarnation)) return true
    const relation = this.#membership.relationTo(incarnation)
    const isAdmitted =
      relation === undefined ? this.#isRegistered(incarnation) : relation === 'same' || relation === 'presumed'
    if (isAdmitted) this.#admitted.add(incarnation)
    else if (relation !== 'foreign') this.#query(from)
    return isAdmitted
  }

  /** A store of another cluster must not supersede one of this cluster that has the same id. */
  admitsAnnouncement(announcement: Uint8Array): boolean {
    const instance = decodeAnnouncement(announcement)
    if (instance === undefined) return false
    const { store, incarnation, identity } = this.#membership.self
    const relation = this.#membership.relationTo(instance.incarnation)
    if (relation !== undefined)
      return relation === 'same' || identity === '' ? relation !== 'foreign' : !instance.hasData
    return instance.store !== store || instance.incarnation === incarnation || identity === '' || !instance.hasData
  }

  onRequest(request: IncomingRequest): void {
    if (this.#admitsRequest(request)) {
      this.#deliver(request)
      return
    }
    if (request.body.length > HELD_REQUEST_BYTES_MAX || this.#membership.relationTo(request.incarnation) === 'foreign')
      return
    const decoded = decodeRequest(request.body)
    const untilMs = this.#clock.nowMs() + Math.min(HELD_MS_MAX, request.timeoutMs)
    if (decoded.ok && decoded.value.kind === 'identify') this.#deliver(request)
    else if (this.#held.length < HELD_REQUESTS_MAX) this.#held.push({ request, untilMs })
  }

  #admitsRequest({ from, incarnation }: IncomingRequest): boolean {
    // The transport has checked a client through `admitsInstance`.
    if (incarnation === '' || isClientIncarnation(incarnation)) return true
    if (this.#releases.isOutdated(from)) return false
    if (this.#admitted.has(incarnation)) return true
    return this.#membership.relationTo(incarnation) === 'joining' || this.isMember(from, incarnation)
  }

  #isRegistered(incarnation: string): boolean {
    return this.#membership.self.members.some((member) => member.incarnation === incarnation)
  }

  #query(store: StoreId): void {
    if (this.#querying.has(store)) return
    this.#querying.add(store)
    this.#membership.query(store)
    this.#clock.after(QUERY_PAUSE_MS, () => {
      this.#querying.delete(store)
      this.#release()
    })
  }

  #release(): void {
    const nowMs = this.#clock.nowMs()
    for (const held of this.#held.splice(0)) {
      if (held.untilMs < nowMs) continue
      if (this.#admitsRequest(held.request)) this.#deliver(held.request)
      else this.#held.push(held)
    }
  }
}
