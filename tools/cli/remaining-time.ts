/** Estimates the remaining time of an operation from its average rate since the first observation. */

/** An earlier estimate would be mostly noise. */
const OBSERVED_MS_MIN = 2_000

export class RemainingTime {
  #first: { readonly left: number; readonly nowMs: number } | undefined

  /** `left` is the remaining work in any unit. Returns a suffix such as `, 3m20s left`, or nothing if it is unknown. */
  describe(left: number, nowMs: number): string {
    this.#first ??= { left, nowMs }
    const done = this.#first.left - left
    const passedMs = nowMs - this.#first.nowMs
    if (done <= 0 || left <= 0 || passedMs < OBSERVED_MS_MIN) return ''
    return timeLeftSuffix(Math.ceil((left * passedMs) / done / 1000))
  }
}

export function timeLeftSuffix(seconds: number): string {
  const minutes = Math.floor(seconds / 60)
  if (minutes >= 60) return `, ${Math.floor(minutes / 60)}h${minutes % 60}m left`
  return `, ${minutes > 0 ? `${minutes}m` : ''}${seconds % 60}s left`
}
