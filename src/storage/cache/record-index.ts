/**
 * The record cache's hash table, from the hash of a key to the address of its entry. It consists of typed arrays, which
 * the garbage collector does not traverse. Each partition is resized separately, so that no resize blocks the event loop.
 *
 * A slot holds a hash and an address plus one (0 means empty). Collisions use linear probing, as in `KeyMap`.
 */

/** Hashes have 30 bits. The highest eight select the partition. */
const PARTITION_SHIFT = 22
const PARTITIONS = 256
const SLOTS_MIN = 8
/** A partition doubles above this load, and halves below a quarter of it. */
const LOAD_MAX = 3 / 4

export const ABSENT = -1

interface Partition {
  slots: Uint32Array
  size: number
}

export class RecordIndex {
  readonly #partitions = new Array<Partition | undefined>(PARTITIONS).fill(undefined)
  readonly #hasKey: (address: number, key: string) => boolean
  #size = 0

  constructor(hasKey: (address: number, key: string) => boolean) {
    this.#hasKey = hasKey
  }

  get size(): number {
    return this.#size
  }

  /** Returns the address of the key's entry, or ABSENT. */
  find(hash: number, key: string): number {
    const slots = this.#partitions[hash >>> PARTITION_SHIFT]?.slots
    if (slots === undefined) return ABSENT
    const mask = slots.length - 2
    for (let slot = (hash << 1) & mask; ; slot = (slot + 2) & mask) {
      const address = (slots[slot + 1] as number) - 1
      if (address === ABSENT || (slots[slot] === hash && this.#hasKey(address, key))) return address
    }
  }

  /** The entry's key must be absent. */
  add(hash: number, address: number): void {
    const partition = this.#partitionOf(hash)
    this.#size++
    if (2 * ++partition.size > LOAD_MAX * partition.slots.length) resize(partition, 2)
    const { slots } = partition
    occupy(slots, slotOf(slots, hash, ABSENT), hash, address)
  }

  move(hash: number, from: number, to: number): void {
    const { slots } = this.#partitionOf(hash)
    occupy(slots, slotOf(slots, hash, from), hash, to)
  }

  /** Moves later slots of the probe run into the gap, so that no tombstone is needed. */
  remove(hash: number, address: number): void {
    const partition = this.#partitionOf(hash)
    const { slots } = partition
    const mask = slots.length - 2
    let gap = slotOf(slots, hash, address)
    for (let slot = (gap + 2) & mask; slots[slot + 1] !== 0; slot = (slot + 2) & mask) {
      const moved = slots[slot] as number
      if (((slot - (moved << 1)) & mask) < ((slot - gap) & mask)) continue
      occupy(slots, gap, moved, (slots[slot + 1] as number) - 1)
      gap = slot
    }
    slots[gap + 1] = 0
    this.#size--
    if (8 * --partition.size < LOAD_MAX * slots.length && slots.length > 2 * SLOTS_MIN) resize(partition, 1 / 2)
  }

  #partitionOf(hash: number): Partition {
    const position = hash >>> PARTITION_SHIFT
    this.#partitions[position] ??= { slots: new Uint32Array(2 * SLOTS_MIN), size: 0 }
    return this.#partitions[position]
  }
}

/** Returns the slot of the hash's probe run that has the address. For ABSENT, that is the first empty one. */
function slotOf(slots: Uint32Array, hash: number, address: number): number {
  const mask = slots.length - 2
  let slot = (hash << 1) & mask
  while (slots[slot + 1] !== address + 1) slot = (slot + 2) & mask
  return slot
}

function occupy(slots: Uint32Array, slot: number, hash: number, address: number): void {
  slots[slot] = hash
  slots[slot + 1] = address + 1
}

function resize(partition: Partition, factor: number): void {
  const old = partition.slots
  const slots = new Uint32Array(factor * old.length)
  for (let slot = 0; slot < old.length; slot += 2) {
    const hash = old[slot] as number
    const address = (old[slot + 1] as number) - 1
    if (address !== ABSENT) occupy(slots, slotOf(slots, hash, ABSENT), hash, address)
  }
  partition.slots = slots
}
