/**
 * Election safety (Raft, Figure 3): at most one leader per group and term. Leaders are remembered even after their
 * store is lost.
 */
import type { Problem, ReplicaView } from './views.ts'

export class OneLeader {
  /** By group and term: the replica that led. */
  readonly #leaders = new Map<number, Map<number, number>>()
  readonly #lastTerms = new Map<number, number>()

  /** The highest term in which the group had a leader. */
  lastTerm(group: number): number {
    return this.#lastTerms.get(group) ?? 0
  }

  observe({ group, role, term, replica, store }: ReplicaView): Problem {
    if (role !== 'leader') return undefined
    this.#lastTerms.set(group, Math.max(this.lastTerm(group), term))
    let terms = this.#leaders.get(group)
    if (terms === undefined) {
      terms = new Map()
      this.#leaders.set(group, terms)
    }
    const known = terms.get(term)
    if (known === undefined) terms.set(term, replica)
    else if (known !== replica)
      return `group ${group}: replica ${replica} on ${store} leads term ${term}, which replica ${known} led`
    return undefined
  }
}
