import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock, Logger, Random, Timer } from '../../base/index.ts'
import { decodeWord, encodeWord, type GivenUpStore, type Life, type Whereabouts } from '../../protocol/index.ts'
import type { SmallRecord } from '../../storage/index.ts'
import type { DirectoryRollback } from '../../store/index.ts'
import { type Admission, stampedSession, type Transport } from '../../transport/index.ts'
import { claim } from './claim.ts'
import { isAhead, isGivenUp, Lives } from './lives.ts'
import { type IdentityRefusal, prevailedOver, setBackBecause, wasGivenUp, wasSetBack } from './refusal.ts'
import { readStamps, writeStamps } from './stamps.ts'

/**
 * Ensures that only one process acts under a store id, and stops this process if it loses:
 *
 * 1. `claim` checks, from a temporary address, for a running instance and for a rolled-back directory. After a rollback
 *    the process may run, but all its replicas must be rebuilt from peers.
 * 2. `begin` durably increments the directory generation. Only then does the transport open under the store id.
 * 3. `settle` announces this instance to its own address, which reaches every process with that id. Of two that start
 *    simultaneously, one exits here, before participating in Raft.
 * 4. `watch` repeats the announcement periodically and after reconnecting, to detect previously partitioned instances,
 *    and sends it to peers. If the log has been written, the generation is incremented first.
 *
 * `instance-registry.ts` defines which instance wins. Unless the store has no peers, each increment requires a peer's
 * announcement since the previous one, so that a frozen or isolated machine cannot overtake its successor.
 */
export interface PresenceOptions {
  readonly id: StoreId
  readonly incarnation: string
  readonly cluster: string
  readonly whereabouts: Whereabouts
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Absent for an in-memory store, which has a new incarnation on every start. */
  readonly record: SmallRecord | undefined
  readonly transport: Pick<Transport, 'say'>
  /** Returns a store's incarnation in the shard map, if any. */
  readonly registeredAs: (store: StoreId) => string | undefined
  /** Returns all known store ids. */
  readonly stores: () => readonly StoreId[]
  readonly hasData: () => boolean
  /** A counter that increases whenever the store persists votes or log entries. */
  readonly promises: () => number
  /** Called if another instance wins. This process must then send nothing more. */
  readonly onDefeat: (reason: IdentityRefusal) => void
}

const WORD_INTERVAL_MS = 3_000
/** The timeout for receiving this process's own announcement. */
const ECHO_MS = 500
/** Peers notified per interval, round-robin, so that some of them are likely to be up at the next start. */
const TOLD_AT_ONCE = 8
/** Peer generations are saved with each local increment, or after this interval. */
const MEMORY_INTERVAL_MS = 30_000
/** Rate limit for notices to a superseded instance, which keeps sending for a moment. */
const RETELL_MS = 500

export class Presence {
  readonly #options: PresenceOptions
  readonly #lives: Lives
  #session: number
  #stamp: number
  #setBack: DirectoryRollback | undefined
  #timer: Timer | undefined
  #isOver = false
  #defeat: IdentityRefusal | undefined
  #promisesSeen = 0
  #hasCompany = false
  #nextToTell = 0
  #changesWritten = 0
  /** Settles when the last queued write completes. */
  #writing: Promise<unknown> = Promise.resolve()
  #stampWritten = 0
  #writtenMs: number
  #onEcho: (() => void) | undefined
  readonly #retoldMs = new Map<StoreId, number>()

  constructor(options: PresenceOptions) {
    const { record, random, clock } = options
    this.#options = options
    this.#lives = new Lives(options.registeredAs)
    const written = readStamps(record?.read())
    for (const life of written?.stores ?? []) this.#lives.hear(life)
    this.#changesWritten = this.#lives.changes
    this.#writtenMs = clock.nowMs()
    this.#stamp = (written?.stamp ?? 0) + 1
    this.#session = stampedSession(this.#stamp, random)
    this.#setBack = written?.setBack
  }

  /** Identifies this process's frames. Constant after `begin`. */
  get session(): number {
    return this.#session
  }

  /** The directory's recorded rollback, if it has ever had one. */
  get setBack(): DirectoryRollback | undefined {
    return this.#setBack
  }

