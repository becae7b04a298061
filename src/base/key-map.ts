/**
 * A hash table for database keys on the write path. A `Map` is too slow there: it dereferences keys on every resize and
 * bucket scan, which causes cache misses, and on Node 26 it also interns each key. This table stores hashes in a typed
 * array (open addressing with linear probing) and reads a key only if its hash matches.
 *
 * Entries are kept in insertion order, except that a delete moves the last entry into the gap. The order never depends
 * on the hashes, which keeps simulations deterministic.
 */

/** Random per process, to prevent hash flooding. */
const SEED = crypto.getRandomValues(new Int32Array(1))[0] as number
/** Maps up to this size use linear search. Most transactions have no more keys per shard. */
const UNHASHED_MAX = 4
const SLOTS_MIN = 32
const ABSENT = -1

// Caches the last hash, because a key is usually looked up in several tables in a row.
let lastKey = ''
let lastHash = computeHash(lastKey)

export class KeyMap<Value> implements Iterable<[string, Value]> {
  readonly #keys: string[] = []
  readonly #values: Value[] = []
  /**
   * Each slot holds a hash and the entry's position plus one (0 means empty). The slot count is a power of two, and the
   * load factor is at most 0.5.
   */
  #slots: Int32Array | undefined

  constructor(entries?: Iterable<readonly [string, Value]>) {
    if (entries !== undefined) for (const [key, value] of entries) this.set(key, value)
  }

  /** The internal array, valid until the map changes. */
  get keys(): readonly string[] {
    return this.#keys
  }

  /** The internal array, parallel to `keys`. */
  get values(): readonly Value[] {
    return this.#values
  }

  get size(): number {
    return this.#keys.length
  }

  *[Symbol.iterator](): Iterator<[string, Value]> {
    for (const [position, key] of this.#keys.entries()) yield [key, this.#values[position] as Value]
  }

  get(key: string): Value | undefined {
    const slots = this.#slots
    const position = slots === undefined ? this.#keys.indexOf(key) : positionAt(slots, this.#find(slots, key))
    return position === ABSENT ? undefined : this.#values[position]
  }

  /** Returns the previous value. */
  set(key: string, value: Value): Value | undefined {
    const slots = this.#slots
    const slot = slots === undefined ? 0 : this.#find(slots, key)
    const position = slots === undefined ? this.#keys.indexOf(key) : positionAt(slots, slot)
    if (position !== ABSENT) {
      const previous = this.#values[position]
      this.#values[position] = value
      return previous
    }
    this.#keys.push(key)
    this.#values.push(value)
    const size = this.#keys.length
    if (slots !== undefined) {
      slots[slot] = hashOfKey(key)
      slots[slot + 1] = size
      if (4 * size > slots.length) this.#slots = doubled(slots)
    } else if (size > UNHASHED_MAX) this.#slots = slotsOf(this.#keys)
    return undefined
  }

  /** Returns the deleted value. */
  delete(key: string): Value | undefined {
    const slots = this.#slots
    const slot = slots === undefined ? 0 : this.#find(slots, key)
    const position = slots === undefined ? this.#keys.indexOf(key) : positionAt(slots, slot)
    if (position === ABSENT) return undefined
    const previous = this.#values[position]
    const last = this.#keys.length - 1
    const moved = this.#keys[last] as string
    if (slots !== undefined) {
      if (position !== last) slots[this.#find(slots, moved) + 1] = position + 1
      vacate(slots, slot)
    }
    this.#keys[position] = moved
    this.#values[position] = this.#values[last] as Value
    this.#keys.pop()
    this.#values.pop()
    return previous
  }

  /** Returns the key's slot, or the empty slot where it would be inserted. */
  #find(slots: Int32Array, key: string): number {
    const hash = hashOfKey(key)
    const mask = slots.length - 2
    for (let slot = hash & mask; ; slot = (slot + 2) & mask) {
      const position = positionAt(slots, slot)
      if (position === ABSENT || (slots[slot] === hash && this.#keys[position] === key)) return slot
    }
  }
}

function positionAt(slots: Int32Array, slot: number): number {
  return (slots[slot + 1] as number) - 1
}

function slotsOf(keys: readonly string[]): Int32Array {
  const slots = new Int32Array(2 * SLOTS_MIN)
  for (const [position, key] of keys.entries()) occupy(slots, hashOfKey(key), position)
  return slots
}

function doubled(slots: Int32Array): Int32Array {
  const larger = new Int32Array(2 * slots.length)
  for (let slot = 0; slot < slots.length; slot += 2) {
    const position = positionAt(slots, slot)
    if (position !== ABSENT) occupy(larger, slots[slot] as number, position)
  }
  return larger
}

function occupy(slots: Int32Array, hash: number, position: number): void {
  const mask = slots.length - 2
  let slot = hash & mask
  while (positionAt(slots, slot) !== ABSENT) slot = (slot + 2) & mask
  slots[slot] = hash
  slots[slot + 1] = position + 1
}

/** Backward-shift deletion: moves later entries of the probe run into the gap, so that no tombstone is needed. */
function vacate(slots: Int32Array, vacated: number): void {
  const mask = slots.length - 2
  let gap = vacated
  for (let slot = (gap + 2) & mask; positionAt(slots, slot) !== ABSENT; slot = (slot + 2) & mask) {
    const hash = slots[slot] as number
    if (((slot - (hash & mask)) & mask) < ((slot - gap) & mask)) continue
    slots[gap] = hash
    slots[gap + 1] = slots[slot + 1] as number
    gap = slot
  }
  slots[gap + 1] = 0
}

/** Returns 30 bits, which differ between processes. */
export function hashOfKey(key: string): number {
  if (key !== lastKey) {
    lastKey = key
    lastHash = computeHash(key)
  }
  return lastHash
}

/** Returns 30 bits, which V8 stores without allocating. */
function computeHash(key: string): number {
  let hash = SEED
  for (let i = 0; i < key.length; i++) {
    hash = Math.imul(hash ^ key.charCodeAt(i), 0x7feb352d)
    hash ^= hash >>> 15
  }
  return Math.imul(hash ^ key.length, 0x846ca68b) >>> 2
}
