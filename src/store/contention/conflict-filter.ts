/**
 * Early validation of optimistic transactions at the leader. Revisions never recur, so a transaction that read an
 * overwritten revision is certain to fail, and is rejected without a log entry. A transaction whose read set overlaps
 * an unapplied proposal waits until that proposal is applied.
 *
 * Only shards with recent conflicts have a filter. It must not outlive the leadership, because the next leader may
 * truncate the proposals that transactions wait for.
 */
import type { Key } from '../../../shard-map/index.ts'
import { type Comparison, isInvalidated, type StateMachine } from '../../machine/index.ts'
import type { DataReader } from '../../storage/index.ts'

/** The combined write set of one batch of proposals. */
interface PendingWriteSet {
  readonly keys: ReadonlySet<Key>
  /** The log index of the batch's last entry. */
  readonly index: number
}

/** The filter is dropped after this many consecutive transactions without a conflict. */
const UNCONTENDED_MAX = 1_000

/** The position of a read that can never pass validation again, if any. */
export function findInvalidatedRead(sets: Comparison | undefined, data: Pick<DataReader, 'peek'>): number | undefined {
  const index = sets?.checks.findIndex((check) => isInvalidated(check, data.peek(check.key, 'uncounted'))) ?? -1
  return index < 0 ? undefined : index
}

export class ConflictFilter {
  readonly #data: Pick<DataReader, 'peek'>
  /** Oldest first. */
  #writing: PendingWriteSet[] = []
  /** The write set of the batch being assembled. */
  #next = new Set<Key>()
  #uncontended = 0

  constructor(data: Pick<DataReader, 'peek'>) {
    this.#data = data
  }

  get isUnneeded(): boolean {
    return this.#uncontended >= UNCONTENDED_MAX
  }

  /**
   * Evaluates a command that is about to be proposed. Returns the index of its invalidated read, `waits` if its outcome
   * depends on unapplied proposals, or undefined if it is admitted.
   */
  evaluate(machine: StateMachine, command: Uint8Array, appliedIndex: number): number | 'waits' | undefined {
    const comparison = machine.comparison?.(command)
    if (comparison === undefined) return undefined
    const invalidated = findInvalidatedRead(comparison, this.#data)
    if (invalidated !== undefined) {
      this.#uncontended = 0
      return invalidated
    }
    this.#writing = this.#writing.filter(({ index }) => index > appliedIndex)
    if (comparison.checks.some(({ key }) => this.#next.has(key) || this.#writing.some(({ keys }) => keys.has(key)))) {
      this.#uncontended = 0
      return 'waits'
    }
    for (const key of comparison.written) this.#next.add(key)
    this.#uncontended++
    return undefined
  }

  /** Records that the commands admitted since the last call were appended to the log, ending at `index`. */
  proposed(index: number): void {
    if (this.#next.size === 0) return
    this.#writing.push({ keys: this.#next, index })
    this.#next = new Set()
  }
}
