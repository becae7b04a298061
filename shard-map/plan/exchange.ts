/**
 * The cost model of replica balancing. An `Exchange` is built once per source, target and dimension, and then scores
 * each candidate move by its effect on both stores' deviations from their ideals.
 */

export type Amount = 'replicas' | 'bytes'

/** A store's balancing goal in one dimension, fixed for one round. */
export interface Standing {
  readonly ideal: number
  /** The allowed deviation in either direction. */
  readonly tolerance: number
  /** The store's share of all replicas, relative to an average store. */
  readonly weight: number
}

/** Replaces weight 0, so that any data on such a store has a very high but finite cost. */
export const WEIGHT_OF_UNWANTED = 1e-6

export class Exchange {
  /** The amount above the ideal; negative if below it. */
  readonly #giver: number
  readonly #taker: number
  readonly #from: Standing
  readonly #to: Standing
  readonly #scale: number

  /** `scale` normalises the gains of different dimensions. */
  constructor(giverHas: number, from: Standing, takerHas: number, to: Standing, scale: number) {
    this.#giver = giverHas - from.ideal
    this.#taker = takerHas - to.ideal
    this.#from = from
    this.#to = to
    this.#scale = scale
  }

  /** Whether either store is outside its tolerance, which every move requires. */
  get helps(): boolean {
    return this.#giver > this.#from.tolerance || this.#taker < -this.#to.tolerance
  }

  /** The source's deviation minus the target's. */
  get gap(): number {
    return this.#giver - this.#taker
  }

  /** Whether the move leaves the source above its lower tolerance and the target below its upper tolerance. */
  staysWithin(moved: number): boolean {
    return this.#giver - moved >= -this.#from.tolerance && this.#taker + moved <= this.#to.tolerance
  }

  /** Whether the move goes from above the ideal to below it, overshooting neither by more than half its size. */
  isDirect(moved: number): boolean {
    return this.#giver >= moved / 2 && this.#taker <= -moved / 2
  }

  /** The reduction in the weighted sum of squared deviations. */
  fall(moved: number): number {
    const giver = (moved * (2 * this.#giver - moved)) / this.#from.weight
    const taker = (moved * (2 * this.#taker + moved)) / this.#to.weight
    return (giver - taker) * this.#scale ** 2
  }
}
