/**
 * The in-memory change history of one watched shard. The applier appends to it, and `ChangePolls` reads it.
 *
 * The history is a list of blocks plus a compaction revision ("floor") per key range. One floor is not enough, because
 * a merged shard has two histories whose revisions were counted independently.
 *
 * Invariant: for every key, the blocks contain all changes above its floor, in order.
 */
import type { Key } from '../../../shard-map/index.ts'
import { assert, lastStartingBy, rangeContains } from '../../base/index.ts'
import {
  type Change,
  ChangeScan,
  type ChangesRequest,
  type ChangesSection,
  commonSpan,
  encodeChange,
  encodeExpiry,
  type KeySpan,
  lowestWithin,
  positionAt,
} from '../../protocol/index.ts'
import type { BlockHolder, ChangeBlock, ChangeHistory } from './change-history.ts'
import { Floors, NEVER, type TrackingBudget } from './floors.ts'

/** A block and the key range in it that belongs to this shard. Its other keys belong to shards that were split off. */
interface Run {
  readonly block: ChangeBlock
  readonly span: KeySpan
}

/** `after` must cover all of `spans`. */
export type ChangeQuery = Pick<ChangesRequest, 'after' | 'spans' | 'bytesMax' | 'withPrevious'> & {
  readonly withExpiry?: boolean | undefined
}

export interface ChangePage {
  readonly sections: readonly ChangesSection[]
  readonly more: boolean
  /** True if no section contains a change. */
  readonly isEmpty: boolean
}

const NOTHING = new Uint8Array(0)

export class ChangeBuffer implements BlockHolder {
  readonly #history: ChangeHistory
  readonly #scan = new ChangeScan()
  #span: KeySpan
  #runs: Run[] = []
  /** Per key range, the revision above which the history is complete. */
  #floors: Floors
  /** The floors for previous values; `NEVER` where they are not retained. */
  #previousFloors: Floors
  #revision: number
  /** The revision of a scheduled compaction. */
  #compactAt = NEVER

  /** The history starts after `revision`. */
  constructor(history: ChangeHistory, span: KeySpan, revision: number) {
    this.#history = history
    this.#span = { start: span.start, end: span.end }
    this.#revision = revision
    this.#floors = new Floors(span, revision)
    this.#previousFloors = new Floors(span, NEVER)
  }

  // Retention

  /** The revision of the newest change. */
  get revision(): number {
    return this.#revision
  }

  get keepsPrevious(): boolean {
    return this.#previousFloors.isRetained
  }

  /** Also retains previous values for changes after `revision`. */
  keepPrevious(revision: number): void {
    this.#previousFloors.begin(revision)
  }

  forgetPrevious(): void {
    this.#previousFloors = new Floors(this.#span, NEVER)
  }

  /** Keeps the loss of other keys' changes from rejecting the readers of these spans. */
  track({ spans, withPrevious }: ChangeQuery, nowMs: number, budget: TrackingBudget): void {
    const floors = withPrevious ? this.#previousFloors : this.#floors
    for (const span of spans) floors.track(span, nowMs, budget)
  }

  /** Stops tracking the spans that were last renewed before `oldestMs`, and returns the memory of the others. */
  expireTracking(oldestMs: number): number {
    return this.#floors.expire(oldestMs) + this.#previousFloors.expire(oldestMs)
  }

  /**
   * Appends a change, whose revision must exceed all earlier ones. `isPreviousKnown` is false if the previous value was
   * not read. `dueMs` is the expiry time of a put with a TTL.
   */
  add(change: Change, isPreviousKnown: boolean, dueMs?: number): void {
    const bytes = encodeChange(change)
    const { key, revision } = change
    this.#append(dueMs === undefined ? bytes : Buffer.concat([bytes, encodeExpiry(key, revision, dueMs)]), revision)
    if (!isPreviousKnown && this.keepsPrevious) this.#previousFloors.lose(this.#span, revision, [change])
  }

  /** Appends the new expiry times of the keys that one command has touched. */
  addTouches(touches: ReadonlyMap<Key, number>, revision: number): void {
    this.#append(Buffer.concat(Array.from(touches, ([key, dueMs]) => encodeExpiry(key, revision, dueMs))), revision)
  }

