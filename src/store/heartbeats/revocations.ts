/**
 * Fences revoked tokens. A gateway authenticates with its own copy of the stored tokens, and one that was cut off has
 * missed revocations. When its link returns, its requests and the newer data would overtake the new list. The number of
 * the latest revocation therefore travels with all of them, like a Lamport clock.
 *
 * ## Life cycle
 *
 * 1. The change of the settings that removes a token also raises `REVOCATION_SETTING`. The placement driver pushes it
 *    to the stores, and waits for them.
 * 2. A store sends the highest number that it knows as the watermark of every frame: with replies, Raft messages, Raft
 *    snapshots and liveness. The receiver hears it before the frame's messages, unless the sender is not known to be
 *    of its cluster. A store saves the number before it confirms the push or takes further data (`RevocationRecord`).
 * 3. A process that has heard a higher number than its settings have is *behind*. It fetches the settings from the
 *    senders, and reads them from the placement driver. A push, a heartbeat or its own replica may deliver them first.
 * 4. While it is behind, everything that is done for a stored token waits: authentication, each attempt of a router
 *    call (`CallOptions.authority`), and each response or chunk of a stream (`Exchange`). The new list then ends the
 *    work of the revoked token, and resumes the rest.
 * 5. A request with an effect carries the number of the list that authorised it. A store that knows a higher one
 *    rejects it, however long it was under way. That rejection has the watermark, so the retry waits in step 4.
 *
 * ## Invariants
 *
 * - Data that has passed through a store that knew of a revocation is never returned to the revoked token.
 * - Such a store accepts no request for that token. One that it has accepted earlier may complete.
 * - Until a token is revoked, frames have no watermark. Creating a token makes no process wait.
 *
 * ## Failures
 *
 * - The placement group is lost: no process becomes behind without a revocation, and one that is gets the list from any
 *   store that has it. If all of those are lost too, stored tokens fail until the group returns or is recovered.
 * - A number is not of this history, after an unsafe recovery or a restore. A linearizable read that lacks it proves
 *   that. The process then ignores it, because its peers repeat it until they have read too.
 * - Stores that hear from no informed store serve the token from the shards that they can serve alone.
 * - A store restarts: it is behind until it has the settings again, but serves gateways whose list is current.
 *
 * A lease on the list would also stop those stores, but would lock out every token while the placement group is down.
 */
import { type Clock, revocationIn } from '../../base/index.ts'
import { type ClusterConfig, clusterIdentityIn } from '../../machine/index.ts'
import { callStore } from '../../protocol/index.ts'
import type { PeerAddress, Transport } from '../../transport/index.ts'
import type { RevocationRecord } from './revocation-record.ts'
import type { SettingsCache } from './settings-cache.ts'

const FETCH_TIMEOUT_MS = 1_000
/** More than one, because a sender may be behind too, or may not receive. */
const FETCHES_MAX = 3
/**
 * The time from an unsuccessful fetch to the next from that store. The reply of one that is behind would trigger it at once.
 * After a lost fetch, another must fit into the second for which a gateway holds its output.
 */
const FETCH_INTERVAL_MS = 200
const DISPROVED_MAX = 16

export class Revocations {
  readonly cache: SettingsCache
  /** Called when `needsRead` may have become true. */
  onBehind: () => void = () => {}
  readonly #transport: Transport
  readonly #clock: Clock
  readonly #record: RevocationRecord | undefined
  #applied = 0
  #latest = 0
  #needsRead = false
  #disproved: readonly number[] = []
  readonly #fetching = new Set<PeerAddress>()
  readonly #waiters = new Set<() => void>()

  /**
   * A storeless gateway has no `record` and sends no watermark. It passes no data between stores, and can outlive its
   * cluster.
   */
  constructor(cache: SettingsCache, transport: Transport, clock: Clock, record?: RevocationRecord) {
    this.cache = cache
    this.#transport = transport
    this.#clock = clock
    this.#record = record
    this.#setLatest(record?.saved ?? 0)
    cache.follow(({ settings }) => {
      this.#applied = revocationIn(settings)
      this.#setLatest(Math.max(this.#latest, this.#applied))
    })
  }

  /** The latest revocation in the cached settings. */
  get applied(): number {
    return this.#applied
  }

  /** The latest revocation that this process knows of. */
  get latest(): number {
    return this.#latest
  }

  get isBehind(): boolean {
    return this.#latest > this.#applied
  }

  /** Whether the process has been behind since its last linearizable read. A peer's settings may be of a lost history. */
  get needsRead(): boolean {
    return this.#needsRead
  }

  /** Whether a request was authorised by a list that lacks a known revocation. */
  supersedes(revocation: number | undefined): boolean {
    return revocation !== undefined && revocation < this.#latest
  }

  /** Receives the watermark of each frame. */
  readonly hear = (from: PeerAddress, revocation: number): void => {
    if (revocation <= this.#applied || this.#disproved.includes(revocation)) return
    if (revocation > this.#latest) this.#setLatest(revocation)
    this.#fetch(from)
  }

  /** Takes the revocation in a linearizable read, which began when `latest` was `heardBefore`. */
  verify(heardBefore: number, read: number): void {
    if (read < heardBefore) {
      this.#disproved = [heardBefore, ...this.#disproved].slice(0, DISPROVED_MAX)
      if (this.#latest === heardBefore) this.#setLatest(this.#applied)
    }
    this.#needsRead = this.#latest > read
  }

  /** Resolves once the process is not behind, or after `waitMs`. */
  catchUp(waitMs: number): Promise<void> {
    if (!this.isBehind) return Promise.resolve()
    return new Promise((resolve) => {
      const finish = (): void => {
        this.#waiters.delete(finish)
        timer.cancel()
        resolve()
      }
      const timer = this.#clock.after(waitMs, finish)
      this.#waiters.add(finish)
    })
  }

  #setLatest(revocation: number): void {
    if (revocation !== this.#latest && this.#record !== undefined) {
      this.#transport.setWatermark(revocation)
      this.#record.save(revocation)
    }
    this.#latest = revocation
    if (!this.isBehind) {
      for (const finish of this.#waiters) finish()
      return
    }
    this.#needsRead = true
    // The caller may be the transport, in the middle of a frame.
    this.#clock.soon(() => this.onBehind())
  }

  /** Needs no retries, because each further frame calls it. Unconfirmed settings authenticate nothing anyway. */
  #fetch(store: PeerAddress): void {
    if (!this.cache.isConfirmed || this.#fetching.has(store) || this.#fetching.size >= FETCHES_MAX) return
    this.#fetching.add(store)
    this.#clock.soon(() => {
      // The frame may have been the push itself.
      if (!this.isBehind) {
        this.#fetching.delete(store)
        return
      }
      const pause = this.#clock.after(FETCH_INTERVAL_MS, () => this.#fetching.delete(store))
      callStore(this.#transport, store, { kind: 'cached-settings' }, FETCH_TIMEOUT_MS, (reply) => {
        if (reply?.kind === 'cached-settings') this.#adopt(reply.config)
        if (this.isBehind) return
        pause.cancel()
        this.#fetching.delete(store)
      })
    })
  }

  #adopt(config: ClusterConfig): void {
    const isSameCluster = clusterIdentityIn(config) === clusterIdentityIn(this.cache.config)
    if (isSameCluster && revocationIn(config.settings) > this.#applied) this.cache.learn(config)
  }
}
