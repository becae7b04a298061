import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock, Random, SuspendAwareClock } from '../../base/index.ts'
import type { SupportAnswer, SupportAsk } from '../../protocol/index.ts'

/**
 * Which stores support this one, and which ones it supports, each for how long. Support is a promise between two processes, renewed a few times a second: the one that gives it
 * counts on its own clock, from when it was asked; the one that has it counts on its own, from before it asked, and leaves room for clocks that run unequally. So it ends for the one
 * that relies on it before it ends for the one that gave it, whatever the network does. For the same reason a machine's sleep is time that has passed for the first (`SuspendAwareClock`),
 * and none for the second.
 *
 * A **series** is support without interruption. The supporting store begins a new one where it has withdrawn a promise that ran out, and when its process is new; what was agreed on under an older series
 * holds no more.
 */

/** How long a promise lasts. All stores have to know the same number: a process that has just started waits for the end of what it may have promised before. */
export const SUPPORT_MS = 500
/** For so much of it the other side relies on it: two clocks may run apart by 5 % each, and `SuspendAwareClock` overlooks short sleeps. */
const USABLE_MS = 0.85 * SUPPORT_MS
/** What its forerunner promised has run out after this, also where that one's clock ran 5 % slow and this one runs as much fast. */
export const FORGOTTEN_MS = SUPPORT_MS / 0.9
/** So long after it was asked for, a store that still talks is supported at most. It must be over before that store takes up heartbeats again. */
const STRETCHED_MS = 700
/** Silence for which heartbeats are taken up again. It is no matter of safety, so a late answer or two do not count. */
const LAPSED_MS = 2 * SUPPORT_MS
const ASKS_KEPT = 16
/** Questions that come at most so far apart are in time. */
const CALM_PACE_MS = 260
/** Of a store that has hardly asked yet. */
const UNKNOWN_PACE_MS = 360
/** A slow moment is half forgotten after half a minute of questions. */
const FADING = 0.995
const PATIENCE_MS_MAX = 1_000
/** A slower one earns no more patience, and would only be remembered for longer. */
const PACE_MS_MAX = CALM_PACE_MS + PATIENCE_MS_MAX / 2
/** Without a question for so long, it is worth finding out whether the store's process has ended. */
const OVERDUE_MS = 320

interface Given {
  readonly life: number
  readonly series: number
  askedMs: number
  /** What the store was promised, and may rely on. */
  promisedMs: number
  /** Invariant: never before `promisedMs`. */
  untilMs: number
  /** Since its last question: `overdue` once it was named so, `gone` when the broker knows no process of that store. */
  silence: 'none' | 'overdue' | 'gone'
  /** Another process of that store asks, so this one is gone, or will be. */
  isReplaced: boolean
  /** Since its last question it was given more time, because this store stood still. */
  isExcused: boolean
}

interface Received {
  series: number
  /** The ask that was answered last. */
  id: number
  askedMs: number
  /** When heartbeats are taken up again. */
  lapsesMs: number
  isExcused: boolean
}

interface Asked {
  readonly id: number
  readonly ms: number
}

export class SupportTable {
  readonly #clock: Clock
  readonly #passed: SuspendAwareClock
  readonly #life: number
  #series: number
  #lastId = 0
  #asks: Asked[] = []
  readonly #given = new Map<StoreId, Given>()
  /** By store, the longest time between two of its questions lately, in milliseconds. */
  readonly #pace = new Map<StoreId, number>()
  readonly #received = new Map<StoreId, Received>()

  constructor(clock: Clock, passed: SuspendAwareClock, random: Random) {
    this.#clock = clock
    this.#passed = passed
    this.#life = anyNumber(random)
    this.#series = anyNumber(random)
  }

  // ---- what this store is given --------------------------------------------------------------------------------------