  /** The entries of one revision share a block, so that they are evicted together. */
  #append(bytes: Uint8Array, revision: number): void {
    let block = this.#runs[this.#runs.length - 1]?.block
    if (block === undefined || !block.hasRoom(bytes.length)) {
      const before = block?.bytes.length ?? 0
      if (block !== undefined) block.isSealed = true
      block = this.#history.open(bytes.length, before)
      this.#retain(block, this.#span)
    }
    assert(revision > this.#revision, `change at revision ${revision} must be newer than ${this.#revision}`)
    block.add(bytes, revision)
    this.#revision = revision
  }

  /** Discards the history and restarts it after `revision`, possibly for a different range. */
  reset(span: KeySpan, revision: number): void {
    const keepsPrevious = this.keepsPrevious
    this.close()
    this.#revision = revision
    this.#span = { start: span.start, end: span.end }
    this.#floors = new Floors(span, revision)
    this.#previousFloors = new Floors(span, keepsPrevious ? revision : NEVER)
  }

  /** Schedules a compaction up to a revision to which the counter is about to jump, which ends all current watches. */
  scheduleCompaction(revision: number): void {
    this.#compactAt = revision
  }

  /** Performs the scheduled compaction if the current revision, `present`, has reached it. */
  compactIfDue(present: number): void {
    const revision = this.#compactAt
    if (present < revision) return
    this.#compactAt = NEVER
    this.#floors = this.#floors.compacted(revision)
    this.#previousFloors = this.#previousFloors.compacted(revision)
  }

  /** Releases all blocks. */
  close(): void {
    const runs = this.#runs
    this.#runs = []
    for (const { block } of runs) this.#release(block)
  }

  // Splits and merges

  /** Returns the history of a child shard. The blocks are shared, not copied. */
  splitOff(part: KeySpan): ChangeBuffer {
    const split = new ChangeBuffer(this.#history, part, this.#revision)
    split.#takeOver(this, part)
    return split
  }

  /** Restricts the history to the range that remains after a split. */
  shrink(part: KeySpan): void {
    const runs = this.#runs
    this.#runs = []
    this.#span = { start: part.start, end: part.end }
    this.#floors = this.#floors.within(part)
    this.#previousFloors = this.#previousFloors.within(part)
    for (const { block, span } of runs) {
      const common = commonSpan(span, part)
      if (common !== undefined) this.#retain(block, common)
    }
    for (const { block } of runs) {
      // A shared block must not grow; each shard continues in a new one.
      block.isSealed = true
      this.#release(block)
    }
  }

  /** Takes over the history of the right neighbour in a merge. Later revisions exceed those of both shards. */
  join(right: ChangeBuffer): void {
    const last = this.#runs[this.#runs.length - 1]
    if (last !== undefined) last.block.isSealed = true
    this.#span = { start: this.#span.start, end: right.#span.end }
    this.#floors = this.#floors.joined(right.#floors)
    this.#previousFloors = this.#previousFloors.joined(right.#previousFloors)
    for (const { block, span } of right.#runs) {
      block.isSealed = true
      this.#retain(block, span)
    }
    this.#compactAt = Math.min(this.#compactAt, right.#compactAt)
    right.close()
    this.#revision = Math.max(this.#revision, right.#revision)
  }

  #takeOver(other: ChangeBuffer, part: KeySpan): void {
    this.#compactAt = other.#compactAt
    this.#floors = other.#floors.within(part)
    this.#previousFloors = other.#previousFloors.within(part)
    for (const { block, span } of other.#runs) {
      const common = commonSpan(span, part)
      if (common === undefined) continue
      block.isSealed = true
      this.#retain(block, common)
    }
  }

