/**
 * Injects up to two concurrent faults, chosen from the seed, until its deadline. It always heals a fault before it
 * stops.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/base/index.ts'
import type { ChaosCluster } from './chaos-cluster.ts'
import type { Fault, Mark } from './fault.ts'

/** The relative pauses of the lanes. The second pauses longer, so that the cluster often has a quorum. */
const PAUSE_FACTORS = [1, 7.5] as const
const NOT_NOW_PAUSE_MS = 100

export interface InjectedFault {
  readonly fault: string
  readonly what: string
  readonly beganMs: number
  /** When the fault was healed; undefined if the run failed first. */
  endedMs: number | undefined
  /** When the affected stores served again. */
  recoveredMs: number | undefined
}

export class Nemesis {
  readonly happened: InjectedFault[] = []
  readonly #chaos: ChaosCluster
  readonly #faults: readonly Fault[]
  readonly #random: SeededRandom
  readonly #untilMs: number
  #hasFailed = false

  /** No fault starts after `untilMs` on the recorder's clock. */
  constructor(chaos: ChaosCluster, faults: readonly Fault[], random: SeededRandom, untilMs: number) {
    this.#chaos = chaos
    this.#faults = faults
    this.#random = random
    this.#untilMs = untilMs
  }

  async run(pauseMsMax: number): Promise<void> {
    await Promise.all(PAUSE_FACTORS.map((factor) => this.#lane(this.#random.fork(), factor * pauseMsMax)))
  }

  async #lane(random: SeededRandom, pauseMsMax: number): Promise<void> {
    await this.#pause(random.below(pauseMsMax))
    while (!this.#hasFailed && this.#chaos.recorder.nowMs() < this.#untilMs) {
      const fault = this.#choose(random)
      if (fault === undefined) return
      const result = await this.#inject(fault, random)
      await this.#pause(result === 'done' ? random.below(pauseMsMax) : NOT_NOW_PAUSE_MS)
    }
  }

  #pause(durationMs: number): Promise<void> {
    return delay(Math.max(0, Math.min(durationMs, this.#untilMs - this.#chaos.recorder.nowMs())))
  }

  #choose(random: SeededRandom): Fault | undefined {
    const total = this.#faults.reduce((sum, { weight }) => sum + weight, 0)
    let roll = random.below(Math.max(1, total))
    for (const fault of this.#faults) {
      roll -= fault.weight
      if (roll < 0) return fault
    }
    return undefined
  }

  async #inject(fault: Fault, random: SeededRandom): Promise<'done' | 'not now'> {
    let happened: InjectedFault | undefined
    const { timeline, recorder } = this.#chaos
    const mark: Mark = {
      begins: (what) => {
        timeline.note(`${fault.name}: ${what}`)
        happened = { fault: fault.name, what, beganMs: recorder.nowMs(), endedMs: undefined, recoveredMs: undefined }
        this.happened.push(happened)
      },
      lasts: (durationMs) => delay(durationMs, durationMs),
      ends: () => {
        if (happened === undefined) return
        happened.endedMs = recorder.nowMs()
        timeline.note(`${fault.name}: over (${happened.what})`)
      },
    }
    try {
      const result = await fault.run(this.#chaos, random, mark)
      if (result === 'done' && happened !== undefined) (happened as InjectedFault).recoveredMs = recorder.nowMs()
      return result
    } catch (error) {
      // A failed expectation inside a fault fails and ends the run.
      this.#hasFailed = true
      this.#chaos.fail(`${fault.name}: ${error instanceof Error ? error.message : String(error)}`)
      return 'done'
    }
  }
}
