/**
 * How many replicas of a store may begin an election in one tick. Thousands have reason to at once when a cluster starts or a store dies, and each election means messages and log writes on three stores. If
 * all began together, the stores would be silent for longer than others support them, lose what they have won, and begin again. So there are fewer while ticks come late, and more while they come in time.
 *
 * The others wait here without ticks: looking at thousands of them in every tick would itself make ticks late. They go by rank, which differs between the members of a group, so
 * that stores work on different groups instead of splitting the votes of the same ones. A store that has done its own helps the others from the far end of their queues: from the near end it
 * would catch up with them, and then stand against them in every group.
 */
const PER_TICK_MIN = 8
const PER_TICK_MAX = 256
const PER_TICK_AT_FIRST = 64
const MORE_PER_TICK = 4
/** Further ranks share the last queue. */
const RANKS = 4
/** A new leader sends heartbeats until its members watch it. With more under way, those would keep the other stores too busy to begin watching. */
const UNDER_WAY_MAX = 256
/** An election that takes longer has no quorum, perhaps, and makes room. */
const UNDER_WAY_TICKS = 20

interface Campaigner {
  readonly wantsCampaign: boolean
  readonly isSeekingSupport: boolean
}

export class CampaignPace<Candidate extends Campaigner> {
  #perTick = PER_TICK_AT_FIRST
  #left = PER_TICK_AT_FIRST
  /** By rank, oldest first. */
  readonly #waiting = Array.from({ length: RANKS }, () => new Set<Candidate>())
  readonly #admitted = new Set<Candidate>()
  /** With the tick in which each began. */
  readonly #underWay = new Map<Candidate, number>()
  #tick = 0

  get hasWaiting(): boolean {
    return this.#waiting.some(({ size }) => size > 0)
  }

  /** A tick begins. `resume` is called for each that waits no longer: it is its turn, or it has found a leader. */
  begin(isLate: boolean, resume: (candidate: Candidate) => void): void {
    this.#perTick = isLate
      ? Math.max(PER_TICK_MIN, Math.floor(this.#perTick / 2))
      : Math.min(PER_TICK_MAX, this.#perTick + MORE_PER_TICK)
    this.#tick++
    for (const [candidate, since] of this.#underWay)
      if (!candidate.isSeekingSupport || this.#tick - since > UNDER_WAY_TICKS) this.#underWay.delete(candidate)
    this.#left = Math.min(this.#perTick, UNDER_WAY_MAX - this.#underWay.size)
    this.#admitted.clear()
    for (const [rank, queue] of this.#waiting.entries()) {
      if (this.#left === 0) return
      // The last queue has those that try again, which take turns.
      for (const candidate of rank === 0 || rank === RANKS - 1 ? queue : [...queue].reverse()) {
        if (this.#left === 0) return
        queue.delete(candidate)
        resume(candidate)
        if (!candidate.wantsCampaign) continue
        this.#admitted.add(candidate)
        this.#count(candidate)
      }
    }
  }

  /** False when it has to wait until it is resumed. Lower ranks go first. */
  take(candidate: Candidate, rank: number): boolean {
    if (this.#admitted.delete(candidate)) return true
    if (this.#left === 0) {
      this.#waiting[Math.min(rank, RANKS - 1)]?.add(candidate)
      return false
    }
    this.#count(candidate)
    return true
  }

  #count(candidate: Candidate): void {
    this.#left--
    this.#underWay.set(candidate, this.#tick)
  }
}
