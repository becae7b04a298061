/**
 * The cost model of replica balancing. An `Exchange` is built once per source, target and dimension, and then scores
 * each candidate move by its effect on both stores' deviations from their ideals.
 */

export type Amount = 'replicas' | 'bytes'

/** A store's balancing goal in one dimension, fixed for one round. */
export interface BalanceGoal {
  readonly ideal: number
  /** The allowed deviation in either direction. */
  readonly tolerance: number
  /** The store's share of all replicas, relative to an average store. */
  readonly weight: number
}

/** Replaces weight 0, so that any data on such a store has a very high but finite cost. */
export const WEIGHT_MIN = 1e-6

export class Exchange {
  /** The amount above the ideal; negative if below it. */
  readonly #sourceDeviation: number
  readonly #targetDeviation: number
  readonly #from: BalanceGoal
  readonly #to: BalanceGoal
  readonly #scale: number

  /** `scale` normalises the gains of different dimensions. */
  constructor(sourceAmount: number, from: BalanceGoal, targetAmount: number, to: BalanceGoal, scale: number) {
    this.#sourceDeviation = sourceAmount - from.ideal
    this.#targetDeviation = targetAmount - to.ideal
    this.#from = from
    this.#to = to
    this.#scale = scale
  }

  /** Whether either store is outside its tolerance, which every move requires. */
  get helps(): boolean {
    return this.#sourceDeviation > this.#from.tolerance || this.#targetDeviation < -this.#to.tolerance
  }

  /** The source's deviation minus the target's. */
  get gap(): number {
    return this.#sourceDeviation - this.#targetDeviation
  }

  /** Whether the move leaves the source above its lower tolerance and the target below its upper tolerance. */
  staysWithin(moved: number): boolean {
    return this.#sourceDeviation - moved >= -this.#from.tolerance && this.#targetDeviation + moved <= this.#to.tolerance
  }

  /** Whether the move goes from above the ideal to below it, overshooting neither by more than half its size. */
  isDirect(moved: number): boolean {
    return this.#sourceDeviation >= moved / 2 && this.#targetDeviation <= -moved / 2
  }

  /** The reduction in the weighted sum of squared deviations. */
  gain(moved: number): number {
    const source = (moved * (2 * this.#sourceDeviation - moved)) / this.#from.weight
    const target = (moved * (2 * this.#targetDeviation + moved)) / this.#to.weight
    return (source - target) * this.#scale ** 2
  }
}
