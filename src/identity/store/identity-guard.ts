/**
 * Store identity: only one process, on one data directory, acts under a store id.
 *
 * Raft assumes that each voter is one process that never forgets its votes or its log. An emptied directory, a restored
 * copy and a second process with the same id all break that assumption, and can lose acknowledged writes. The directory
 * lock cannot detect them, because it covers only one directory. Three identifiers do:
 *
 *   identifier                    changes                                            detects
 *   incarnation                   when a data directory is created                   a store that lost its data
 *   generation (`stamp` on disk)  at each start, and every 3 s while the log grows   a stale copy or a rollback
 *   session                       at each start                                      two processes with the same id
 *
 * ## Life cycle
 *
 * 1. `claim` queries the id and its peers from a temporary address (`claim.ts`).
 * 2. `begin` durably increments the directory generation. Only then does the transport open under the store id.
 * 3. `confirmUnique` announces this instance to its own address, which reaches every process with that id. Of two that
 *    start simultaneously, one exits here, before participating in Raft.
 * 4. `startAnnouncing` repeats the announcement periodically and after reconnecting, to detect previously partitioned
 *    instances, and periodically sends it to peers. If the log has been written, the generation is incremented first.
 *
 * ## Invariants
 *
 * - A generation is announced only after it is durable. A peer that has seen a higher one than the directory records
 *   therefore proves a rollback.
 * - Unless the store has no peers, each increment while it runs requires a peer's announcement since the previous one,
 *   so that a frozen or isolated machine cannot overtake its successor.
 * - All stores rank two instances by one rule (`instance-registry.ts`), and drop the frames of the loser. They also
 *   reject Raft messages from an unregistered incarnation.
 *
 * ## Failures
 *
 * - Another instance responds to the claim: exit with STORE_LOCKED.
 * - The id is registered with another incarnation, or was fenced: exit with STORE_MISMATCH.
 * - A peer has seen a newer generation: start, but quarantine all replicas, and rebuild them from peers.
 * - Two running instances meet: the lower generation exits, and the session breaks ties.
 * - The generation cannot be written: `begin` fails the start. Later, the previous generation stays in use.
 *
 * Connecting under the id first, and resolving a conflict afterwards, would need no temporary address. But it would cut
 * off the running instance, even if the new one were refused moments later.
 */

import type { StoreId } from '../../../shard-map/index.ts'
import { type Clock, type Logger, type Random, SerialQueue, type Timer } from '../../base/index.ts'
import {
  decodeAnnouncement,
  encodeAnnouncement,
  type FencedStore,
  type IdentityError,
  type ProcessInfo,
  type StoreInstance,
} from '../../protocol/index.ts'
import type { SmallRecord } from '../../storage/index.ts'
import type { DirectoryRollback } from '../../store/index.ts'
import { type Admission, sessionForGeneration, type Transport } from '../../transport/index.ts'
import { fencedError, rollbackReason, rolledBackError, supersededError } from '../identity-error.ts'
import { type ClaimOptions, claim } from './claim.ts'
import { readGenerations, writeGenerations } from './generation-record.ts'
import { InstanceRegistry, isAhead, isFenced } from './instance-registry.ts'

export interface IdentityGuardOptions {
  readonly id: StoreId
  readonly incarnation: string
  readonly release: string
  readonly cluster: string
  readonly processInfo: ProcessInfo
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Absent for an in-memory store, which has a new incarnation on every start. */
  readonly record: SmallRecord | undefined
  readonly transport: Pick<Transport, 'announce'>
  /** Returns a store's incarnation in the shard map, if any. */
  readonly registeredAs: (store: StoreId) => string | undefined
  /** Returns all known store ids. */
  readonly stores: () => readonly StoreId[]
  readonly hasData: () => boolean
  /** A counter that increases whenever the store persists votes or log entries. */
  readonly promises: () => number
  /** Called if another instance wins. This process must then send nothing more. */
  readonly onSuperseded: (reason: IdentityError) => void
}

const ANNOUNCE_INTERVAL_MS = 3_000
/** The timeout for receiving this process's own announcement. */
const ECHO_MS = 500
/** Peers notified per interval, round-robin, so that some of them are likely to be up at the next start. */
const PEERS_PER_INTERVAL = 8
/** Peer generations are saved with each local increment, or after this interval. */
const SAVE_INTERVAL_MS = 30_000
/** Rate limit for notices to a superseded instance, which keeps sending for a moment. */
const NOTICE_INTERVAL_MS = 500

