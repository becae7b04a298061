/**
 * One simulated process, with its own clock, random source and pauses. Its promises keep running after its death, so
 * every port calls `effect` before acting.
 */
import type { Clock, SeededRandom, Timer } from '../../base/index.ts'
import type { EventOwner, ScheduledEvent, Timeline } from './timeline.ts'

/** The maximum delay of `soon`. */
const TURN_US_MAX = 40
/** How late a timer fires at most on a machine that is not busy. */
const TIMER_LATE_US_MAX = 900
/** After a pause, queued input is processed before timers fire. */
const WAKE_TIMERS_AFTER_US = 2 * TURN_US_MAX
/** A process has read its clocks within this time after resuming. */
const WAKE_NOTICED_US = 100_000
/** Wall clocks start at 2026-01-01. */
export const WALL_START_MS = 1_767_225_600_000

export interface ProcessClockSettings {
  /** Clock drift in parts per million. */
  readonly driftPerMillion: number
  readonly wallOffsetMs: number
}

export class SimulatedProcess implements EventOwner {
  readonly name: string
  readonly number: number
  readonly clock: Clock
  readonly random: SeededRandom
  readonly #timeline: Timeline
  readonly #rate: number
  readonly #startUs: number
  readonly #onDeath: (process: SimulatedProcess) => void
  #isAlive = true
  #pausedUntilUs = 0
  /** Time in earlier suspensions, and the latest suspension. The monotonic clock excludes both. */
  #sleptBeforeUs = 0
  #sleep = { fromUs: 0, untilUs: 0 }
  #deferred: ScheduledEvent[] = []
  #wallOffsetMs: number
  /** The time of the last `soon` callback, to preserve their order. */
  #soonUs = 0
  #effectsLeft = Number.POSITIVE_INFINITY

  constructor(
    name: string,
    number: number,
    timeline: Timeline,
    random: SeededRandom,
    settings: ProcessClockSettings,
    onDeath: (process: SimulatedProcess) => void,
  ) {
    this.name = name
    this.number = number
    this.random = random
    this.#timeline = timeline
    this.#rate = 1 + settings.driftPerMillion / 1e6
    this.#wallOffsetMs = settings.wallOffsetMs
    this.#startUs = timeline.nowUs
    this.#onDeath = onDeath
    this.clock = {
      nowMs: () => this.#localMs(),
      wallMs: () => WALL_START_MS + Math.floor(timeline.nowUs / 1000) + this.#wallOffsetMs,
      after: (delayMs, run) => this.#after(delayMs, run),
      soon: (run) => this.soon(run),
    }
  }

  get isAlive(): boolean {
    return this.#isAlive
  }

  get pausedUntilUs(): number {
    return this.#pausedUntilUs
  }

  /** Called before every externally visible effect. Returns false if the process is dead. */
  effect(): boolean {
    if (!this.#isAlive) return false
    if (--this.#effectsLeft >= 0) return true
    this.#isAlive = false
    this.#onDeath(this)
    return false
  }

  /** Kills the process in mid-operation, after `count` more effects. */
  dieAfterEffects(count: number): void {
    this.#effectsLeft = Math.min(this.#effectsLeft, count)
  }

  /** Cancels `dieAfterEffects`. */
  spare(): void {
    if (this.#isAlive) this.#effectsLeft = Number.POSITIVE_INFINITY
  }

  /** Suppresses all further effects. The caller handles the disk and the connections. */
  die(): void {
    this.#isAlive = false
    this.#deferred = []
  }

  /** Pauses the process like SIGSTOP. Input is queued. */
  pause(durationUs: number): void {
    const until = this.#timeline.nowUs + durationUs
    if (!this.#isAlive || until <= this.#pausedUntilUs) return
    this.#pausedUntilUs = until
    this.#timeline.schedule(durationUs, 'world', undefined, () => this.#wake())
  }

  /** Suspends the machine. Only the wall clock advances. */
  sleep(durationUs: number): void {
    if (!this.#isAlive || this.#timeline.nowUs < this.#pausedUntilUs) return
    const { nowUs } = this.#timeline
    this.#sleptBeforeUs += this.#sleep.untilUs - this.#sleep.fromUs
    this.#sleep = { fromUs: nowUs, untilUs: nowUs + durationUs }
    this.pause(durationUs)
  }

  /** Pauses the machine with both of its clocks, as a hypervisor can. Returns false if it is paused already. */
  freeze(durationMs: number): boolean {
    if (!this.#isAlive || this.#timeline.nowUs < this.#pausedUntilUs) return false
    this.sleep(durationMs * 1000)
    this.#wallOffsetMs -= durationMs
    return true
  }

  /**
   * Ignored around a suspension: setting the clock back by the same amount would turn it into a `freeze`, which leases do
   * not tolerate.
   */
  jumpWallClock(byMs: number): void {
    const { untilUs } = this.#sleep
    if (untilUs > 0 && this.#timeline.nowUs < untilUs + WAKE_NOTICED_US) return
    this.#wallOffsetMs += byMs
  }

  defer(event: ScheduledEvent): void {
    this.#deferred.push(event)
  }

  /** Schedules an external event, such as a frame or an I/O completion. */
  arrival(delayUs: number, run: () => void, detail = 0): ScheduledEvent {
    return this.#timeline.schedule(delayUs, 'arrival', this, run, detail)
  }

  soon(run: () => void): void {
    const { nowUs } = this.#timeline
    this.#soonUs = Math.max(this.#soonUs, nowUs + this.random.below(TURN_US_MAX))
    this.#timeline.schedule(this.#soonUs - nowUs, 'soon', this, run)
  }

  #wake(): void {
    if (!this.#isAlive || this.#pausedUntilUs > this.#timeline.nowUs) return
    const deferred = this.#deferred
    this.#deferred = []
    // Sequence numbers keep the order within each kind.
    for (const event of deferred) this.#timeline.reschedule(event, event.kind === 'timer' ? WAKE_TIMERS_AFTER_US : 0)
  }

  #localMs(): number {
    const { fromUs, untilUs } = this.#sleep
    const sleptUs = this.#sleptBeforeUs + Math.min(this.#timeline.nowUs, untilUs) - fromUs
    return 1000 + ((this.#timeline.nowUs - this.#startUs - sleptUs) / 1000) * this.#rate
  }

  #after(delayMs: number, run: () => void): Timer {
    const delayUs = (Math.max(0, delayMs) * 1000) / this.#rate + this.random.below(TIMER_LATE_US_MAX)
    const dueMs = this.#localMs() + Math.max(0, delayMs)
    const fire = (): void => {
      const leftMs = dueMs - this.#localMs()
      // Reschedule if a suspension stopped the clock. Smaller differences are rounding errors.
      if (leftMs < 0.01) run()
      else timer = this.#timeline.schedule((leftMs * 1000) / this.#rate, 'timer', this, fire)
    }
    let timer = this.#timeline.schedule(delayUs, 'timer', this, fire)
    return { cancel: () => timer.cancel() }
  }
}
