/**
 * Checks that a state machine applies only committed entries, in log order and exactly once. A restart or a Raft
 * snapshot sets a new starting index.
 */
import type { CommittedLedger } from './committed-ledger.ts'
import { type Problem, replicaKey } from './views.ts'

export interface AppliedEntry {
  readonly group: number
  readonly replica: number
  readonly store: string
  readonly index: number
  readonly term: number
  /** The command's hash, as in `EntryView`; undefined if the entry had no command. */
  readonly hash: number | undefined
}

export class AppliedOrder {
  readonly #applied = new Map<string, number>()
  readonly #ledger: CommittedLedger

  constructor(ledger: CommittedLedger) {
    this.#ledger = ledger
  }

  /** Records that the state machine was loaded at `index`, from disk or from a snapshot. */
  startsFrom({ group, replica, store, index }: Omit<AppliedEntry, 'term' | 'hash'>): Problem {
    const key = replicaKey({ group, replica, store })
    const before = this.#applied.get(key)
    this.#applied.set(key, index)
    if (before !== undefined && index < before)
      return `group ${group}: a snapshot takes ${store} back from ${before} to ${index}`
    return undefined
  }

  applied({ group, replica, store, index, term, hash }: AppliedEntry): Problem {
    const key = replicaKey({ group, replica, store })
    const before = this.#applied.get(key)
    this.#applied.set(key, index)
    if (before !== undefined && index <= before)
      return `group ${group}: ${store} applies ${index} again, after ${before}`
    if (before !== undefined && index !== before + 1)
      return `group ${group}: ${store} applies ${index} right after ${before}`
    const committed = this.#ledger.entry(group, index)
    if (committed !== undefined && (committed.term !== term || (hash ?? committed.hash) !== committed.hash))
      return `group ${group}: ${store} applies another entry at ${index} (term ${term}) than was committed (term ${committed.term})`
    return undefined
  }

  crashed(store: string): void {
    for (const key of this.#applied.keys()) if (key.endsWith(`/${store}`)) this.#applied.delete(key)
  }
}
