/**
 * Schedules a re-read of each key shortly before it expires in the target. Renewing an etcd lease or touching a
 * Flotilla key produces no watch event, so polling is the only way to keep such keys alive.
 */
import type { Key } from '../../shard-map/index.ts'
import { CliError, EXIT } from '../cli/index.ts'

/** About 200 MiB with short keys. */
const KEYS_MAX = 1_000_000
/** A key is polled this long before it expires, which covers a restart. Short TTLs are polled after a third. */
const AHEAD_MS = 30_000
const SLOT_MS = 1_000

export class ExpirySchedule {
  readonly #keys = new Map<Key, { readonly expiresAtMs: number; readonly slot: number }>()
  /** A timer wheel. A slot may still list keys that have been rescheduled or forgotten. */
  readonly #slots = new Map<number, Key[]>()
  readonly #keysMax: number
  #takenSlot: number

  constructor(nowMs: number, keysMax = KEYS_MAX) {
    this.#takenSlot = Math.floor(nowMs / SLOT_MS)
    this.#keysMax = keysMax
  }

  expiryOf(key: Key): number | undefined {
    return this.#keys.get(key)?.expiresAtMs
  }

  /** Records when a key expires; undefined forgets the key. Throws `CliError` if there are too many keys. */
  set(key: Key, expiresAtMs: number | undefined, nowMs: number): void {
    if (expiresAtMs === undefined) {
      this.#keys.delete(key)
      return
    }
    const pollMs = Math.max(nowMs + (expiresAtMs - nowMs) / 3, expiresAtMs - AHEAD_MS)
    const wanted = Math.max(this.#takenSlot + 1, Math.floor(pollMs / SLOT_MS))
    const planned = this.#keys.get(key)?.slot ?? 0
    // An early poll is harmless, and keeping it means that a frequently written key occupies only one slot.
    const isPlanned = planned > this.#takenSlot && planned <= wanted
    if (!isPlanned) {
      const keys = this.#slots.get(wanted)
      if (keys === undefined) this.#slots.set(wanted, [key])
      else keys.push(key)
    }
    this.#keys.set(key, { expiresAtMs, slot: isPlanned ? planned : wanted })
    if (this.#keys.size <= this.#keysMax) return
    const message = `the source has more than ${this.#keysMax} keys with a TTL, which one process cannot follow`
    throw new CliError(
      EXIT.failed,
      'INVALID_ARGUMENT',
      message,
      [],
      'run one process for each of several --prefix values',
    )
  }

  /** Returns the keys whose poll is due. */
  take(nowMs: number): readonly Key[] {
    const due: Key[] = []
    while (this.#takenSlot < Math.floor(nowMs / SLOT_MS)) {
      const slot = ++this.#takenSlot
      for (const key of this.#slots.get(slot) ?? []) if (this.#keys.get(key)?.slot === slot) due.push(key)
      this.#slots.delete(slot)
    }
    return due
  }
}
