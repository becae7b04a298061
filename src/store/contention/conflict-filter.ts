/**
 * Transactions that want the same keys. Of all that have read one value only one can write; the others fail by it, and that needs no entry in the log. So while transactions are in one another's way, the
 * leader of their shard has each wait for those that are about to write what it compares, and refuses it as soon as a key that it has read was written: a revision that was overwritten never comes back.
 *
 * A shard without conflicts has no such object, and that costs it a look at a field. None outlasts a leadership: the next leader may remove from the log what others wait for.
 */
import type { Key } from '../../../shard-map/index.ts'
import { type Comparison, isOvertaken, type StateMachine } from '../../machine/index.ts'
import type { DataStore } from '../../storage/index.ts'

/** The check of a transaction that can never hold again. */
export interface InvalidatedRead {
  readonly index: number
  readonly key: Key
}

/** What transactions that were proposed together write. */
interface PendingWriteSet {
  readonly keys: ReadonlySet<Key>
  /** Of the last of them. */
  readonly index: number
}

/** After so many transactions that were in nobody's way, nobody looks any more. */
const UNCONTENDED_MAX = 1_000

export class ConflictFilter {
  readonly #data: Pick<DataStore, 'peek'>
  /** Oldest first. */
  #writing: PendingWriteSet[] = []
  /** Of what is about to be proposed. */
  #next = new Set<Key>()
  #uncontended = 0

  constructor(data: Pick<DataStore, 'peek'>) {
    this.#data = data
  }

  get isUnneeded(): boolean {
    return this.#uncontended >= UNCONTENDED_MAX
  }

  /** Why a write that waits is bound to fail; undefined while that is open. */
  findInvalidatedRead(machine: StateMachine, command: Uint8Array): InvalidatedRead | undefined {
    const comparison = machine.comparison?.(command)
    return comparison && this.#invalidatedRead(comparison)
  }

  /** The same for one that may be proposed next. `waits`: that depends on what is in the log and not applied yet. */
  evaluate(machine: StateMachine, command: Uint8Array, appliedIndex: number): InvalidatedRead | 'waits' | undefined {
    const comparison = machine.comparison?.(command)
    if (comparison === undefined) return undefined
    const refusal = this.#invalidatedRead(comparison)
    if (refusal !== undefined) return refusal
    this.#writing = this.#writing.filter(({ index }) => index > appliedIndex)
    if (comparison.checks.some(({ key }) => this.#next.has(key) || this.#writing.some(({ keys }) => keys.has(key)))) {
      this.#uncontended = 0
      return 'waits'
    }
    for (const key of comparison.written) this.#next.add(key)
    this.#uncontended++
    return undefined
  }

  #invalidatedRead({ checks }: Comparison): InvalidatedRead | undefined {
    const index = checks.findIndex((check) => isOvertaken(check, this.#data.peek(check.key)))
    const check = checks[index]
    if (check === undefined) return undefined
    this.#uncontended = 0
    return { index, key: check.key }
  }

  /** All that was found open since the last call is in the log now, and the last of it at `index`. */
  proposed(index: number): void {
    if (this.#next.size === 0) return
    this.#writing.push({ keys: this.#next, index })
    this.#next = new Set()
  }
}
