/**
 * Records every entry that any replica has committed, as (group, index) -> (term, hash), to check state machine safety
 * and leader completeness (Raft, Figure 3). After a restart, a store's whole log is compared again.
 */
import { type EntryView, type Problem, type ReplicaView, replicaKey } from './views.ts'

interface Committed extends EntryView {
  /** The lowest term in which the entry was observed as committed. */
  readonly seenInTerm: number
}

export class CommittedLedger {
  readonly #groups = new Map<number, Map<number, Committed>>()
  readonly #highest = new Map<number, number>()
  /** The last index compared, per replica. */
  readonly #compared = new Map<string, number>()
  /** The last term checked for leader completeness, per replica. */
  readonly #checkedTerms = new Map<string, number>()

  observe(view: ReplicaView): Problem {
    return this.#compareCommitted(view) ?? this.#checkLeader(view)
  }

  /** Makes the next observation compare the recovered log from its start. */
  crashed(store: string): void {
    for (const key of this.#compared.keys()) if (key.endsWith(`/${store}`)) this.#compared.delete(key)
    for (const key of this.#checkedTerms.keys()) if (key.endsWith(`/${store}`)) this.#checkedTerms.delete(key)
  }

  entry(group: number, index: number): EntryView | undefined {
    return this.#groups.get(group)?.get(index)
  }

  /** The group's highest observed commit index. */
  highest(group: number): number {
    return this.#highest.get(group) ?? 0
  }

  #compareCommitted(view: ReplicaView): Problem {
    const { group, store, commitIndex, term } = view
    const key = replicaKey(view)
    const from = Math.max(this.#compared.get(key) ?? 0, view.firstIndex - 1)
    if (commitIndex <= from) return undefined
    let entries = this.#groups.get(group)
    if (entries === undefined) {
      entries = new Map()
      this.#groups.set(group, entries)
    }
    for (let index = from + 1; index <= commitIndex; index++) {
      const entry = view.entry(index)
      if (entry === undefined)
        return `group ${group}: ${store} calls ${index} committed, but its log (${view.firstIndex} to ${view.lastIndex}) does not have it`
      const known = entries.get(index)
      if (known === undefined) {
        entries.set(index, { term: entry.term, hash: entry.hash, seenInTerm: term })
      } else if (known.term !== entry.term || known.hash !== entry.hash) {
        return `group ${group}: the committed entry ${index} was ${text(known)} and is ${text(entry)} on ${store}`
      } else if (term < known.seenInTerm) {
        entries.set(index, { ...known, seenInTerm: term })
      }
    }
    this.#compared.set(key, commitIndex)
    this.#highest.set(group, Math.max(this.highest(group), commitIndex))
    return undefined
  }

  /** Raft §5.4: the leader of a term has every entry that was committed in an earlier one. */
  #checkLeader(view: ReplicaView): Problem {
    if (view.role !== 'leader') return undefined
    const { group, store, term } = view
    const key = replicaKey(view)
    if (this.#checkedTerms.get(key) === term) return undefined
    this.#checkedTerms.set(key, term)
    const entries = this.#groups.get(group)
    if (entries === undefined) return undefined
    for (let index = this.highest(group); index >= view.firstIndex; index--) {
      const known = entries.get(index)
      if (known === undefined || known.seenInTerm >= term) continue
      const entry = view.entry(index)
      if (entry === undefined)
        return `group ${group}: ${store} leads term ${term} without entry ${index}, committed by term ${known.seenInTerm}`
      if (entry.term !== known.term || entry.hash !== known.hash)
        return `group ${group}: ${store} leads term ${term} with ${text(entry)} at ${index}, where ${text(known)} was committed`
    }
    return undefined
  }
}

function text({ term, hash }: EntryView): string {
  return `(term ${term}, hash ${hash.toString(16)})`
}
