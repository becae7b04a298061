/**
 * Limits the elections that a store starts per tick. After a cluster start or a store failure, thousands of replicas
 * want to campaign. Their messages and log writes would stall the stores beyond the support timeout and trigger further
 * elections. The limit therefore halves when a tick is late and grows additively otherwise (AIMD).
 *
 * Waiting replicas are not ticked, since that alone would make ticks late. They are admitted by rank, which differs
 * between a group's members, so stores work on different groups and do not split votes. A store that has finished its
 * first rank takes later ranks from the back; from the front it would catch up with the other stores and compete with
 * them in every group.
 */
const PER_TICK_MIN = 8
const PER_TICK_MAX = 256
const PER_TICK_AT_FIRST = 64
const MORE_PER_TICK = 4
/** Higher ranks share the last queue. */
const RANKS = 4
/**
 * Limits concurrent elections. New leaders send heartbeats until they are fortified, and too many would keep the other
 * stores too busy to fortify them.
 */
const RUNNING_MAX = 256
/** An election that lasts longer may lack a quorum, and stops counting towards the limit. */
const RUNNING_TICKS = 20

interface Campaigner {
  readonly wantsCampaign: boolean
  readonly isSeekingSupport: boolean
}

export class ElectionLimiter<Candidate extends Campaigner> {
  #perTick = PER_TICK_AT_FIRST
  #left = PER_TICK_AT_FIRST
  /** One queue per rank, oldest first. */
  readonly #waiting = Array.from({ length: RANKS }, () => new Set<Candidate>())
  readonly #admitted = new Set<Candidate>()
  /** Running elections and the tick in which each started. */
  readonly #running = new Map<Candidate, number>()
  #tick = 0

  get hasWaiting(): boolean {
    return this.#waiting.some(({ size }) => size > 0)
  }

  /** Starts a tick. Calls `resume` for each waiter that is admitted or no longer needs an election. */
  begin(isLate: boolean, resume: (candidate: Candidate) => void): void {
    this.#perTick = isLate
      ? Math.max(PER_TICK_MIN, Math.floor(this.#perTick / 2))
      : Math.min(PER_TICK_MAX, this.#perTick + MORE_PER_TICK)
    this.#tick++
    for (const [candidate, since] of this.#running)
      if (!candidate.isSeekingSupport || this.#tick - since > RUNNING_TICKS) this.#running.delete(candidate)
    this.#left = Math.min(this.#perTick, RUNNING_MAX - this.#running.size)
    this.#admitted.clear()
    for (const [rank, queue] of this.#waiting.entries()) {
      if (this.#left === 0) return
      // The last queue holds retries, which are served in FIFO order.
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

  /** Returns whether the candidate may campaign now. Otherwise queues it; lower ranks are resumed first. */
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
    this.#running.set(candidate, this.#tick)
  }
}
