/**
 * Write intents whose keys and values have not been built yet. Most are deleted within milliseconds and are never
 * encoded. The overlay materialises all of them before a flush or any other access to an intent.
 *
 * A deleted row stays until a state record covers the delete, because an earlier flush would write the older state,
 * whose lock table still needs the row.
 */
import { assert } from '../../base/index.ts'
import type { LazyPut, LazyRow } from '../data-store.ts'
import type { GroupId } from '../log-store.ts'

const OUTSIDE = -1

export class LazyEntry implements LazyPut {
  readonly group: GroupId
  readonly row: LazyRow
  /** Its index in the list of entries. */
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

  /** Returns false if the row has been materialised and needs an ordinary delete. */
  delete(group: GroupId, put: LazyPut): boolean {
    assert(put instanceof LazyEntry, 'a lazy put comes from the data store')
    if (put.position === OUTSIDE) return false
    assert(put.group === group && !put.isDeleted, 'a lazy row is deleted once, by the group that has put it')
    if (put.isPutCovered) this.#uncovered.push(put)
    put.isDeleted = true
    return true
  }

  /** Marks the group's changes as covered by a new state record. */
  cover(group: GroupId): void {
    const uncovered = this.#uncovered
    let kept = 0
    for (const entry of uncovered) {
      if (entry.group !== group) uncovered[kept++] = entry
      else if (entry.isDeleted) this.#remove(entry)
      else entry.isPutCovered = true
    }
    uncovered.length = kept
  }

  /** Removes and returns all entries, unordered. */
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
