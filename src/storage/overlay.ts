/**
 * The overlay: what was applied and is not yet durable. Two generations, the active one that takes writes and the frozen one that a flush is
 * writing. It does no I/O and decides no flush; the data store drives it. What was flushed last stays readable for a while, because keys that were written are read and written again: the engine need not be asked then.
 *
 * Invariant: a frozen generation holds, for each group, exactly the writes up to the state record frozen with it. Writes that no state record covers
 * yet are therefore taken out at the moment of freezing and stay active: a log of what they replaced makes that exact.
 */
import { assert, isStagedRow, shorten } from '../base/index.ts'
import { belongsTo, reachesSideRows } from './data-keys.ts'
import type { DataKey, GroupState, KeyRange, LazyPut, LazyRow } from './data-store.ts'
import { LazyRows } from './lazy-rows.ts'
import type { GroupId } from './log-store.ts'
import { OverlayGeneration } from './overlay-generation.ts'

/** Values of a buffer up to this size are kept as they are: what they pin is small. */
const PINNED_BYTES_SMALL = 16 * 1024
/** A value that is less than this part of its buffer is copied. */
const PINNED_RATIO = 4
/** So much of what is flushed is kept for readers, and no more generations, since each is looked at for every key that memory does not know. */
const FLUSHED_BYTES_MAX = 32 * 1024 * 1024
const FLUSHED_MAX = 6
/** Memory that lives long costs a process time. It is worth that where since the last flush somebody asked for one key in so many that were written. */
const READ_OF_WRITTEN = 4

export class Overlay {
  #active = new OverlayGeneration(false)
  #frozen: OverlayGeneration | undefined
  /** Newest first. Invariant: the engine has the same, but for what newer generations say. */
  #flushed: OverlayGeneration[] = []
  /** How often somebody asked for a key since the last flush. */
  #asked = 0
  /** Something was dropped since it was frozen, so that the engine will not have it for long. */
  #isFrozenStale = false
  /** The writes no state record covers, oldest first: who, which key, and what the active generation knew before. */
  #uncoveredGroups: GroupId[] = []
  #uncoveredKeys: DataKey[] = []
  #uncoveredPrevious: (Uint8Array | null | undefined)[] = []
  /** Writes of the active generation that it does not have yet. */
  readonly #lazy = new LazyRows()

  readonly #engineLacks: (row: DataKey) => boolean

  /** `engineLacks`: whether it is certain that the engine does not have this side row. */
  constructor(engineLacks: (row: DataKey) => boolean) {
    this.#engineLacks = engineLacks
  }

  get bytes(): number {
    return this.#active.bytes + this.#lazy.bytes + (this.#frozen?.bytes ?? 0)
  }

  /** Written since the last flush began, and replaced by later writes. */
  get replacedBytes(): number {
    return this.#active.replacedBytes
  }

  /** Whether a flush has anything to write: a covered write comes with a state record. */
  get dirty(): boolean {
    return this.#active.states.size > 0
  }

  get frozen(): OverlayGeneration | undefined {
    return this.#frozen
  }

  /** For reading `range`. Newest first: a key known to the first hides what the second knows. */
  generations(range: KeyRange): readonly OverlayGeneration[] {
    if (reachesSideRows(range)) this.#writeLazyRows()
    return this.#frozen === undefined ? [this.#active] : [this.#active, this.#frozen]
  }

  /** What the engine does not have yet: the value, null for a delete; undefined when there is nothing. */
  pending(key: DataKey): Uint8Array | null | undefined {
    this.#asked++
    if (isStagedRow(key)) this.#writeLazyRows()
    const value = this.#active.get(key)
    return value === undefined && this.#frozen !== undefined ? this.#frozen.get(key) : value
  }

  /** What the engine has of a key of which nothing is pending; undefined when only the engine can know. */
  flushed(key: DataKey): Uint8Array | null | undefined {
    for (const generation of this.#flushed) {
      const value = generation.get(key)
      if (value !== undefined) return value
    }
    return undefined
  }

  put(group: GroupId, key: DataKey, value: Uint8Array): void {
    if (isStagedRow(key)) this.#writeLazyRows()
    this.#write(group, key, ownable(value))
  }

  delete(group: GroupId, key: DataKey): void {
    if (isStagedRow(key)) this.#writeLazyRows()
    this.#write(group, key, null)
  }

  putLazily(group: GroupId, row: LazyRow): LazyPut {
    return this.#lazy.put(group, row)
  }

  deleteLazily(group: GroupId, put: LazyPut): void {
    // Not by `delete`: that would build all other lazy rows, whose deletes would then do the same, without end.
    if (!this.#lazy.delete(group, put)) this.#write(group, put.row.name, null)
  }

  /** Leaves the active generation and the uncovered writes as plain puts and deletes would have. */
  #writeLazyRows(): void {
    if (this.#lazy.isEmpty) return
    for (const { group, row, isPutCovered, isDeleted } of this.#lazy.takeAll()) {
      if (isPutCovered) this.#active.write(row.name, row.encode())
      else this.#write(group, row.name, row.encode())
      if (isDeleted) this.#write(group, row.name, null)
    }
  }

  #write(group: GroupId, key: DataKey, value: Uint8Array | null): void {
    const previous = this.#active.write(key, value)
    this.#uncoveredGroups.push(group)
    this.#uncoveredKeys.push(key)
    this.#uncoveredPrevious.push(previous)
  }