  #retain(block: ChangeBlock, span: KeySpan): void {
    block.holders.add(this)
    this.#runs.push({ block, span })
  }

  #release(block: ChangeBlock): void {
    if (this.#runs.some((run) => run.block === block)) return
    block.holders.delete(this)
    if (block.holders.size === 0) this.#history.free(block)
  }

  /** Raises the floors past a block that was evicted. */
  dropped(block: ChangeBlock): void {
    for (const run of this.#runs) {
      if (run.block !== block) continue
      for (const floors of [this.#floors, this.#previousFloors])
        floors.lose(run.span, block.lastRevision, changesOf(run))
    }
    this.#runs = this.#runs.filter((run) => run.block !== block)
  }

  // Reading

  /** Whether all changes of the requested spans after the requested positions are retained. */
  reaches({ after, spans, withPrevious }: ChangeQuery): boolean {
    return (withPrevious ? this.#previousFloors : this.#floors).reaches(after, spans)
  }

  /** Returns the changes after the requested positions, up to the current revision `present`. Requires `reaches`. */
  read(query: ChangeQuery, present: number): ChangePage {
    const sections: Section[] = []
    let bytes = 0
    for (let index = this.#firstAfter(lowestWithin(query.after, this.#span)); index < this.#runs.length; index++) {
      const { block, span } = this.#runs[index] as Run
      const lowest = lowestWithin(query.after, span)
      let section = sections[sections.length - 1]
      if (section === undefined || section.span.start !== span.start || section.span.end !== span.end) {
        section = new Section(span)
        sections.push(section)
      }
      section.revision = block.lastRevision
      if (block.lastRevision <= lowest) continue
      bytes = this.#readBlock(query, block, section, lowest, bytes)
      if (section.isCut) return pageOf(sections, true)
    }
    const last = sections[sections.length - 1]
    if (last !== undefined && last.span.start === this.#span.start && last.span.end === this.#span.end)
      last.revision = present
    else sections.push(new Section(this.#span, present))
    return pageOf(sections, false)
  }

  /**
   * Finds the first block needed by a reader at `revision`. All blocks before one that spans the whole shard are older
   * than it, so the cost for an up-to-date reader does not depend on the length of the history.
   */
  #firstAfter(revision: number): number {
    const { start, end } = this.#span
    for (let index = this.#runs.length; index > 0; index--) {
      const { block, span } = this.#runs[index - 1] as Run
      if (block.lastRevision <= revision && span.start === start && span.end === end) return index
    }
    return 0
  }

  /** Adds matching changes to `section` and returns the new total size in bytes. */
  #readBlock(query: ChangeQuery, block: ChangeBlock, section: Section, lowest: number, before: number): number {
    const { after, spans, bytesMax, withExpiry } = query
    const scan = this.#scan
    let bytes = before
    let added = 0
    for (let at = block.offsetAfter(lowest); at < block.used; at = scan.end) {
      scan.read(block.bytes, at)
      if (scan.revision <= lowest || (scan.isExpiry && withExpiry !== true)) continue
      const { key } = scan
      if (scan.revision <= positionAt(after, key) || !rangeContains(section.span, key) || !isWanted(key, spans))
        continue
      // A position cannot point into a revision.
      if (bytes > 0 && bytes + scan.end - at > bytesMax && scan.revision !== added) {
        section.isCut = true
        section.revision = scan.revision - 1
        return bytes
      }
      section.add(block.bytes, at, scan.end)
      bytes += scan.end - at
      added = scan.revision
    }
    return bytes
  }
}

/** Builds one response section from slices of blocks, coalescing adjacent slices. */
class Section {
  readonly span: KeySpan
  revision: number
  isCut = false
  readonly #slices: Uint8Array[] = []
  #block: Uint8Array | undefined
  #start = 0
  #end = 0

  constructor(span: KeySpan, revision = 0) {
    this.span = span
    this.revision = revision
  }

  add(block: Uint8Array, start: number, end: number): void {
    if (this.#block === block && this.#end === start) {
      this.#end = end
      return
    }
    this.#finishSlice()
    this.#block = block
    this.#start = start
    this.#end = end
  }

  finish(): ChangesSection {
    this.#finishSlice()
    const { start, end } = this.span
    // Copy, so that the response does not retain the block.
    const changes = this.#slices.length === 0 ? NOTHING : Buffer.concat(this.#slices)
    return { start, end, revision: this.revision, changes }
  }

  #finishSlice(): void {
    if (this.#block !== undefined) this.#slices.push(this.#block.subarray(this.#start, this.#end))
    this.#block = undefined
  }
}

function* changesOf({ block, span }: Run): Generator<Pick<Change, 'key' | 'revision'>> {
  const scan = new ChangeScan()
  for (let at = 0; at < block.used; at = scan.end) {
    scan.read(block.bytes, at)
    const { key, revision } = scan
    if (rangeContains(span, key)) yield { key, revision }
  }
}

function pageOf(parts: readonly Section[], more: boolean): ChangePage {
  const sections = parts.map((part) => part.finish())
  return { sections, more, isEmpty: sections.every(({ changes }) => changes.length === 0) }
}

/** `spans` must be sorted and disjoint. */
function isWanted(key: Key, spans: readonly KeySpan[]): boolean {
  const position = lastStartingBy(spans, key)
  return position >= 0 && rangeContains(spans[position] as KeySpan, key)
}