export class IdentityGuard {
  readonly #options: IdentityGuardOptions
  readonly #registry: InstanceRegistry
  #session: number
  #generation: number
  #rollback: DirectoryRollback | undefined
  #timer: Timer | undefined
  #isClosed = false
  #supersededBy: IdentityError | undefined
  #promisesSeen = 0
  #hasPeerContact = false
  #nextPeer = 0
  #changesWritten = 0
  readonly #writes = new SerialQueue()
  #generationWritten = 0
  #writtenMs: number
  #onEcho: (() => void) | undefined
  readonly #notifiedMs = new Map<StoreId, number>()

  constructor(options: IdentityGuardOptions) {
    const { record, random, clock } = options
    this.#options = options
    this.#registry = new InstanceRegistry(options.registeredAs)
    const written = readGenerations(record?.read())
    for (const instance of written?.stores ?? []) this.#registry.record(instance)
    this.#changesWritten = this.#registry.changes
    this.#writtenMs = clock.nowMs()
    this.#generation = (written?.stamp ?? 0) + 1
    this.#session = sessionForGeneration(this.#generation, random)
    this.#rollback = written?.setBack
  }

  /** Identifies this process's frames. Constant after `begin`. */
  get session(): number {
    return this.#session
  }

  /** The directory's recorded rollback, if it has ever had one. */
  get setBack(): DirectoryRollback | undefined {
    return this.#rollback
  }