  setState(group: GroupId, state: GroupState): void {
    this.#active.setState(group, typeof state === 'function' ? state : ownable(state))
    this.#lazy.cover(group)
    this.#forgetFinished(group)
    this.#keepUncovered((_, owner) => owner !== group)
  }

  /**
   * A staged row that was deleted before any flush took it needs no tombstone. Only when the delete is covered: until then a flush would write the row as it was,
   * and the tombstone must follow.
   */
  #forgetFinished(group: GroupId): void {
    const keys = this.#uncoveredKeys
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as DataKey
      if (this.#uncoveredPrevious[i] === undefined || this.#uncoveredGroups[i] !== group || !isStagedRow(key)) continue
      const hidesNothing = this.#frozen?.get(key) === undefined && this.#engineLacks(key)
      if (hidesNothing && this.#active.get(key) === null) this.#active.forget(key)
    }
  }

  /** Starts a new active generation and hands out the old one, without uncovered writes, to be flushed. Until `thaw` it stays readable. */
  freeze(): OverlayGeneration {
    assert(this.#frozen === undefined, 'one generation is flushed at a time')
    this.#writeLazyRows()
    this.#isFrozenStale = false
    const frozen = this.#active
    const active = new OverlayGeneration(frozen.order.asked)
    const keys = this.#uncoveredKeys
    for (let i = keys.length - 1; i >= 0; i--) {
      const key = keys[i] as DataKey
      const value = frozen.get(key)
      // Newest first, so the first time a key is met is its current value; its older uncovered writes only matter for going back.
      if (value !== undefined && active.get(key) === undefined) active.write(key, value)
      frozen.restore(key, this.#uncoveredPrevious[i])
      this.#uncoveredPrevious[i] = undefined
    }
    this.#active = active
    this.#frozen = frozen
    return frozen
  }

  /** The frozen generation is durable in the engine: from now on it is only there to be read. Returns whether its records are worth keeping for readers. */
  thaw(): boolean {
    const frozen = this.#frozen
    this.#frozen = undefined
    const isWorthIt = this.#asked * READ_OF_WRITTEN >= (frozen?.size ?? 0)
    this.#asked = 0
    if (!isWorthIt) this.#flushed = []
    if (frozen === undefined || this.#isFrozenStale || !isWorthIt) return false
    const kept: OverlayGeneration[] = []
    let bytes = 0
    for (const generation of [frozen, ...this.#flushed]) {
      bytes += generation.bytes
      if (bytes > FLUSHED_BYTES_MAX || kept.length === FLUSHED_MAX) break
      kept.push(generation)
    }
    this.#flushed = kept
    return true
  }

  /**
   * Drops active writes in the range and what lies beside its keys, the group's active state record, and every uncovered write of the group. What a running
   * flush holds stays with it: wait for that flush before relying on the engine.
   */
  drop(group: GroupId, range: KeyRange): void {
    this.#writeLazyRows()
    // The caller that drops something is about to replace or delete it in the engine.
    this.#flushed = []
    this.#isFrozenStale = true
    const active = this.#active
    for (let i = this.#uncoveredKeys.length - 1; i >= 0; i--) {
      if (this.#uncoveredGroups[i] === group)
        active.restore(this.#uncoveredKeys[i] as DataKey, this.#uncoveredPrevious[i])
    }
    active.forgetRange(range)
    active.forgetState(group)
    this.#keepUncovered((key, owner) => owner !== group && !belongsTo(key, range))
  }

  #keepUncovered(keep: (key: DataKey, owner: GroupId) => boolean): void {
    const groups = this.#uncoveredGroups
    let kept = 0
    for (let i = 0; i < groups.length; i++) {
      const owner = groups[i] as GroupId
      const key = this.#uncoveredKeys[i] as DataKey
      if (!keep(key, owner)) continue
      groups[kept] = owner
      this.#uncoveredKeys[kept] = key
      this.#uncoveredPrevious[kept] = this.#uncoveredPrevious[i]
      kept++
    }
    shorten(groups, kept)
    shorten(this.#uncoveredKeys, kept)
    shorten(this.#uncoveredPrevious, kept)
  }
}

/** The value itself, or a copy when it is a small part of a large buffer that it would otherwise keep alive. */
function ownable(value: Uint8Array): Uint8Array {
  const pinned = value.buffer.byteLength
  if (pinned <= PINNED_BYTES_SMALL || value.length * PINNED_RATIO >= pinned) return value
  return Buffer.from(value)
}