  /** One question for all who are asked now. */
  ask(): SupportAsk {
    const id = ++this.#lastId
    this.#asks.push({ id, ms: this.#passed.nowMs() })
    if (this.#asks.length > ASKS_KEPT) this.#asks.shift()
    return { life: this.#life, id, forMs: SUPPORT_MS }
  }

  /** False when that is no news. */
  answered(store: StoreId, { life, id, series }: SupportAnswer): boolean {
    const asked = this.#asks.find((each) => each.id === id)
    const known = this.#received.get(store)
    if (life !== this.#life || asked === undefined || (known !== undefined && known.id >= id)) return false
    this.#received.set(store, { series, id, askedMs: asked.ms, lapsesMs: asked.ms + LAPSED_MS, isExcused: false })
    return true
  }

  /** The series under which a store supports this one, as far as is known. Good for saving messages, not for reads. */
  seriesOf(store: StoreId): number | undefined {
    return this.#received.get(store)?.series
  }

  /** Whether a store's promise of this series certainly holds now. */
  isSupportedBy(store: StoreId, series: number): boolean {
    const received = this.#received.get(store)
    if (received === undefined || received.series !== series) return false
    return this.#passed.nowMs() - received.askedMs < USABLE_MS
  }

  /** Forgets, and names, the stores that have given no answer for long. */
  takeLapsed(): StoreId[] {
    const nowMs = this.#passed.nowMs()
    return takeFrom(this.#received, ({ lapsesMs }) => nowMs >= lapsesMs)
  }

  // ---- what it gives -------------------------------------------------------------------------------------------------

  /** Somebody asks for support. Undefined while another process of that store may still rely on it. */
  give(store: StoreId, { life, id, forMs }: SupportAsk): SupportAnswer | undefined {
    const nowMs = this.#clock.nowMs()
    // A release that wants more than this one can remember gets nothing.
    if (forMs > SUPPORT_MS) return undefined
    const untilMs = nowMs + forMs
    const given = this.#given.get(store)
    if (given === undefined)
      this.#given.set(store, {
        life,
        series: ++this.#series,
        askedMs: nowMs,
        promisedMs: untilMs,
        untilMs,
        silence: 'none',
        isReplaced: false,
        isExcused: false,
      })
    else if (given.life !== life) {
      given.isReplaced = true
      return undefined
    } else {
      const slowestMs = (this.#pace.get(store) ?? UNKNOWN_PACE_MS) * FADING
      this.#pace.set(store, Math.max(slowestMs, Math.min(PACE_MS_MAX, nowMs - given.askedMs)))
      given.askedMs = nowMs
      given.promisedMs = untilMs
      given.untilMs = untilMs
      given.silence = 'none'
      given.isExcused = false
    }
    return { life, id, series: given?.series ?? this.#series }
  }

  /** Something else came from a store: it lives. Support lasts longer then, which never hurts, but not for ever: a store whose disk stands still talks and does not ask. */
  heard(store: StoreId): void {
    const given = this.#given.get(store)
    if (given === undefined || given.isReplaced || given.silence === 'gone') return
    const nowMs = this.#clock.nowMs()
    given.untilMs = Math.max(given.untilMs, Math.min(nowMs + SUPPORT_MS, given.askedMs + STRETCHED_MS))
  }

  /**
   * This store stood still, so the silence of the others may be its own: what they sent is still to be read, or their machine stood still with it. Each gets time to be
   * heard, but only once until it is, so that a store which is always late still finds out who is gone. Leases are not touched.
   */
  stoodStill(): void {
    const untilMs = this.#clock.nowMs() + SUPPORT_MS
    for (const given of this.#given.values()) {
      if (given.isExcused || given.isReplaced || given.silence === 'gone') continue
      given.isExcused = true
      given.untilMs = Math.max(given.untilMs, untilMs)
    }
    const lapsesMs = this.#passed.nowMs() + LAPSED_MS
    for (const received of this.#received.values()) {
      if (!received.isExcused) received.lapsesMs = lapsesMs
      received.isExcused = true
    }
  }

  /** Names the stores whose next question is late, once for each question. */
  takeOverdue(): StoreId[] {
    const nowMs = this.#clock.nowMs()
    const overdue: StoreId[] = []
    for (const [store, given] of this.#given) {
      if (given.silence !== 'none' || nowMs - given.askedMs < OVERDUE_MS) continue
      given.silence = 'overdue'
      overdue.push(store)
    }
    return overdue
  }

  /**
   * The broker knows no process of a store that was overdue. Support ends with the promise then, and no sooner: the process may live and have lost only its connection.
   * False when the store has asked again meanwhile, or its support has ended.
   */
  gone(store: StoreId): boolean {
    const given = this.#given.get(store)
    if (given?.silence !== 'overdue') return false
    given.silence = 'gone'
    given.untilMs = given.promisedMs
    return true
  }

  /**
   * For how much longer than its support lasts a silent store deserves patience: where everything is slow, as on a machine with too much to do, it may only be late. An election would
   * make that worse.
   */
  patienceMs(store: StoreId): number {
    const lateMs = (this.#pace.get(store) ?? UNKNOWN_PACE_MS) - CALM_PACE_MS
    return Math.min(PATIENCE_MS_MAX, Math.max(0, 2 * lateMs))
  }

  /** The series under which a store is supported now. */
  givenTo(store: StoreId): number | undefined {
    return this.#given.get(store)?.series
  }

  /** Milliseconds until `takeOverdue`, `takeExpired` or `takeLapsed` may name somebody; none where they would now. */
  restMs(): number {
    let restMs = Number.POSITIVE_INFINITY
    const nowMs = this.#clock.nowMs()
    for (const { askedMs, untilMs, silence } of this.#given.values())
      restMs = Math.min(restMs, untilMs - nowMs, silence === 'none' ? askedMs + OVERDUE_MS - nowMs : restMs)
    const passedMs = this.#passed.nowMs()
    for (const { lapsesMs } of this.#received.values()) restMs = Math.min(restMs, lapsesMs - passedMs)
    return Math.max(0, restMs)
  }

  /** Withdraws, and names, what has run out. */
  takeExpired(): StoreId[] {
    const nowMs = this.#clock.nowMs()
    return takeFrom(this.#given, ({ untilMs }) => nowMs >= untilMs)
  }
}

function takeFrom<T>(table: Map<StoreId, T>, isOver: (value: T) => boolean): StoreId[] {
  const over: StoreId[] = []
  for (const [store, value] of table) if (isOver(value)) over.push(store)
  for (const store of over) table.delete(store)
  return over
}

/** Of 48 bits: no two processes have the same. */
function anyNumber(random: Random): number {
  return 1 + random.below(2 ** 24) * 2 ** 24 + random.below(2 ** 24)
}