  /** This instance as announced to peers. */
  get self(): Life {
    const { id: store, incarnation, whereabouts, hasData } = this.#options
    return { store, incarnation, session: this.session, stamp: this.#stamp, hasData: hasData(), whereabouts }
  }

  /** Returns the known instance of a store id. */
  identify(store: StoreId): Life | undefined {
    return store === this.#options.id ? this.self : this.#lives.of(store)
  }

  get others(): readonly Life[] {
    return [...this.#lives.all()]
  }

  /** Fences these incarnations. Resolves once that is durable, and rejects if the write fails. */
  async giveUp(stores: readonly GivenUpStore[], atMs: number): Promise<void> {
    const known = new Set(this.others.filter(isGivenUp).map(({ incarnation }) => incarnation))
    // A store with an unknown incarnation cannot be recognised, and so cannot be fenced.
    for (const store of stores)
      if (store.incarnation !== '' && !known.has(store.incarnation))
        this.#lives.giveUp(store, atMs, this.#options.random)
    await this.#write(this.#stamp)
  }

  /** See `claim.ts`. Rejects with IdentityError. */
  async claim(asker: Transport): Promise<void> {
    const { clock, cluster, random, stores, whereabouts } = this.#options
    const verdict = await claim({ clock, asker, cluster, self: this.self, others: stores() })
    if (verdict.kind === 'refused') throw verdict.refusal
    if (verdict.kind === 'granted') return
    this.#setBack = { reason: setBackBecause(whereabouts, verdict.furthest), upTo: undefined }
    this.#stamp = verdict.furthest.stamp + 1
    this.#session = stampedSession(this.#stamp, random)
  }

  /** Persists this instance's generation. Rejects if the write fails. */
  async begin(): Promise<void> {
    await this.#write(this.#stamp)
  }

  /** Saves the extent of a rollback in the background. A crash before that only causes extra replicas to be rebuilt. */
  noteSetBack(setBack: DirectoryRollback): void {
    this.#setBack = setBack
    void this.#write(this.#stamp).catch((error: unknown) => this.#complain(error))
  }

  /**
   * Resolves after two announcement round trips. A simultaneously starting instance receives the first, and its reply
   * arrives before the second returns. Rejects with IdentityError if that instance wins.
   */
  async settle(): Promise<void> {
    for (let round = 0; round < 2; round++) {
      await this.#echo()
      if (this.#defeat !== undefined) throw this.#defeat
    }
  }

  #echo(): Promise<void> {
    return new Promise<void>((resolve) => {
      this.#options.clock.after(ECHO_MS, resolve)
      this.#onEcho = resolve
      this.#introduce()
    })
  }

  watch(): void {
    this.#timer = this.#options.clock.after(WORD_INTERVAL_MS, () => {
      void this.#raise().then(() => {
        if (this.#isOver) return
        this.#introduce()
        this.#tellOthers()
        this.watch()
      })
    })
  }

  close(): void {
    this.#isOver = true
    this.#timer?.cancel()
    this.#onEcho?.()
  }

  /** Announces again after a reconnect, with an updated generation, in case another instance is now reachable. */
  connected(): void {
    if (this.#timer === undefined) return
    void this.#raise().then(() => {
      if (!this.#isOver) this.#introduce()
    })
  }

  /** Decides whether to accept frames from a peer instance, and notifies it if it is superseded. */
  admit(store: StoreId, incarnation: string, session: number): Admission {
    const admission = this.#lives.admit(store, incarnation, session)
    if (admission === 'never') this.#tellOff(store)
    return admission
  }

  heard(word: Uint8Array): void {
    const life = decodeWord(word)
    if (life === undefined || this.#isOver) return
    if (life.store === this.#options.id) {
      this.#heardOfSelf(life)
    } else {
      this.#hasCompany = true
      if (!this.#lives.hear(life)) this.#tellOff(life.store)
    }
  }

  #heardOfSelf(life: Life): void {
    const { cluster, onDefeat } = this.#options
    const { self } = this
    if (isAhead(life, self)) {
      // The same session with a higher generation means that this machine was rolled back while running.
      if (isGivenUp(life)) this.#defeat = wasGivenUp(self, life)
      else this.#defeat = life.session === self.session ? wasSetBack(self) : prevailedOver(self, cluster, life)
      this.close()
      onDefeat(this.#defeat)
    } else if (life.session === self.session) {
      this.#onEcho?.()
    } else {
      // The other instance exits when it receives this announcement.
      this.#introduce()
    }
  }

  #introduce(): void {
    this.#options.transport.say(this.#options.id, encodeWord(this.self))
  }

  #tellOthers(): void {
    const { id, stores, transport } = this.#options
    const others = stores().filter((store) => store !== id)
    const word = encodeWord(this.self)
    for (let i = 0; i < Math.min(TOLD_AT_ONCE, others.length); i++) {
      const to = others[this.#nextToTell++ % others.length]
      if (to !== undefined) transport.say(to, word)
    }
  }

  /** Sends the legitimate instance's record to a superseded instance. */
  #tellOff(store: StoreId): void {
    const { clock, transport } = this.#options
    const life = this.#lives.of(store)
    const nowMs = clock.nowMs()
    if (life === undefined || nowMs < (this.#retoldMs.get(store) ?? Number.NEGATIVE_INFINITY) + RETELL_MS) return
    this.#retoldMs.set(store, nowMs)
    transport.say(store, encodeWord(life))
  }

  /** Increments the generation if the log has been written since the last increment, and saves pending changes. */
  async #raise(): Promise<void> {
    const { id, clock, stores, promises } = this.#options
    const isAlone = stores().every((store) => store === id)
    const promised = promises()
    const mayRaise = promised !== this.#promisesSeen && (isAlone || this.#hasCompany)
    const isForgetful =
      this.#lives.changes !== this.#changesWritten && clock.nowMs() - this.#writtenMs >= MEMORY_INTERVAL_MS
    if (!mayRaise && !isForgetful) return
    const stamp = mayRaise ? this.#stamp + 1 : this.#stamp
    try {
      await this.#write(stamp)
    } catch (error) {
      this.#complain(error)
      return
    }
    this.#stamp = stamp
    if (!mayRaise) return
    this.#promisesSeen = promised
    this.#hasCompany = false
  }

  /** Not fatal: the previous record stays valid, and the log writer reports serious disk errors. */
  #complain(error: unknown): void {
    this.#options.logger.log('warn', 'could not save the generation of the data directory', { error: String(error) })
  }

  /** Writes are serialised, and each saves the state as of when it runs. */
  #write(stamp: number): Promise<void> {
    const write = async (): Promise<void> => {
      const { record, clock } = this.#options
      const { changes } = this.#lives
      this.#stampWritten = Math.max(this.#stampWritten, stamp)
      const stamps = { stamp: this.#stampWritten, stores: [...this.#lives.all()], setBack: this.#setBack }
      await record?.write(writeStamps(stamps))
      this.#changesWritten = changes
      this.#writtenMs = clock.nowMs()
    }
    const written = this.#writing.then(write)
    this.#writing = written.catch(() => {})
    return written
  }
}
