/**
 * Verifies every read against this process's writes, in constant time. It is weaker than a full linearizability check.
 *
 * Writes are numbered in start order. A write is *known applied* once it is acknowledged or read. A read must not
 * return write A if A was known applied before write B started, and B was known applied before the read started.
 * Overlapping writes may apply in either order, and a write with an unknown outcome may apply at any later time.
 *
 * Per key, the ledger keeps the *floor*, the latest-started write that is known applied. The only older writes that may
 * still be read are those that were in flight when it started.
 */
import { assert } from '../../src/base/index.ts'
import type { ReadValue } from './value.ts'

export type WriteOutcome = 'applied' | 'none' | 'unknown'

/**
 * `stale`: an overwritten value. `lost`: no value although a write was acknowledged. `phantom`: a write reported as not
 * applied. `corrupt`: not what this process wrote, or another key's value.
 */
export type Verdict = 'ok' | 'stale' | 'lost' | 'phantom' | 'corrupt'

interface ActiveWrite {
  readonly number: number
  /** Numbers of the key's writes in flight at the start of this one; undefined when there were none, the usual case. */
  readonly overlapping: readonly number[] | undefined
}

/** Bounds the set of rejected writes. Evicting one weakens only the phantom check. */
const REFUSED_WRITES_MAX = 100_000

/** The key's state at the start of a read. Each lane reuses one. */
export interface ReadTicket {
  floor: number
  overlapping: readonly number[] | undefined
}

export class Ledger {
  readonly #floors: number[]
  readonly #overlapping: (readonly number[] | undefined)[]
  readonly #active: (ActiveWrite[] | undefined)[]
  readonly #refused = new Set<number>()
  #lastWrite = 0
  #hasVerifiedValue = false

  constructor(keyCount: number) {
    this.#floors = new Array<number>(keyCount).fill(0)
    this.#overlapping = new Array<readonly number[] | undefined>(keyCount)
    this.#active = new Array<ActiveWrite[] | undefined>(keyCount)
  }

  /** Whether any read has returned a value. */
  get hasVerifiedValue(): boolean {
    return this.#hasVerifiedValue
  }

  /** Numbers a write that is about to be sent. Inserts may use key numbers beyond the initial count. */
  writeStarted(key: number): number {
    const number = ++this.#lastWrite
    const active = this.#active[key]
    if (active === undefined) {
      this.#active[key] = [{ number, overlapping: undefined }]
    } else {
      active.push({ number, overlapping: active.length === 0 ? undefined : active.map((write) => write.number) })
    }
    return number
  }

  /** A write with an unknown outcome stays open until a read returns it. */
  writeSettled(key: number, number: number, outcome: WriteOutcome): void {
    if (outcome === 'unknown') return
    const write = this.#close(key, number)
    if (outcome === 'applied') {
      // A read may already have confirmed this write.
      if (write !== undefined) this.#raiseFloor(key, write)
      return
    }
    for (const oldest of this.#refused) {
      if (this.#refused.size < REFUSED_WRITES_MAX) break
      this.#refused.delete(oldest)
    }
    this.#refused.add(number)
  }

  readStarted(key: number, ticket: ReadTicket): void {
    ticket.floor = this.#floors[key] ?? 0
    ticket.overlapping = this.#overlapping[key]
  }

  /** Verifies the result of the read that `ticket` started. `value` is undefined for an absent key. */
  readSettled(key: number, ticket: ReadTicket, value: ReadValue | undefined): Verdict {
    if (value === undefined) return ticket.floor === 0 ? 'ok' : 'lost'
    this.#hasVerifiedValue = true
    switch (value.kind) {
      case 'corrupt':
        return 'corrupt'
      case 'foreign':
        return ticket.floor === 0 ? 'ok' : 'stale'
      case 'own':
        return this.#verify(key, ticket, value.key, value.write)
    }
  }

  #verify(key: number, ticket: ReadTicket, valueKey: number, number: number): Verdict {
    if (valueKey !== key || number < 1 || number > this.#lastWrite) return 'corrupt'
    if (number < ticket.floor && ticket.overlapping?.includes(number) !== true) return 'stale'
    if (this.#refused.has(number)) return 'phantom'
    const write = this.#close(key, number)
    if (write !== undefined) this.#raiseFloor(key, write)
    return 'ok'
  }

  #raiseFloor(key: number, write: ActiveWrite): void {
    if (write.number <= (this.#floors[key] ?? 0)) return
    this.#floors[key] = write.number
    this.#overlapping[key] = write.overlapping
  }

  #close(key: number, number: number): ActiveWrite | undefined {
    const active = this.#active[key]
    assert(active !== undefined, `write ${number} of key ${key} was never started`)
    for (let i = 0; i < active.length; i++) {
      const write = active[i] as ActiveWrite
      if (write.number !== number) continue
      active.splice(i, 1)
      return write
    }
    return undefined
  }
}
