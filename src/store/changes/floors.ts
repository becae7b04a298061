/**
 * The compaction revisions ("floors") of one change history. A reader is served if its position is at or above the
 * floor of every key that it wants.
 *
 * Losing a change raises the floor of its whole shard, which would reject readers that never wanted that key. A watched
 * span is therefore *tracked*: it starts with the shard's floors, and its own rise only with lost changes of its keys.
 * It follows its keys through splits and merges, and lapses unless it is renewed.
 *
 * Invariant: a key has no lost change above the shard's floor, nor above that of any tracked span that contains it.
 * Either proves a history complete, so a tracked span can be dropped at any time.
 */
import type { Key } from '../../../shard-map/index.ts'
import {
  changeWithin,
  commonSpan,
  InterestIndex,
  type KeySpan,
  lowestWithin,
  type Positions,
  positionsWithin,
  raiseWithin,
} from '../../protocol/index.ts'

/** The floor of a range for which nothing is retained. */
export const NEVER = Number.POSITIVE_INFINITY

/** The memory of a tracked span without its keys. */
const TRACKED_BYTES = 512
/** Further spans that contain a lost key are dropped, which bounds the work per change. */
const OVERLAP_MAX = 64

interface TrackedSpan {
  readonly span: KeySpan
  floors: Positions
  renewedMs: number
}

/** The memory that a store can still spend on tracked spans. */
export interface TrackingBudget {
  freeBytes: number
}

export class Floors {
  readonly #range: KeySpan
  #floors: Positions
  readonly #tracked = new Map<string, TrackedSpan>()
  readonly #index = new InterestIndex<TrackedSpan>()

  constructor({ start, end }: KeySpan, floors: number | Positions) {
    this.#range = { start, end }
    this.#floors = typeof floors === 'number' ? [{ start, revision: floors }] : floors
  }

  /** Whether the history of any key is retained. */
  get isRetained(): boolean {
    return this.#floors.some(({ revision }) => revision !== NEVER)
  }

  /** Starts the history after `revision` for the keys that have none. */
  begin(revision: number): void {
    const range = this.#range
    this.#floors = changeWithin(this.#floors, range, (floor) => (floor === NEVER ? revision : floor), range.end)
  }

