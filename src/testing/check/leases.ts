/**
 * The invariants of a leader lease (Thesis §6.4.1). A history exposes an invalid lease only if a read falls within a
 * window of milliseconds, so these are checked after every event, even if no read uses the lease.
 */
import type { LeaseView, Problem } from './views.ts'

/** The group's latest state across all stores. */
export interface Newest {
  /** The highest term that had a leader. */
  readonly ledTerm: number
  readonly commitIndex: number
}

export function checkLease({ group, store, term, readIndex, electorates }: LeaseView, newest: Newest): Problem {
  const holds = (): string => `group ${group}: ${store} holds a lease in term ${term}`
  if (newest.ledTerm > term) return `${holds()}, although term ${newest.ledTerm} has had a leader`
  if (newest.commitIndex > readIndex)
    return `${holds()} and would read at ${readIndex}, although ${newest.commitIndex} is committed`
  for (const { voters, free } of electorates) {
    if (2 * (voters - free.length) <= voters)
      return `${holds()} without a majority: of ${voters} voters, those on ${free.join(', ')} may elect another leader`
  }
  return undefined
}