  /** This instance as announced to peers. */
  get self(): StoreInstance {
    const { id: store, incarnation, processInfo, hasData } = this.#options
    return { store, incarnation, session: this.session, generation: this.#generation, hasData: hasData(), processInfo }
  }

  /** Returns the known instance of a store id. */
  identify(store: StoreId): StoreInstance | undefined {
    return store === this.#options.id ? this.self : this.#registry.of(store)
  }

  get others(): readonly StoreInstance[] {
    return [...this.#registry.all()]
  }

  /** Fences these incarnations. Resolves once that is durable, and rejects if the write fails. */
  async fence(stores: readonly FencedStore[], atMs: number): Promise<void> {
    const known = new Set(this.others.filter(isFenced).map(({ incarnation }) => incarnation))
    // A store with an unknown incarnation cannot be recognised, and so cannot be fenced.
    for (const store of stores)
      if (store.incarnation !== '' && !known.has(store.incarnation))
        this.#registry.fence(store, atMs, this.#options.random)
    await this.#write(this.#generation)
  }

  /** See `claim.ts`. Rejects with IdentityError. */
  async claim(probeTransport: Transport, isForeign?: ClaimOptions['isForeign']): Promise<void> {
    const { clock, cluster, random, stores, processInfo } = this.#options
    const verdict = await claim({ clock, probeTransport, cluster, self: this.self, others: stores(), isForeign })
    if (verdict.kind === 'refused') throw verdict.refusal
    if (verdict.kind === 'granted') return
    this.#rollback = { reason: rollbackReason(processInfo, verdict.newest), upTo: undefined }
    this.#generation = verdict.newest.generation + 1
    this.#session = sessionForGeneration(this.#generation, random)
  }

  /** Persists this instance's generation. Rejects if the write fails. */
  async begin(): Promise<void> {
    await this.#write(this.#generation)
  }

  /** Saves the extent of a rollback in the background. A crash before that only causes extra replicas to be rebuilt. */
  recordRollback(setBack: DirectoryRollback): void {
    this.#rollback = setBack
    void this.#write(this.#generation).catch((error: unknown) => this.#logWriteError(error))
  }

  /**
   * Resolves after two announcement round trips. A simultaneously starting instance receives the first, and its reply
   * arrives before the second returns. Rejects with IdentityError if that instance wins.
   */
  async confirmUnique(): Promise<void> {
    for (let round = 0; round < 2; round++) {
      await this.#echo()
      if (this.#supersededBy !== undefined) throw this.#supersededBy
    }
  }

  #echo(): Promise<void> {
    return new Promise<void>((resolve) => {
      this.#options.clock.after(ECHO_MS, resolve)
      this.#onEcho = resolve
      this.#announce()
    })
  }

  startAnnouncing(): void {
    this.#timer = this.#options.clock.after(ANNOUNCE_INTERVAL_MS, () => {
      void this.#advanceGeneration().then(() => {
        if (this.#isClosed) return
        this.#announce()
        this.#announceToPeers()
        this.startAnnouncing()
      })
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#onEcho?.()
  }

  /** Announces again after a reconnect, with an updated generation, in case another instance is now reachable. */
  connected(): void {
    if (this.#timer === undefined) return
    void this.#advanceGeneration().then(() => {
      if (!this.#isClosed) this.#announce()
    })
  }

  /** Decides whether to accept frames from a peer instance, and notifies it if it is superseded. */
  admit(store: StoreId, incarnation: string, session: number): Admission {
    const admission = this.#registry.admit(store, incarnation, session)
    if (admission === 'never') this.#notifySuperseded(store)
    return admission
  }

  onAnnouncement(announcement: Uint8Array): void {
    const instance = decodeAnnouncement(announcement)
    if (instance === undefined || this.#isClosed) return
    if (instance.store === this.#options.id) {
      this.#onOwnIdAnnounced(instance)
    } else {
      this.#hasPeerContact = true
      if (!this.#registry.record(instance)) this.#notifySuperseded(instance.store)
    }
  }

  #onOwnIdAnnounced(instance: StoreInstance): void {
    const { cluster, onSuperseded } = this.#options
    const { self } = this
    if (isAhead(instance, self)) {
      // The same session with a higher generation means that this machine was rolled back while running.
      if (isFenced(instance)) this.#supersededBy = fencedError(self, instance)
      else
        this.#supersededBy =
          instance.session === self.session ? rolledBackError(self) : supersededError(self, cluster, instance)
      this.close()
      onSuperseded(this.#supersededBy)
    } else if (instance.session === self.session) {
      this.#onEcho?.()
    } else {
      // The other instance exits when it receives this announcement.
      this.#announce()
    }
  }

  #announce(): void {
    this.#options.transport.announce(this.#options.id, encodeAnnouncement(this.self))
  }

  #announceToPeers(): void {
    const { id, stores, transport } = this.#options
    const others = stores().filter((store) => store !== id)
    const announcement = encodeAnnouncement(this.self)
    for (let i = 0; i < Math.min(PEERS_PER_INTERVAL, others.length); i++) {
      const to = others[this.#nextPeer++ % others.length]
      if (to !== undefined) transport.announce(to, announcement)
    }
  }

  /** Sends the legitimate instance's record to a superseded instance. */
  #notifySuperseded(store: StoreId): void {
    const { clock, transport } = this.#options
    const instance = this.#registry.of(store)
    const nowMs = clock.nowMs()
    if (
      instance === undefined ||
      nowMs < (this.#notifiedMs.get(store) ?? Number.NEGATIVE_INFINITY) + NOTICE_INTERVAL_MS
    )
      return
    this.#notifiedMs.set(store, nowMs)
    transport.announce(store, encodeAnnouncement(instance))
  }

  /** Increments the generation if the log has been written since the last increment, and saves pending changes. */
  async #advanceGeneration(): Promise<void> {
    const { id, clock, stores, promises } = this.#options
    const isOnlyStore = stores().every((store) => store === id)
    const promised = promises()
    const mayAdvance = promised !== this.#promisesSeen && (isOnlyStore || this.#hasPeerContact)
    const isSaveDue =
      this.#registry.changes !== this.#changesWritten && clock.nowMs() - this.#writtenMs >= SAVE_INTERVAL_MS
    if (!mayAdvance && !isSaveDue) return
    const generation = mayAdvance ? this.#generation + 1 : this.#generation
    try {
      await this.#write(generation)
    } catch (error) {
      this.#logWriteError(error)
      return
    }
    this.#generation = generation
    if (!mayAdvance) return
    this.#promisesSeen = promised
    this.#hasPeerContact = false
  }

  /** Not fatal: the previous record stays valid, and the log writer reports serious disk errors. */
  #logWriteError(error: unknown): void {
    this.#options.logger.log('warn', 'could not save the generation of the data directory', { error: String(error) })
  }

  /** Writes are serialised, and each saves the state as of when it runs. */
  #write(generation: number): Promise<void> {
    const write = async (): Promise<void> => {
      const { record, clock, release } = this.#options
      const { changes } = this.#registry
      this.#generationWritten = Math.max(this.#generationWritten, generation)
      const generations = { stamp: this.#generationWritten, stores: [...this.#registry.all()], setBack: this.#rollback }
      await record?.write(writeGenerations({ ...generations, release }))
      this.#changesWritten = changes
      this.#writtenMs = clock.nowMs()
    }
    return this.#writes.run(write)
  }
}
