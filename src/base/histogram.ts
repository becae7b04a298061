/** A fixed-bucket histogram that is cheap enough for hot paths. Bucket counts are not cumulative. */
export class Histogram {
  /** Inclusive upper bounds in ascending order. `counts` has one extra bucket for larger values. */
  readonly bounds: readonly number[]
  readonly counts: Float64Array
  sum = 0
  count = 0

  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }

  observe(value: number): void {
    const { bounds, counts } = this
    let position = 0
    while (position < bounds.length && value > (bounds[position] as number)) position++
    counts[position] = (counts[position] as number) + 1
    this.sum += value
    this.count++
  }
}

/** Bucket bounds for durations in seconds. */
export const SECONDS_BOUNDS: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
]

/**
 * Estimates a quantile (`part`, from 0 to 1) by interpolating within its bucket. The result is capped at the last
 * bound, and is undefined for an empty histogram.
 */
export function quantileOf(bounds: readonly number[], counts: ArrayLike<number>, part: number): number | undefined {
  let total = 0
  for (let position = 0; position < counts.length; position++) total += counts[position] as number
  if (total === 0) return undefined
  let below = 0
  for (const [position, upper] of bounds.entries()) {
    const within = counts[position] as number
    if (within > 0 && below + within >= part * total) {
      const lower = position === 0 ? 0 : (bounds[position - 1] as number)
      return lower + ((upper - lower) * (part * total - below)) / within
    }
    below += within
  }
  return bounds.at(-1)
}
