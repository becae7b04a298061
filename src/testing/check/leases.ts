/**
 * What must be true while a leader would answer a read without asking anybody (Thesis §6.4.1). A history shows a wrong lease only when a client happens to read
 * in the few milliseconds in which it matters; this is asked at every moment, and also refuses a lease that nobody has profited from yet.
 */
import type { LeaseView, Problem } from './views.ts'

/** Of the group, on any store. */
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
