/**
 * Keeps cached ranges ahead of deletions. A scan that has crossed many tombstones, as at the head of a queue or a status
 * index, is *followed*: when deletions have passed the end of its range, it is repeated in the background, so that a rare
 * scan does not meet them all. Its range also resists eviction. Nothing here affects the result of a scan.
 */
import { lastStartingBy, lowerBound } from '../../base/index.ts'
import type { DataKey, SortedRun } from '../data-store.ts'
import type { Bounds } from './range-block.ts'

const FOLLOWED_MAX = 256
/** Limits the background work for a range that is no longer scanned. */
const EXTENSIONS_MAX = 4096
/** How often the range of a followed scan escapes eviction after a use. */
const REPRIEVES_MAX = 16

/** A scan begins at its *origin*, which is `end` if it is reversed. */
export interface DirectedScan extends Bounds {
  readonly reverse: boolean
  readonly itemsMax: number
}

export interface FollowedScan {
  /** Names it in its range's block. Never 0. */
  readonly number: number
  readonly scan: DirectedScan
  extensionsLeft: number
  reprievesLeft: number
}

/** The part of a scan beyond its range, once the record at which it would continue has been deleted. */
interface Drained extends Bounds {
  readonly followed: FollowedScan
  deletes: number
}

export class FollowedScans {
  readonly #extensionDeletes: number
  readonly #extend: (scan: DirectedScan) => boolean
  /** By number, least recently used first. */
  readonly #followed = new Map<number, FollowedScan>()
  /** Ascending by start. */
  #drained: Drained[] = []
  #behind: Drained[] = []
  #number = 0

  /** `extend` returns whether it has started the scan. */
  constructor(extensionDeletes: number, extend: (scan: DirectedScan) => boolean) {
    this.#extensionDeletes = extensionDeletes
    this.#extend = extend
  }

  get(number: number): FollowedScan | undefined {
    return this.#followed.get(number)
  }

  /** Follows a scan that has just been cached. It continues `previous`, whose allowances it does not renew. */
  follow(scan: DirectedScan, previous: FollowedScan | undefined): FollowedScan {
    this.#number = (this.#number % 0xffff_ffff) + 1
    const { extensionsLeft = EXTENSIONS_MAX, reprievesLeft = REPRIEVES_MAX } = previous ?? {}
    const followed = { number: this.#number, scan, extensionsLeft, reprievesLeft }
    if (previous !== undefined) this.end(previous.number)
    if (this.#followed.size === FOLLOWED_MAX) this.end(this.#followed.keys().next().value as number)
    this.#followed.set(followed.number, followed)
    return followed
  }

  use(followed: FollowedScan): void {
    followed.extensionsLeft = EXTENSIONS_MAX
    followed.reprievesLeft = REPRIEVES_MAX
    this.#followed.delete(followed.number)
    this.#followed.set(followed.number, followed)
  }

  /** Returns whether its range escapes an eviction. Otherwise it ends. */
  reprieve(number: number): boolean {
    const followed = this.#followed.get(number)
    if (followed !== undefined && followed.reprievesLeft-- > 0) return true
    this.end(number)
    return false
  }

  end(number: number): void {
    if (this.#followed.delete(number)) this.setDrained(number, undefined)
  }

  /** Starts to count the deletions in `beyond`, or stops. */
  setDrained(number: number, beyond: Bounds | undefined): void {
    const followed = this.#followed.get(number)
    this.#drained = this.#drained.filter((each) => each.followed.number !== number)
    if (followed === undefined || beyond === undefined) return
    this.#drained.splice(lastStartingBy(this.#drained, beyond.start) + 1, 0, { ...beyond, followed, deletes: 0 })
  }

  deleted(key: DataKey): void {
    const position = lastStartingBy(this.#drained, key)
    const drained = position < 0 ? undefined : this.#drained[position]
    if (drained !== undefined && key < drained.end) this.#count(drained)
  }

  /** Examines no more writes than an extension needs, because the values of a run are costly to build. */
  runWritten({ keys, valueAt }: SortedRun): void {
    for (const drained of this.#drained) {
      const from = lowerBound(keys, drained.start)
      const to = Math.min(lowerBound(keys, drained.end), from + this.#extensionDeletes)
      for (let i = from; i < to; i++) if (valueAt(i) === null) this.#count(drained)
    }
  }

  /** An extension reads the cached ranges, so all of them must be current. */
  extendThoseBehind(): void {
    if (this.#behind.length === 0) return
    for (const drained of this.#behind.splice(0)) this.#extendOne(drained)
  }

  /** Extends the reversed ranges while the engine still has the records at which they continue. */
  beforeFlush(): void {
    for (const drained of this.#drained) if (drained.followed.scan.reverse) this.#extendOne(drained)
  }

  clear(): void {
    this.#followed.clear()
    this.#drained = []
    this.#behind = []
  }

  #count(drained: Drained): void {
    if (++drained.deletes === this.#extensionDeletes) this.#behind.push(drained)
  }

  #extendOne(drained: Drained): void {
    const { followed } = drained
    drained.deletes = 0
    if (followed.extensionsLeft > 0 && this.#extend(followed.scan)) followed.extensionsLeft--
  }
}

export function haveSameOrigin(one: DirectedScan, other: DirectedScan): boolean {
  return one.reverse === other.reverse && originOf(one) === originOf(other)
}

export function originOf({ start, end, reverse }: DirectedScan): DataKey {
  return reverse ? end : start
}
