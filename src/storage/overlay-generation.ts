/**
 * One generation of the overlay: the writes between two flushes, from key to value (null: deleted), with the state records set meanwhile.
 * It knows nothing of flushes or engines. `overlay.ts` owns the active one and the one being flushed.
 *
 * Staged rows of transactions are kept apart, and in no order: nearly all are gone again within milliseconds, and among the others they would make every lookup slower.
 */
import { isStagedRow, KeyMap } from '../base/index.ts'
import { belongsTo, reachesSideRows } from './data-keys.ts'
import type { DataKey, GroupState, KeyRange } from './data-store.ts'
import type { GroupId } from './log-store.ts'
import { OverlayKeys } from './overlay-keys.ts'

/** What an entry, its key and its Buffer object weigh besides their bytes (measured about 180 bytes on Node 20, 64-bit). */
const ENTRY_OVERHEAD_BYTES = 180
/** What a state record is taken to weigh that is not encoded yet. */
const DEFERRED_STATE_BYTES = 320

export class OverlayGeneration {
  readonly states = new Map<GroupId, GroupState>()
  readonly #entries = new KeyMap<Uint8Array | null>()
  readonly #staged = new KeyMap<Uint8Array | null>()
  /** Of `#entries`. */
  readonly order: OverlayKeys
  #bytes = 0
  #replacedBytes = 0

  constructor(eagerKeys: boolean) {
    this.order = new OverlayKeys(eagerKeys)
  }

  get bytes(): number {
    return this.#bytes
  }

  /** What the writes weighed that later ones have replaced. Staged rows do not count: they are gone before any flush. */
  get replacedBytes(): number {
    return this.#replacedBytes
  }

  /** Keys of which it knows something. */
  get size(): number {
    return this.#entries.size + this.#staged.size
  }

  /** Bytes of keys and values alone, roughly (state records are counted in). */
  get dataBytes(): number {
    return this.#bytes - ENTRY_OVERHEAD_BYTES * (this.size + this.states.size)
  }

  /** The value, null for a delete; undefined when this generation knows nothing of the key. */
  get(key: DataKey): Uint8Array | null | undefined {
    return isStagedRow(key) ? this.#staged.get(key) : this.#entries.get(key)
  }

  /** All that it knows, in parts. Invariant: nothing is written meanwhile. */
  parts(): readonly KeyMap<Uint8Array | null>[] {
    return [this.#entries, this.#staged]
  }

  /** A copy, in no order. */
  keys(): DataKey[] {
    return this.#entries.keys.concat(this.#staged.keys)
  }

  /** The keys that may lie in the range, as sorted runs. They may name what was forgotten, and are valid until the next write. */
  runs(range: KeyRange): readonly (readonly DataKey[])[] {
    return reachesSideRows(range) ? [...this.order.runs(), [...this.#staged.keys].sort()] : this.order.runs()
  }

  /** Records a write and answers what this generation knew before: undefined for nothing. */
  write(key: DataKey, value: Uint8Array | null): Uint8Array | null | undefined {
    const isStaged = isStagedRow(key)
    const previous = (isStaged ? this.#staged : this.#entries).set(key, value)
    if (previous === undefined && !isStaged) this.order.add(key)
    const replaced = previous === undefined ? 0 : weighEntry(key, previous)
    this.#bytes += weighEntry(key, value) - replaced
    if (!isStaged) this.#replacedBytes += replaced
    return previous
  }

  /** Takes a write back: the key is again what `write` said it was before. */
  restore(key: DataKey, previous: Uint8Array | null | undefined): void {
    if (previous === undefined) this.forget(key)
    else this.write(key, previous)
  }

  forget(key: DataKey): void {
    const value = (isStagedRow(key) ? this.#staged : this.#entries).delete(key)
    if (value === undefined) return
    this.#bytes -= weighEntry(key, value)
  }

  forgetRange(range: KeyRange): void {
    for (const key of this.keys()) if (belongsTo(key, range)) this.forget(key)
  }

  setState(group: GroupId, state: GroupState): void {
    const before = this.states.get(group)
    this.states.set(group, state)
    this.#bytes += weigh(state) - (before === undefined ? 0 : weigh(before))
  }

  forgetState(group: GroupId): void {
    const state = this.states.get(group)
    if (state === undefined) return
    this.states.delete(group)
    this.#bytes -= weigh(state)
  }
}

function weighEntry(key: DataKey, value: Uint8Array | null): number {
  return ENTRY_OVERHEAD_BYTES + key.length + (value === null ? 0 : value.length)
}

function weigh(state: GroupState): number {
  return ENTRY_OVERHEAD_BYTES + (typeof state === 'function' ? DEFERRED_STATE_BYTES : state.length)
}
