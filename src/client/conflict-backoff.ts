/**
 * The pauses between the attempts of one `transact` call. A leader gives the turn to the loser that is closest to its
 * deadline, so an old call retries almost at once. Backing off would starve it among its peers.
 *
 * A call that keeps losing its turn therefore first samples the key on which it lost. Peers write it about once per
 * attempt. If it changes much faster, the function is too slow to win. If it does not change, the function invalidates
 * its own read. Only in those two cases does the call back off exponentially.
 */
import type { Key } from '../../shard-map/index.ts'
import { type Clock, LIMITS, type Random } from '../base/index.ts'
import type { ReadRevisions } from './transaction-attempt.ts'

const PAUSE_MS_MAX = 50
const OLD_CALL_MS = 1_000
const OLD_CALL_PAUSE_MS_MAX = 4
/** A commit that took this much longer than the fastest one, or than two runs, was queued behind other calls. */
const QUEUED_MS = 25
/** The leader's head start. A function that needs less, apart from round trips, can beat faster transactions. */
const SLOW_RUN_MS = 25
const LOST_TURNS_MIN = 4
const SAMPLES = 4
/** With the time to read them, samples are about half an attempt apart. */
const SAMPLE_PAUSE_SHARE = 0.45
/** A call with time for fewer attempts spends none of it on sampling. */
const ATTEMPTS_LEFT_MIN = 6
const BACKOFF_MS_MAX = 2_000

interface Conflict {
  readonly reads: ReadRevisions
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
  readonly #read: (keys: readonly Key[]) => Promise<ReadRevisions>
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
    read: (keys: readonly Key[]) => Promise<ReadRevisions>,
  ) {
    this.#clock = clock
    this.#random = random
    this.#timeoutMs = timeoutMs
    this.#pause = pause
    this.#read = read
  }

  /** Records a conflict, and returns the pause before the next attempt. Sampling takes about two attempts' time. */
  async nextPauseMs({ reads, runMs, attemptMs, leftMs }: Conflict): Promise<number> {
    const commitMs = attemptMs - runMs
    this.#fastestCommitMs = Math.min(this.#fastestCommitMs, commitMs)
    if (this.#timeoutMs - leftMs < OLD_CALL_MS) return this.#upTo(Math.min(PAUSE_MS_MAX, 2 ** ++this.#conflicts))
    const wasQueued = commitMs > Math.min(this.#fastestCommitMs, 2 * runMs) + QUEUED_MS
    this.#lostTurns = wasQueued ? 0 : this.#lostTurns + 1
    if (this.#lostTurns >= this.#lostTurnsToSample && leftMs > ATTEMPTS_LEFT_MIN * attemptMs) {
      const isSlow = runMs > SLOW_RUN_MS + 2 * this.#fastestCommitMs
      const startedMs = this.#clock.nowMs()
      // If the reads keep failing, the next attempt reports the error.
      if (await this.#cannotWin(reads, attemptMs * SAMPLE_PAUSE_SHARE, isSlow).catch(() => false)) {
        const halfMs = Math.min(Math.max(1, attemptMs) * 3 ** this.#backoffs++, BACKOFF_MS_MAX, leftMs / 2) / 2
        return halfMs + this.#upTo(halfMs)
      }
      this.#lostTurnsToSample = 2 * this.#lostTurns
      // Slow peers overtake each other gradually. Skipping whole attempts preserves the progress of this call.
      const cycleMs = attemptMs + this.#upTo(OLD_CALL_PAUSE_MS_MAX)
      if (isSlow) return cycleMs - ((this.#clock.nowMs() - startedMs) % cycleMs) + this.#upTo(OLD_CALL_PAUSE_MS_MAX)
    }
    return this.#upTo(OLD_CALL_PAUSE_MS_MAX)
  }

  /** Whether the first invalidated key changes in no interval or, for a slow function, in every one. */
  async #cannotWin(reads: ReadRevisions, intervalMs: number, isSlow: boolean): Promise<boolean> {
    const keys = [...reads.keys()].slice(0, LIMITS.batchOpsMax)
    let previous = await this.#read(keys)
    const key = keys.find((each) => differs(each, reads, previous))
    if (key === undefined) return false
    let changes = 0
    for (let samples = 1; samples <= SAMPLES; samples++) {
      await this.#pause(intervalMs)
      const current = await this.#read([key])
      if (differs(key, previous, current)) changes++
      if (changes > 0 && (changes < samples || !isSlow)) return false
      previous = current
    }
    return true
  }

  #upTo(boundMs: number): number {
    return 1 + this.#random.below(Math.max(1, Math.floor(boundMs)))
  }
}

function differs(key: Key, before: ReadRevisions, after: ReadRevisions): boolean {
  return before.get(key)?.revision !== after.get(key)?.revision
}