  /** Starts or renews the tracking of a span, if the budget allows it. */
  track(wanted: KeySpan, nowMs: number, budget: TrackingBudget): void {
    const range = this.#range
    const span = commonSpan(wanted, range)
    if (span === undefined || (span.start === range.start && span.end === range.end)) return
    const known = this.#tracked.get(nameOf(span))
    if (known !== undefined) {
      known.renewedMs = nowMs
      return
    }
    const floors = positionsWithin(this.#floors, span)
    if (budget.freeBytes < bytesOf(span) || floors.some(({ revision }) => revision === NEVER)) return
    budget.freeBytes -= bytesOf(span)
    this.#add({ span, floors, renewedMs: nowMs })
  }

  /** Drops the spans that were last renewed before `oldestMs`, and returns the memory of the others. */
  expire(oldestMs: number): number {
    let bytes = 0
    for (const tracked of this.#tracked.values()) {
      if (tracked.renewedMs < oldestMs) this.#remove(tracked)
      else bytes += bytesOf(tracked.span)
    }
    return bytes
  }

  /** Records the loss of `changes`, which lie in `span` and end at `revision`. They are read only if necessary. */
  lose(span: KeySpan, revision: number, changes: Iterable<{ readonly key: Key; readonly revision: number }>): void {
    this.#floors = raiseWithin(this.#floors, span, revision, this.#range.end)
    if (this.#tracked.size === 0) return
    const excess = new Set<TrackedSpan>()
    let lostRevision = 0
    let overlap = 0
    const raise = (spans: ReadonlySet<TrackedSpan>): void => {
      for (const tracked of spans) {
        if (++overlap > OVERLAP_MAX) excess.add(tracked)
        else tracked.floors = raiseWithin(tracked.floors, span, lostRevision, tracked.span.end)
      }
    }
    for (const change of changes) {
      lostRevision = change.revision
      overlap = 0
      this.#index.find(change.key, raise)
    }
    for (const tracked of excess) this.#remove(tracked)
  }

  /** The floors after the loss of all changes through `revision`. */
  compacted(revision: number): Floors {
    return new Floors(this.#range, raiseWithin(this.#floors, this.#range, revision, this.#range.end))
  }

  /** The floors of one part of a split. */
  within(part: KeySpan): Floors {
    const result = new Floors(part, positionsWithin(this.#floors, part))
    for (const { span, floors, renewedMs } of this.#tracked.values()) {
      const common = commonSpan(span, part)
      if (common !== undefined) result.#add({ span: common, floors: positionsWithin(floors, common), renewedMs })
    }
    return result
  }

  /** The floors after a merge with the right neighbour. */
  joined(right: Floors): Floors {
    const range = { start: this.#range.start, end: right.#range.end }
    const result = new Floors(range, joined(this.#floors, right.#floors))
    for (const tracked of [...this.#tracked.values(), ...right.#tracked.values()]) result.#add(tracked)
    return result
  }

  /** Whether no change of `spans` after the positions is lost. A position equal to the floor qualifies. */
  reaches(after: Positions, spans: readonly KeySpan[]): boolean {
    const lowest = lowestWithin(after, this.#range)
    // Fast path for waiting polls, which are checked after every write.
    if (this.#floors.every(({ revision }) => revision <= lowest)) return true
    return spans.every((span) => partsBelow(this.#floors, after, span).every((part) => this.#isTracked(part, after)))
  }

  /** Whether tracked spans that have lost nothing after the positions cover all of `part`. */
  #isTracked(part: KeySpan, after: Positions): boolean {
    let { start } = part
    for (;;) {
      const rest = { start, end: part.end }
      let isCovered = false
      this.#index.find(start, (spans) => {
        for (const { span, floors } of spans) {
          const common = commonSpan(span, rest)
          if (common === undefined || partsBelow(floors, after, common).length > 0) continue
          if (common.end === undefined || common.end === part.end) isCovered = true
          else if (common.end > start) start = common.end
        }
      })
      if (isCovered || start === rest.start) return isCovered
    }
  }

  #add(tracked: TrackedSpan): void {
    const name = nameOf(tracked.span)
    const known = this.#tracked.get(name)
    // A split can cut two spans down to the same one.
    if (known !== undefined) {
      if (lowestWithin(known.floors, known.span) <= lowestWithin(tracked.floors, tracked.span)) return
      this.#remove(known)
    }
    this.#tracked.set(name, tracked)
    this.#index.add(tracked.span, tracked)
  }

  #remove(tracked: TrackedSpan): void {
    this.#tracked.delete(nameOf(tracked.span))
    this.#index.remove(tracked.span, tracked)
  }
}

/** The parts of the span in which a position is below the floor. */
function partsBelow(floors: Positions, after: Positions, span: KeySpan): KeySpan[] {
  return floors.flatMap(({ start, revision }, index) => {
    const part = commonSpan(span, { start, end: floors[index + 1]?.start })
    return part === undefined || lowestWithin(after, part) >= revision ? [] : [part]
  })
}

function nameOf({ start, end }: KeySpan): string {
  return `${start.length} ${start}${end ?? ''}`
}

/** Each key is also held in the name. */
function bytesOf({ start, end }: KeySpan): number {
  return TRACKED_BYTES + 2 * (start.length + (end?.length ?? 0))
}

function joined(left: Positions, right: Positions): Positions {
  const [first] = right
  // Adjacent ranges with the same floor are coalesced.
  return left[left.length - 1]?.revision === first?.revision ? [...left, ...right.slice(1)] : [...left, ...right]
}
