/** The ranges that are known to have had no keys when a snapshot started. See `PreImagePage.emptyRanges`. */
import { inRange } from '../../../data-keys.ts'
import type { EngineKey, EngineRange } from '../../../kv-store.ts'

const RANGES_MAX = 64

export class EmptyRanges {
  /** The range that last received a key comes first. */
  readonly ranges: EngineRange[] = []

  /** Records the insertion of a key, and returns whether it falls into a known range. */
  touch(key: EngineKey): boolean {
    const position = this.ranges.findIndex((range) => inRange(key, range))
    if (position > 0) this.ranges.unshift(...this.ranges.splice(position, 1))
    return position >= 0
  }

  /** A new range comes last, so that scattered insertions replace only each other's ranges. */
  add(range: EngineRange): void {
    this.ranges[Math.min(this.ranges.length, RANGES_MAX - 1)] = range
  }
}
