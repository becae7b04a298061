/**
 * The memory of the range cache. Each block is an entry of a `RecordLog` whose key is the range's start, and a typed array
 * lists the entries in key order. Eviction is by CLOCK, as in the record cache.
 *
 * A position or a block is valid only until the next `splice` or `trim`.
 */
import { USER_KEYS_END } from '../data-keys.ts'
import type { DataKey } from '../data-store.ts'
import { RangeBlock } from './range-block.ts'
import { RecordLog } from './record-log.ts'

/** An insertion moves up to half a megabyte of addresses. */
export const RANGES_MAX = 128 * 1024
/** A range's share of the addresses when they have just grown, and of the doorkeeper. */
const INDEX_BYTES = 10
/** After this many entries, `trim` ignores recent uses, so that it ends soon if all ranges have some. */
const PASSED_MAX = 64

export class RangeTable {
  readonly #log: RecordLog
  readonly #bytesMax: number
  #addresses = new Uint32Array(0)
  #size = 0
  /** No range has ever reached beyond these keys. */
  #start = USER_KEYS_END
  #end = ''

  constructor(bytesMax: number) {
    this.#log = new RecordLog(bytesMax)
    this.#bytesMax = bytesMax - this.#log.slackBytes
  }

  get size(): number {
    return this.#size
  }

  get bytes(): number {
    return this.#log.bytes + INDEX_BYTES * this.#size
  }

  /** Rules out many keys faster than a search. */
  mayContain(key: DataKey): boolean {
    return key < this.#end && key >= this.#start
  }

  /** Returns the position of the last range that starts at or before `key`, or -1 if there is none. */
  lastStartingBy(key: DataKey): number {
    return this.#log.countUpTo(this.#addresses, this.#size, key) - 1
  }

  /** Whether there is a range at the position, and it ends after the user key. */
  endsAfter(position: number, key: DataKey): boolean {
    return position >= 0 && RangeBlock.endsAfter(this.#log.viewAt(this.#addresses[position] as number), key)
  }

  at(position: number): RangeBlock | undefined {
    return position >= 0 && position < this.#size ? this.#blockAt(this.#addresses[position] as number) : undefined
  }

  use(position: number): void {
    const address = this.#addresses[position] as number
    this.#log.setUses(address, this.#log.usesOf(address) + 1)
  }

  /** Replaces the ranges from `from` up to `to`, and passes on their uses. A block that is too large is left out. */
  splice(from: number, to: number, blocks: readonly RangeBlock[]): void {
    const log = this.#log
    const added = blocks
      .filter(({ start, bytes }) => log.weigh(start, bytes) <= this.#bytesMax)
      .map(({ start, bytes }) => log.append(0, 0, start, bytes))
    for (const { start, end } of blocks) {
      if (start < this.#start) this.#start = start
      if (end > this.#end) this.#end = end
    }
    let uses = 0
    for (const address of this.#addresses.subarray(from, to)) {
      uses = Math.max(uses, log.usesOf(address))
      log.kill(address)
    }
    for (const address of added) log.setUses(address, uses)
    const size = this.#size - (to - from) + added.length
    if (size > this.#addresses.length) {
      const grown = new Uint32Array(2 * size)
      grown.set(this.#addresses)
      this.#addresses = grown
    }
    if (size !== this.#size) this.#addresses.copyWithin(from + added.length, to, this.#size)
    this.#addresses.set(added, from)
    this.#size = size
  }

  /** Evicts ranges down to the limit, and compacts a fragmented log. `isSpared` must return false eventually. */
  trim(isSpared: (block: RangeBlock) => boolean): void {
    const log = this.#log
    for (let passed = 0; this.#isOverfull || (passed < PASSED_MAX && log.isFragmented); passed++) {
      const { head } = log
      if (log.isDead(head)) {
        log.dropHead()
        continue
      }
      const block = this.#blockAt(head)
      const position = this.lastStartingBy(block.start)
      if (this.#isOverfull) {
        if (passed < PASSED_MAX && log.usesOf(head) > 0) log.setUses(head, log.usesOf(head) - 1)
        else if (!isSpared(block)) this.splice(position, position + 1, [])
      }
      if (!log.isDead(head)) this.#addresses[position] = log.requeueHead()
    }
  }

  get #isOverfull(): boolean {
    return this.bytes > this.#bytesMax || this.#size > RANGES_MAX
  }

  #blockAt(address: number): RangeBlock {
    return new RangeBlock(this.#log.keyAt(address), this.#log.viewAt(address))
  }
}
