/** A range of user keys with all of its live records, and the scan that found them. See `KnownRanges`. */
import { lowerBound, rangeContains } from '../../base/index.ts'
import type { DataKey } from '../data-store.ts'
import { unshared } from './unshared.ts'

export const RANGE_BYTES_MAX = 256 * 1024
/** The heap objects of a record. */
const RECORD_OVERHEAD_BYTES = 250

/** `[start, end)`. */
export interface Bounds {
  readonly start: DataKey
  readonly end: DataKey
}

/** A scan begins at its *origin*, which is `end` if it is reversed. */
export interface DirectedScan extends Bounds {
  readonly reverse: boolean
  readonly itemsMax: number
}

export type KnownRecord = readonly [key: DataKey, value: Uint8Array]

export class KnownRange implements Bounds {
  start: DataKey
  end: DataKey
  readonly scan: DirectedScan
  bytes = 0
  /** Whether the record that was farthest from the origin has been deleted. */
  isLastDeleted = false
  /** The deletions since then in the part of the scan that lies beyond this range. */
  deletesBeyond = 0
  /** How often it may still be extended in the background. Every use renews this. */
  extensionsLeft = 0
  /** Orders the ranges by their last use. */
  usedAt = 0
  readonly #keysMax: number
  /** Ascending. */
  readonly #keys: DataKey[] = []
  readonly #values: Uint8Array[] = []

  /** The range starts without records. */
  constructor({ start, end }: Bounds, scan: DirectedScan, keysMax: number) {
    this.start = start
    this.end = end
    this.scan = scan
    this.#keysMax = keysMax
  }

  get size(): number {
    return this.#keys.length
  }

  /** Whether the scan goes on beyond this range, and has lost the record at which it would continue. */
  get isDrained(): boolean {
    return this.isLastDeleted && (this.scan.reverse ? this.scan.start < this.start : this.end < this.scan.end)
  }

  /** The records within the bounds, in the order of a scan. */
  records({ start, end }: Bounds, reverse: boolean): KnownRecord[] {
    const records: KnownRecord[] = []
    for (let i = lowerBound(this.#keys, start), to = lowerBound(this.#keys, end); i < to; i++)
      records.push([this.#keys[i] as DataKey, this.#values[i] as Uint8Array])
    return reverse ? records.reverse() : records
  }

  /** Applies a write to any key; null is a deletion. A range that gets too large shrinks towards the scan's origin. */
  write(key: DataKey, value: Uint8Array | null): void {
    const { scan } = this
    if (!rangeContains(this, key)) {
      if (value === null && this.isLastDeleted && rangeContains(scan, key)) this.deletesBeyond++
      return
    }
    const position = lowerBound(this.#keys, key)
    if (this.#keys[position] === key) {
      if (value === null && position === this.#last) this.isLastDeleted = true
      this.#removeAt(position)
    }
    if (value === null) return
    this.#keys.splice(position, 0, ownKey(key))
    this.#values.splice(position, 0, unshared(value))
    this.bytes += weigh(key, value)
    while (this.size > this.#keysMax || (this.bytes > RANGE_BYTES_MAX && this.size > 1)) {
      this.#removeAt(this.#last)
      this.endAt(this.#keys[this.#last] as DataKey)
    }
  }

  /**
   * Gives up everything beyond its last record. LevelDB starts a reverse scan with a forward seek, which passes all
   * tombstones up to the next record. The scan must therefore continue exactly at a record.
   */
  endAt(last: DataKey): void {
    if (this.scan.reverse) this.start = last
    else this.end = `${last}\0`
    this.isLastDeleted = false
  }

  /** Returns a part of this range. */
  part(bounds: Bounds): KnownRange {
    const part = new KnownRange(bounds, this.scan, this.#keysMax)
    for (const [key, value] of this.records(bounds, false)) part.write(key, value)
    part.usedAt = this.usedAt
    return part
  }

  get #last(): number {
    return this.scan.reverse ? 0 : this.size - 1
  }

  #removeAt(position: number): void {
    this.bytes -= weigh(this.#keys[position] as DataKey, this.#values[position] as Uint8Array)
    this.#keys.splice(position, 1)
    this.#values.splice(position, 1)
  }
}

export function weigh(key: DataKey, value: Uint8Array | null): number {
  return RECORD_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
}

/** Copies the key, because a sliced string retains its whole request. */
function ownKey(key: DataKey): DataKey {
  return Buffer.from(key, 'latin1').toString('latin1')
}
