/**
 * The locks that cross-shard transactions hold in a shard between `prepare` and `finish`. The table is replicated state
 * and exists only while it is non-empty.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { assert, KeyMap, LIMITS, present, rangeContains } from '../../../base/index.ts'
import type { KeyRange } from '../../../storage/index.ts'
import { lockSetBytes, TABLE_BYTES } from './lock-codec.ts'
import { isLarge, type LockSet, newLockSet } from './lock-set.ts'
import type { KvHolder, LockMode, ParticipantId } from './lock-types.ts'

/** A locked key that blocks a request, and the holder of its lock. */
export interface LockConflict {
  readonly key: Key
  readonly holder: KvHolder
}

export class LockTable {
  /** Oldest first. */
  readonly #lockSets: LockSet[] = []
  readonly #byAttempt = new KeyMap<LockSet[]>()
  readonly #byKey = new KeyMap<LockSet[]>()
  /** Lock sets with ranges. They are rare, and are scanned linearly for each key. */
  readonly #ranged = new Set<LockSet>()
  /** The encoded size of the table. */
  #bytes = TABLE_BYTES
  /** The share of large lock sets in `#bytes`. */
  #largeBytes = 0

  constructor(holds: Iterable<LockSet> = []) {
    for (const lockSet of holds) this.add(lockSet)
  }

  get isEmpty(): boolean {
    return this.#lockSets.length === 0
  }

  get bytes(): number {
    return this.#bytes
  }

  get largeBytes(): number {
    return this.#largeBytes
  }

  /** A shallow copy, oldest first. Lock sets are immutable. */
  get holds(): readonly LockSet[] {
    return this.#lockSets.slice()
  }

