/**
 * Log matching (Raft, Figure 3): logs that share an (index, term) are identical up to it. Checked by induction: each
 * (index, term) has one content and one preceding term on all stores. Only the changed suffix of a log is inspected.
 */
import { type Problem, type ReplicaView, replicaKey } from './views.ts'

interface FirstSeen {
  readonly hash: number
  /** The term of the preceding entry, if known. */
  previousTerm: number | undefined
}

export class LogMatching {
  /** By group, index and term. */
  readonly #firstSeen = new Map<number, Map<number, Map<number, FirstSeen>>>()
  /** The terms in each replica's log at its last observation. */
  readonly #logs = new Map<string, Map<number, number>>()
  readonly #ends = new Map<string, { readonly index: number; readonly term: number | undefined }>()

  observe(view: ReplicaView): Problem {
    const key = replicaKey(view)
    const lastTerm = view.entry(view.lastIndex)?.term
    const end = this.#ends.get(key)
    if (end !== undefined && end.index === view.lastIndex && end.term === lastTerm) return undefined
    this.#ends.set(key, { index: view.lastIndex, term: lastTerm })
    let log = this.#logs.get(key)
    if (log === undefined) {
      log = new Map()
      this.#logs.set(key, log)
    }
    for (let index = end?.index ?? 0; index > view.lastIndex; index--) log.delete(index)
    for (let index = view.lastIndex; index >= view.firstIndex; index--) {
      const entry = view.entry(index)
      if (entry === undefined) return `group ${view.group}: the log of ${view.store} has a hole at ${index}`
      if (log.get(index) === entry.term) return undefined
      log.set(index, entry.term)
      const problem = this.#compare(view, index, entry.term, entry.hash)
      if (problem !== undefined) return problem
    }
    return undefined
  }

  /** Makes the next observation inspect the recovered log from its start. */
  crashed(store: string): void {
    for (const key of this.#logs.keys()) {
      if (!key.endsWith(`/${store}`)) continue
      this.#logs.delete(key)
      this.#ends.delete(key)
    }
  }

  #compare(view: ReplicaView, index: number, term: number, hash: number): Problem {
    const { group, store } = view
    let indexes = this.#firstSeen.get(group)
    if (indexes === undefined) {
      indexes = new Map()
      this.#firstSeen.set(group, indexes)
    }
    let terms = indexes.get(index)
    if (terms === undefined) {
      terms = new Map()
      indexes.set(index, terms)
    }
    const previousTerm = view.entry(index - 1)?.term
    const known = terms.get(term)
    if (known === undefined) {
      terms.set(term, { hash, previousTerm })
      return undefined
    }
    if (known.hash !== hash)
      return `group ${group}: two entries have index ${index} and term ${term}, one of them on ${store}`
    if (known.previousTerm === undefined) known.previousTerm = previousTerm
    else if (previousTerm !== undefined && known.previousTerm !== previousTerm)
      return `group ${group}: before (index ${index}, term ${term}) stands term ${known.previousTerm} in one log and ${previousTerm} on ${store}`
    return undefined
  }
}
