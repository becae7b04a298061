/**
 * The record cache (`storage.cacheBytes`). It keeps the records that gets have read from the engine, outside the heap, and
 * is consulted for keys without an unflushed write. Scans, views and Raft snapshots bypass it. It gives way to the
 * range cache, which shares its limit.
 *
 * Life cycle of a record:
 * 1. A get misses and offers it. A full cache admits it only if the key has also missed recently (the doorkeeper of
 *    TinyLFU), so reading many keys once displaces nothing.
 * 2. A flush replaces or removes it.
 * 3. It reaches the head of the log. Each hit, up to three, lets it be queued once more (CLOCK). Otherwise it is evicted.
 *
 * Invariant: a record that `get` returns matches the engine, unless the overlay hides it. Three rules maintain this:
 * - Each flush is applied in the turn in which its writes leave the overlay.
 * - Every change of the engine advances `version`, and the result of a read that began before it is not admitted.
 * - Replacing a range starts an *epoch*. A hit on an entry of an earlier epoch checks its key against the ranges that were
 *   replaced since. Searching millions of entries at once would block the event loop.
 *
 * The applier relies on `get` never evicting another key. Evictions never depend on the hashes of the index, which are
 * random, so simulations are deterministic.
 */
import { fnv1a, hashOfKey, type KeyMap } from '../../base/index.ts'
import { inRange } from '../data-keys.ts'
import type { DataKey, KeyRange } from '../data-store.ts'
import { Doorkeeper } from './doorkeeper.ts'
import { RecordLog } from './record-log.ts'

const CACHE_DEFAULT = { memoryShare: 1 / 4, bytesMax: 512 * 1024 * 1024 }
/** Prevents a few large values from displacing thousands of small ones. */
const RECORD_BYTES_MAX = 64 * 1024
/** An entry's share of the index and the doorkeeper, when both have just grown. */
const INDEX_BYTES = 26
/** Bounds the part of the log that one insertion passes. It fails if that frees too little. */
const PASSED = { bytes: 1024, perInsertedByte: 4 }
/** An entry that is not read during this many epochs is discarded. */
const EPOCHS_MAX = 1024
const DOORKEEPER_SLOTS_MIN = 64
/** Bounds the work of one call of `leave`. */
const LEFT_BYTES_MAX = 256 * 1024

/** The default of `storage.cacheBytes`, given `store.memoryBytes`. */
export function defaultCacheBytes(memoryBytes: number): number {
  return Math.min(CACHE_DEFAULT.bytesMax, Math.floor(CACHE_DEFAULT.memoryShare * memoryBytes))
}

export class RecordCache {
  readonly #log: RecordLog
  readonly #index: RecordIndex
  readonly #bytesMax: number
  /** The part of the limit that the range cache has taken. */
  #leftBytes = 0
  /** The keys that a full cache has refused. It has about as many slots as the cache has entries. */
  readonly #doorkeeper = new Doorkeeper()
  /** The ranges that began the latest epochs, oldest first. */
  readonly #replaced: KeyRange[] = []
  #epoch = 0
  #version = 0

  constructor(cacheBytes: number) {
    const log = new RecordLog(cacheBytes)
    this.#log = log
    this.#index = new RecordIndex((address, key) => log.hasKey(address, key))
    this.#bytesMax = cacheBytes - log.slackBytes
  }

  get bytes(): number {
    return this.#log.bytes + INDEX_BYTES * this.#index.size
  }

  /** A reader captures it before it reads the engine. */
  get version(): number {
    return this.#version
  }

  /** The result never changes afterwards. With `isUse`, the hit protects the record from eviction. */
  get(key: DataKey, isUse: boolean): Uint8Array | undefined {
    const address = this.#find(key)
    if (address === ABSENT) return undefined
    if (isUse) this.#log.setUses(address, this.#log.usesOf(address) + 1)
    return this.#log.recordAt(address)
  }

  /** Returns the bytes that `get` would copy, or undefined if it would miss. */
  probe(key: DataKey): number | undefined {
    const address = this.#find(key)
    return address === ABSENT ? undefined : this.#log.copiedBytesAt(address)
  }

