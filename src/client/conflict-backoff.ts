/**
 * The pauses of a `transact` call that keeps losing to writes that ignore turns, and therefore asks for few turns.
 *
 * After a second, such a call samples its read set. If that does not change, the function invalidates its own read, and
 * the call backs off exponentially. If it changes much faster than the function runs, the function is too slow to win,
 * and the call backs off only until it observes a gap between the writes.
 */
import { type Clock, exponentialBackoffMs, type Random } from '../base/index.ts'
import { originalSample } from './read-set-sample.ts'
import type { TxnCondition } from './types.ts'

const PAUSE_MS_MAX = 50
const OLD_CALL_MS = 1_000
const OLD_CALL_PAUSE_MS_MAX = 4
/** A commit that took this much longer than the fastest one, or than two runs, was queued behind other calls. */
const QUEUED_MS = 25
/** A function that needs less, apart from round trips, often fits between other writes. */
const SLOW_RUN_MS = 25
const LOST_TURNS_MIN = 4
const SAMPLES_MIN = 4
/** The interval between samples, as a share of an attempt. */
const SAMPLE_INTERVAL_SHARE = 0.5
/** A call with time for fewer attempts spends none of it on sampling. */
const ATTEMPTS_LEFT_MIN = 6
const BACKOFF_MS_MAX = 2_000

type ReadSet = readonly TxnCondition[]

interface Conflict {
  readonly readSet: () => ReadSet
  readonly runMs: number
  /** The duration of the run and its commit. */
  readonly attemptMs: number
  readonly leftMs: number
}

export class ConflictBackoff {
  readonly #clock: Pick<Clock, 'nowMs'>
  readonly #random: Random
  readonly #timeoutMs: number
  readonly #pause: (delayMs: number) => Promise<void>
  readonly #sample: (readSet: ReadSet) => Promise<string>
  #conflicts = 0
  #backoffs = 0
  #fastestCommitMs = Number.POSITIVE_INFINITY
  /** Consecutive conflicts of the old call that the leader did not queue. */
  #lostTurns = 0
  #lostTurnsToSample = LOST_TURNS_MIN

  constructor(
    clock: Pick<Clock, 'nowMs'>,
    random: Random,
    timeoutMs: number,
    pause: (delayMs: number) => Promise<void>,
    sample: (readSet: ReadSet) => Promise<string>,
  ) {
    this.#clock = clock
    this.#random = random
    this.#timeoutMs = timeoutMs
    this.#pause = pause
    this.#sample = sample
  }

  /** Records a conflict, and returns the pause before the next attempt. Sampling can take as long as a backoff. */
  async nextPauseMs({ readSet, runMs, attemptMs, leftMs }: Conflict): Promise<number> {
    const commitMs = attemptMs - runMs
    this.#fastestCommitMs = Math.min(this.#fastestCommitMs, commitMs)
    if (this.#timeoutMs - leftMs < OLD_CALL_MS)
      return this.#upTo(exponentialBackoffMs(++this.#conflicts, 1, PAUSE_MS_MAX))
    const wasQueued = commitMs > Math.min(this.#fastestCommitMs, 2 * runMs) + QUEUED_MS
    this.#lostTurns = wasQueued ? 0 : this.#lostTurns + 1
    if (this.#lostTurns >= this.#lostTurnsToSample && leftMs > ATTEMPTS_LEFT_MIN * attemptMs) {
      const isSlow = runMs > SLOW_RUN_MS + 2 * this.#fastestCommitMs
      const startedMs = this.#clock.nowMs()
      const halfMs = Math.min(Math.max(1, attemptMs) * 3 ** this.#backoffs, BACKOFF_MS_MAX, leftMs / 2) / 2
      const backoffMs = halfMs + this.#upTo(halfMs)
      const observing = this.#observe(readSet(), attemptMs * SAMPLE_INTERVAL_SHARE, isSlow ? backoffMs : undefined)
      // If the reads keep failing, the next attempt reports the error.
      const writes = await observing.catch(() => 'intermittent')
      if (writes !== 'intermittent') {
        this.#backoffs++
        return writes === 'none' ? backoffMs : 1
      }
      this.#lostTurnsToSample = 2 * this.#lostTurns
      // Slow peers overtake each other gradually. Skipping whole attempts preserves the progress of this call.
      const cycleMs = attemptMs + this.#upTo(OLD_CALL_PAUSE_MS_MAX)
      if (isSlow) return cycleMs - ((this.#clock.nowMs() - startedMs) % cycleMs) + this.#upTo(OLD_CALL_PAUSE_MS_MAX)
    }
    return this.#upTo(OLD_CALL_PAUSE_MS_MAX)
  }

  /** Classifies the writes of others. They are `constant` if every sample differs, for a further `waitMs` as well. */
  async #observe(
    readSet: ReadSet,
    intervalMs: number,
    waitMs: number | undefined,
  ): Promise<'none' | 'intermittent' | 'constant'> {
    let sampledMs = this.#clock.nowMs()
    const untilMs = sampledMs + SAMPLES_MIN * intervalMs + (waitMs ?? 0)
    let previous = await this.#sample(readSet)
    // The attempt lost to a lock, not to a write.
    if (previous === originalSample(readSet)) return 'intermittent'
    let changes = 0
    for (let samples = 1; ; samples++) {
      await this.#pause(Math.max(1, sampledMs + intervalMs - this.#clock.nowMs()))
      sampledMs = this.#clock.nowMs()
      const current = await this.#sample(readSet)
      if (current !== previous) changes++
      if (changes === 0 && samples === SAMPLES_MIN) return 'none'
      if (changes > 0 && (changes < samples || waitMs === undefined)) return 'intermittent'
      if (changes > 0 && sampledMs >= untilMs) return 'constant'
      previous = current
    }
  }

  #upTo(boundMs: number): number {
    return 1 + this.#random.below(Math.max(1, Math.floor(boundMs)))
  }
}
