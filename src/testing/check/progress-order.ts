/**
 * Monotonicity checks. Within a process, the term, commit index and applied index never decrease, and a vote never
 * changes. A durable term and vote also survive restarts. Always: applied <= commit <= last index.
 */
import { type HardStateView, type Problem, type ReplicaView, replicaKey } from './views.ts'

interface Seen {
  readonly term: number
  readonly votedFor: number
  readonly commitIndex: number
  readonly appliedIndex: number
}

export class ProgressOrder {
  readonly #seen = new Map<string, Seen>()
  readonly #durable = new Map<string, HardStateView>()

  observe(view: ReplicaView): Problem {
    const key = replicaKey(view)
    const problem = this.#compare(view, this.#seen.get(key), this.#durable.get(key))
    const { term, votedFor, commitIndex, appliedIndex, durable } = view
    this.#seen.set(key, { term, votedFor, commitIndex, appliedIndex })
    if (durable !== undefined) this.#durable.set(key, { term: durable.term, votedFor: durable.votedFor })
    return problem
  }

  /** Forgets volatile state. */
  crashed(store: string): void {
    forget(this.#seen, store)
  }

  /** Forgets durable state too. */
  wiped(store: string): void {
    forget(this.#seen, store)
    forget(this.#durable, store)
  }

  #compare(view: ReplicaView, before: Seen | undefined, durable: HardStateView | undefined): Problem {
    const { group, store, term, votedFor, commitIndex, appliedIndex, lastIndex } = view
    const subject = `group ${group} on ${store}`
    if (appliedIndex > commitIndex) return `${subject}: applied ${appliedIndex} beyond commit ${commitIndex}`
    if (commitIndex > lastIndex) return `${subject}: commit ${commitIndex} beyond the end of the log at ${lastIndex}`
    if (durable !== undefined) {
      if (term < durable.term) return `${subject}: term ${term} after the durable term ${durable.term}`
      if (term === durable.term && durable.votedFor !== 0 && votedFor !== durable.votedFor)
        return `${subject}: the vote of term ${term} was durably for ${durable.votedFor} and is for ${votedFor}`
    }
    if (before === undefined) return undefined
    if (term < before.term) return `${subject}: term fell from ${before.term} to ${term}`
    if (term === before.term && before.votedFor !== 0 && votedFor !== before.votedFor)
      return `${subject}: the vote of term ${term} changed from ${before.votedFor} to ${votedFor}`
    if (commitIndex < before.commitIndex) return `${subject}: commit fell from ${before.commitIndex} to ${commitIndex}`
    if (appliedIndex < before.appliedIndex)
      return `${subject}: applied fell from ${before.appliedIndex} to ${appliedIndex}`
    return undefined
  }
}

function forget(byReplica: Map<string, unknown>, store: string): void {
  for (const key of byReplica.keys()) if (key.endsWith(`/${store}`)) byReplica.delete(key)
}