  /** `key` must be a user key. */
  offer(version: number, key: DataKey, record: Uint8Array): void {
    if (version !== this.#version) return
    const bytes = this.#weigh(key, record)
    if (bytes > this.#bytesMax || this.#find(key) !== ABSENT) return
    if (this.#fits(bytes) || this.#hasMissedBefore(key)) this.#insert(key, record, bytes)
  }

  /** Applies flushed writes to the keys that are cached. Null is a deletion. */
  update({ keys, values }: KeyMap<Uint8Array | null>): void {
    this.#version++
    for (let i = 0; i < keys.length && this.#index.size > 0; i++) {
      const key = keys[i] as DataKey
      const address = this.#find(key)
      if (address === ABSENT) continue
      const record = values[i] as Uint8Array | null
      if (record !== null && this.#log.overwrite(address, key, record)) continue
      this.#remove(address)
      if (record !== null) this.#insert(key, record, this.#weigh(key, record))
    }
  }

  /** Removes keys that have changed in the engine. */
  invalidate(keys: readonly DataKey[]): void {
    this.#version++
    for (let i = 0; i < keys.length && this.#index.size > 0; i++) {
      const address = this.#find(keys[i] as DataKey)
      if (address !== ABSENT) this.#remove(address)
    }
  }

  /** Must be called when the engine's range has reached its new contents. */
  invalidateRange({ start, end }: KeyRange): void {
    this.#version++
    this.#epoch++
    if (this.#replaced.push({ start, end }) > EPOCHS_MAX) this.#replaced.shift()
  }

  /** Leaves this much of the limit to the range cache. It evicts records, so it must not be called during a write. */
  leave(bytes: number): void {
    this.#leftBytes = bytes
    const excess = this.bytes + bytes - this.#bytesMax
    if (excess > 0 && bytes > 0) this.#makeRoom(0, Math.min(excess, LEFT_BYTES_MAX))
  }

  /** Returns the address of the key's entry if that is valid, and otherwise ABSENT. */
  #find(key: DataKey): number {
    if (this.#index.size === 0) return ABSENT
    const address = this.#index.find(hashOfKey(key), key)
    if (address === ABSENT) return ABSENT
    const epochs = this.#epoch - this.#log.epochOf(address)
    if (epochs === 0) return address
    if (this.#wasReplaced(key, epochs)) {
      this.#remove(address)
      return ABSENT
    }
    this.#log.setEpoch(address, this.#epoch)
    return address
  }

  #wasReplaced(key: DataKey, epochs: number): boolean {
    const replaced = this.#replaced
    if (epochs > replaced.length) return true
    for (let i = replaced.length - epochs; i < replaced.length; i++)
      if (inRange(key, replaced[i] as KeyRange)) return true
    return false
  }

  #weigh(key: DataKey, record: Uint8Array): number {
    return record.length > RECORD_BYTES_MAX ? Number.POSITIVE_INFINITY : INDEX_BYTES + this.#log.weigh(key, record)
  }

  #fits(bytes: number): boolean {
    return this.bytes + bytes <= this.#bytesMax - this.#leftBytes
  }

  /** Also records this miss. */
  #hasMissedBefore(key: DataKey): boolean {
    return this.#doorkeeper.hasMissedBefore(fnv1a(key), Math.max(DOORKEEPER_SLOTS_MIN, this.#index.size))
  }

  #insert(key: DataKey, record: Uint8Array, bytes: number): void {
    if (bytes > this.#bytesMax - this.#leftBytes || !this.#makeRoom(bytes)) return
    const hash = hashOfKey(key)
    this.#index.add(hash, this.#log.append(hash, this.#epoch, key, record))
  }

  /** Also compacts a fragmented log, which would otherwise grow to the limit under rewrites of a few records. */
  #makeRoom(bytes: number, freedBytes = bytes): boolean {
    const log = this.#log
    let budget = PASSED.bytes + PASSED.perInsertedByte * freedBytes
    while (budget > 0 && (log.isFragmented || !this.#fits(bytes))) {
      const { head } = log
      budget -= log.sizeOf(head)
      if (log.isDead(head)) log.dropHead()
      else if (this.#fits(bytes)) this.#requeue(head)
      else if (log.usesOf(head) > 0) {
        log.setUses(head, log.usesOf(head) - 1)
        this.#requeue(head)
      } else {
        this.#remove(head)
        log.dropHead()
      }
    }
    return this.#fits(bytes)
  }

  #requeue(head: number): void {
    this.#index.move(this.#log.hashOf(head), head, this.#log.requeueHead())
  }

  #remove(address: number): void {
    this.#index.remove(this.#log.hashOf(address), address)
    this.#log.kill(address)
  }
}

/** Hashes have 30 bits. The highest eight select the partition. */
const PARTITION_SHIFT = 22
const PARTITIONS = 256
const SLOTS_MIN = 8
/** A partition doubles above this load, and halves below a quarter of it. */
const LOAD_MAX = 3 / 4

const ABSENT = -1

interface Partition {
  slots: Uint32Array
  size: number
}

/**
 * The record cache's hash table, from the hash of a key to the address of its entry. It consists of typed arrays, which
 * the garbage collector does not traverse. Each partition is resized separately, so that no resize blocks the event loop.
 *
 * A slot holds a hash and an address plus one (0 means empty). Collisions use linear probing, as in `KeyMap`.
 */
class RecordIndex {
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
