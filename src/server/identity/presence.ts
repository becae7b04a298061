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
 * Keeps this process the only one that acts under its store's id, or ends it. The steps, in order:
 *
 * 1. `claim` asks, under an address of its own, whether another process lives under the id, and whether the store has gone on since this data was copied. Where it has,
 *    the process may run as the store, but nothing that the directory holds may take part: the store has it replaced from its peers (`SetBack`).
 * 2. `begin` raises the directory's stamp, durably. Only now the transport opens under the id.
 * 3. `settle` says a word to the id, which all processes that have it hear, this one included. Of two that began at the same moment, one ends here, before
 *    it has taken part in anything.
 * 4. `watch` repeats the word every few seconds and after each reconnect, for processes that could not hear each other before, and tells the other stores how far
 *    this one has come. While the store takes part in anything, its stamp is raised first.
 *
 * Who prevails is a rule of `lives.ts`. Raising the stamp needs a sign of life from another store since the last time, where there are others: a machine that was
 * frozen, or is alone in its part of the network, must not overtake its successor.
 */
export interface PresenceOptions {
  readonly id: StoreId
  readonly incarnation: string
  readonly cluster: string
  readonly whereabouts: Whereabouts
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Absent for a store that keeps nothing: each of its processes is a new one. */
  readonly record: SmallRecord | undefined
  readonly transport: Pick<Transport, 'say'>
  /** The incarnation that the cluster knows a store by, if it does. */
  readonly registeredAs: (store: StoreId) => string | undefined
  /** All stores that this one knows of. */
  readonly stores: () => readonly StoreId[]
  readonly hasData: () => boolean
  /** Grows when the store promises something to others. */
  readonly promises: () => number
  /** Another process prevails: nothing may leave this one any more. */
  readonly onDefeat: (reason: IdentityRefusal) => void
}

const WORD_INTERVAL_MS = 3_000
/** How long the own word may take to come back. */
const ECHO_MS = 500
/** To how many others a store tells its stamp at a time, in turn: some of them will be there when it matters. */
const TOLD_AT_ONCE = 8
/** What others have come to is written down with the own stamp, or after so long. */
const MEMORY_INTERVAL_MS = 30_000
/** A process that is told off goes on asking for a moment. */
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
  /** Ends with the last write that was asked for. */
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

  /** By which this process's frames are known. Constant from `begin` on. */
  get session(): number {
    return this.#session
  }

  /** Whether the data directory was put back to an earlier state since it was new, and what that concerns. */
  get setBack(): DirectoryRollback | undefined {
    return this.#setBack
  }

  /** This process, as others are told of it. */
  get self(): Life {
    const { id: store, incarnation, whereabouts, hasData } = this.#options
    return { store, incarnation, session: this.session, stamp: this.#stamp, hasData: hasData(), whereabouts }
  }

  /** Who lives under a store's id, as far as is known here. */
  identify(store: StoreId): Life | undefined {
    return store === this.#options.id ? this.self : this.#lives.of(store)
  }

  /** All processes that it knows of. */
  get others(): readonly Life[] {
    return [...this.#lives.all()]
  }

  /** From when it resolves, a process with this data is not listened to any more, now and after every restart. Rejects when that cannot be written. */
  async giveUp(stores: readonly GivenUpStore[], atMs: number): Promise<void> {
    const known = new Set(this.others.filter(isGivenUp).map(({ incarnation }) => incarnation))
    // Of one whose data nobody remembers, nothing could be recognised.
    for (const store of stores)
      if (store.incarnation !== '' && !known.has(store.incarnation))
        this.#lives.giveUp(store, atMs, this.#options.random)
    await this.#write(this.#stamp)
  }

  /** See `claim.ts`. Rejects with IdentityRefusal. */
  async claim(asker: Transport): Promise<void> {
    const { clock, cluster, random, stores, whereabouts } = this.#options
    const verdict = await claim({ clock, asker, cluster, self: this.self, others: stores() })
    if (verdict.kind === 'refused') throw verdict.refusal
    if (verdict.kind === 'granted') return
    this.#setBack = { reason: setBackBecause(whereabouts, verdict.furthest), upTo: undefined }
    this.#stamp = verdict.furthest.stamp + 1
    this.#session = stampedSession(this.#stamp, random)
  }

  /** The directory has a new process. Rejects when that cannot be written. */
  async begin(): Promise<void> {
    await this.#write(this.#stamp)
  }

  /** What the store has found out about its directory having been set back. Written down soon; until it is, the next start finds more to replace than it must. */
  noteSetBack(setBack: DirectoryRollback): void {
    this.#setBack = setBack
    void this.#write(this.#stamp).catch((error: unknown) => this.#complain(error))
  }

  /**
   * Resolves when everybody who has this address has heard of this process, and had the time to answer: one that began at the same moment hears the first word, and its
   * own is here before the second one is back. Rejects with IdentityRefusal when that one prevails.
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

  /** There is a connection again, and a process that could not be heard may be there. What was promised meanwhile counts. */
  connected(): void {
    if (this.#timer === undefined) return
    void this.#raise().then(() => {
      if (!this.#isOver) this.#introduce()
    })
  }

  /** Of several processes under another store's address, who is to be heard. */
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
      // The same process further on: this machine was put back to an earlier moment.
      if (isGivenUp(life)) this.#defeat = wasGivenUp(self, life)
      else this.#defeat = life.session === self.session ? wasSetBack(self) : prevailedOver(self, cluster, life)
      this.close()
      onDefeat(this.#defeat)
    } else if (life.session === self.session) {
      this.#onEcho?.()
    } else {
      // It hears this and ends.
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

  /** Tells a process that has no right to its address who has. */
  #tellOff(store: StoreId): void {
    const { clock, transport } = this.#options
    const life = this.#lives.of(store)
    const nowMs = clock.nowMs()
    if (life === undefined || nowMs < (this.#retoldMs.get(store) ?? Number.NEGATIVE_INFINITY) + RETELL_MS) return
    this.#retoldMs.set(store, nowMs)
    transport.say(store, encodeWord(life))
  }

  /** Raises the stamp where something was promised since the last time, and writes down what is news. */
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

  /** A disk without room or with worse: the writer of the log has more to say about that. What was written before stays. */
  #complain(error: unknown): void {
    this.#options.logger.log('warn', 'the stamp of the data directory could not be written', { error: String(error) })
  }

  /** One after the other, each with all that is known by then. */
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
