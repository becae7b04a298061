/**
 * Staged rows that were put lazily and that nobody has needed yet. Nearly all of them are deleted within milliseconds: then their names and values are never built. The overlay
 * owns one, and takes everything out of it before a flush and before any other access to a staged row.
 *
 * A deleted row stays here until a state record covers the delete. A flush before that writes the older state, whose lock table still needs the row.
 */
import { assert, shorten } from '../base/index.ts'
import type { LazyPut, LazyRow } from './data-store.ts'
import type { GroupId } from './log-store.ts'

const OUTSIDE = -1

export class LazyEntry implements LazyPut {
  readonly group: GroupId
  readonly row: LazyRow
  /** In the list of all entries. */
  position: number
  isPutCovered = false
  /** Invariant: no state record covers the delete. */
  isDeleted = false

  constructor(group: GroupId, row: LazyRow, position: number) {
    this.group = group
    this.row = row
    this.position = position
  }
}

export class LazyRows {
  #entries: LazyEntry[] = []
  /** Those with a put or a delete that no state record covers, each once. */
  #uncovered: LazyEntry[] = []
  #bytes = 0

  get isEmpty(): boolean {
    return this.#entries.length === 0
  }

  get bytes(): number {
    return this.#bytes
  }

  put(group: GroupId, row: LazyRow): LazyPut {
    const entry = new LazyEntry(group, row, this.#entries.length)
    this.#entries.push(entry)
    this.#uncovered.push(entry)
    this.#bytes += row.bytes
    return entry
  }

  /** False when the row was taken out meanwhile, and must be deleted like any other. */
  delete(group: GroupId, put: LazyPut): boolean {
    assert(put instanceof LazyEntry, 'a lazy put comes from the data store')
    if (put.position === OUTSIDE) return false
    assert(put.group === group && !put.isDeleted, 'a lazy row is deleted once, by the group that has put it')
    if (put.isPutCovered) this.#uncovered.push(put)
    put.isDeleted = true
    return true
  }

  /** The group has a new state record. */
  cover(group: GroupId): void {
    const uncovered = this.#uncovered
    let kept = 0
    for (const entry of uncovered) {
      if (entry.group !== group) uncovered[kept++] = entry
      else if (entry.isDeleted) this.#remove(entry)
      else entry.isPutCovered = true
    }
    shorten(uncovered, kept)
  }

  /** In no order. */
  takeAll(): readonly LazyEntry[] {
    const entries = this.#entries
    for (const entry of entries) entry.position = OUTSIDE
    this.#entries = []
    this.#uncovered = []
    this.#bytes = 0
    return entries
  }

  #remove(entry: LazyEntry): void {
    const last = this.#entries.pop() as LazyEntry
    if (last !== entry) {
      last.position = entry.position
      this.#entries[last.position] = last
    }
    entry.position = OUTSIDE
    this.#bytes -= entry.row.bytes
  }
}