  /** Every holder, with one of its locked keys. */
  get all(): readonly LockConflict[] {
    return this.#lockSets.map(({ holder, keys, ranges }) => {
      const [key = ranges[0]?.start ?? ''] = keys.keys
      return { key, holder }
    })
  }

  /** Adds a lock set. After a merge, two sets of the same holder are combined. */
  add(lockSet: LockSet): void {
    const before = this.get(lockSet.holder)
    if (before !== undefined) this.#remove(before)
    const joined = before === undefined ? lockSet : join(before, lockSet)
    if (joined.ranges.length > 0) this.#ranged.add(joined)
    this.#lockSets.push(joined)
    this.#bytes += lockSetBytes(joined)
    if (isLarge(joined)) this.#largeBytes += lockSetBytes(joined)
    enter(this.#byAttempt, joined.holder.id, joined)
    for (const key of joined.keys.keys) enter(this.#byKey, key, joined)
  }

  /** Finds a participant's lock set regardless of its prepare revision. */
  lockSetOf(id: string, part: number): LockSet | undefined {
    const holds = this.#byAttempt.get(id)
    if (holds !== undefined) for (const lockSet of holds) if (lockSet.holder.part === part) return lockSet
    return undefined
  }

  get({ id, part, number }: ParticipantId): LockSet | undefined {
    const holds = this.#byAttempt.get(id)
    if (holds === undefined) return undefined
    for (const lockSet of holds) {
      const { holder } = lockSet
      if (holder.part === part && holder.number === number) return lockSet
    }
    return undefined
  }

  /** Releases a lock set, which must exist. */
  release(part: ParticipantId): void {
    this.#remove(present(this.get(part), 'the lock set to release'))
  }

  /** Returns a holder that blocks this access to the key, ignoring locks of the attempt `except`. */
  against(key: Key, mode: LockMode, except?: string): KvHolder | undefined {
    const holds = this.#byKey.get(key)
    if (holds !== undefined)
      for (const { holder, keys } of holds)
        if (holder.id !== except && (mode === 'write' || keys.get(key) === 'write')) return holder
    if (mode === 'read' || this.#ranged.size === 0) return undefined
    for (const { holder, ranges } of this.#ranged)
      if (holder.id !== except && ranges.some((range) => rangeContains(range, key))) return holder
    return undefined
  }

  /** A quick filter. False means that none of the keys is locked, individually or by a range. */
  hasAny(named: readonly { readonly key: Key }[]): boolean {
    for (const { key } of named) if (this.#byKey.get(key) !== undefined) return true
    return this.#ranged.size > 0
  }

  againstAny(keys: readonly Key[], mode: LockMode): LockConflict | undefined {
    for (const key of keys) {
      const holder = this.against(key, mode)
      if (holder !== undefined) return { key, holder }
    }
    return undefined
  }

  /** Returns all conflicts in a range in key order, including locks on keys that do not exist. */
  within(range: KeyRange, mode: LockMode, except?: string): readonly LockConflict[] {
    const conflicts: LockConflict[] = []
    for (const { holder, keys, ranges } of this.#lockSets) {
      if (holder.id === except) continue
      for (const [key, held] of keys)
        if ((mode === 'write' || held === 'write') && rangeContains(range, key)) conflicts.push({ key, holder })
      if (mode === 'read') continue
      for (const { start, end } of ranges) {
        const key = start > range.start ? start : range.start
        if (rangeContains(range, key) && (end === undefined || key < end)) conflicts.push({ key, holder })
      }
    }
    return conflicts.sort((one, other) => (one.key < other.key ? -1 : one.key > other.key ? 1 : 0))
  }

  #remove(lockSet: LockSet): void {
    if (lockSet.ranges.length > 0) this.#ranged.delete(lockSet)
    const index = this.#lockSets.indexOf(lockSet)
    assert(index >= 0, 'the lock set is not in the table')
    this.#lockSets.splice(index, 1)
    this.#bytes -= lockSetBytes(lockSet)
    if (isLarge(lockSet)) this.#largeBytes -= lockSetBytes(lockSet)
    leave(this.#byAttempt, lockSet.holder.id, lockSet)
    for (const key of lockSet.keys.keys) leave(this.#byKey, key, lockSet)
  }
}

/** Whether the lock set fits in the budget for its size class. */
export function fitsBudget(lockSet: LockSet, table: LockTable | undefined): boolean {
  const largeBytes = table?.largeBytes ?? 0
  if (isLarge(lockSet)) return largeBytes + lockSetBytes(lockSet) <= LIMITS.largeLockBytesMax
  return (table?.bytes ?? 0) - largeBytes + lockSetBytes(lockSet) <= LIMITS.lockBytesMax
}

/** Clips a lock set to a shard's range. Returns undefined if nothing remains. */
export function clipLockSet({ holder, keys, ranges }: LockSet, shard: KeyRange): LockSet | undefined {
  const kept = new KeyMap([...keys].filter(([key]) => rangeContains(shard, key)))
  const parts = ranges.flatMap((range) => clipRange(range, shard) ?? [])
  return kept.size === 0 && parts.length === 0 ? undefined : newLockSet(holder, kept, parts)
}

function clipRange(range: KeyRange, shard: KeyRange): KeyRange | undefined {
  const start = range.start > shard.start ? range.start : shard.start
  const end = shard.end === undefined || (range.end !== undefined && range.end < shard.end) ? range.end : shard.end
  return end === undefined || start < end ? { start, end } : undefined
}

function join(one: LockSet, other: LockSet): LockSet {
  return newLockSet(one.holder, new KeyMap([...one.keys, ...other.keys]), [...one.ranges, ...other.ranges])
}

function enter(index: KeyMap<LockSet[]>, name: string, lockSet: LockSet): void {
  const others = index.get(name)
  if (others === undefined) index.set(name, [lockSet])
  else others.push(lockSet)
}

function leave(index: KeyMap<LockSet[]>, name: string, lockSet: LockSet): void {
  const holds = present(index.delete(name), 'the index entry of a lock set')
  if (holds.length === 1) return
  holds.splice(holds.indexOf(lockSet), 1)
  index.set(name, holds)
}
