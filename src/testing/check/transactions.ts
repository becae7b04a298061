/**
 * Checks a list-append history for strict serializability. Lists reveal their own version order, so the cost is linear
 * in the size of the history.
 */

import { type CycleStep, findCycle } from './cycle-search.ts'
import type { ListTransaction } from './list-history.ts'
import { inferListVersions } from './list-versions.ts'
import { describeTime } from './operation-text.ts'
import { orderTransactions } from './transaction-order.ts'
import { describeTransaction } from './transaction-text.ts'
import { PASSED, type Verdict, violation } from './verdict.ts'

/** The verdict is `undecided` if the history appends the same element to a list twice. */
export function checkTransactions(history: readonly ListTransaction[]): Verdict {
  const inferred = inferListVersions(history)
  if (inferred.kind === 'refused') return inferred.verdict
  const intervals = history.map(({ calledMs, returnedMs, outcome }) => ({
    calledMs,
    returnedMs: outcome === 'unknown' ? Number.POSITIVE_INFINITY : returnedMs,
  }))
  const cycle = findCycle(orderTransactions(history.length, inferred.lists.values()), intervals)
  return cycle === undefined ? PASSED : refuse(history, cycle)
}

function refuse(history: readonly ListTransaction[], cycle: readonly CycleStep[]): Verdict {
  const involved = cycle.map(({ from }) => history[from] as ListTransaction)
  const nameOf = (index: number): string => `T${cycle.findIndex(({ from }) => from === index) + 1}`
  const explanations = cycle.map(({ from, to, reason }) => {
    const [earlier, later] = [nameOf(from), nameOf(to)]
    const cause = describeReason(earlier, later, reason, history[from], history[to])
    return `${earlier} must come before ${later}: ${cause}`
  })
  const lines = [
    `${nameAnomaly(cycle)}: ${involved.length} transactions have no order`,
    ...involved.map((transaction, index) => `T${index + 1}${describeTransaction(transaction)}`),
    ...explanations,
  ]
  const [key] = cycle.flatMap(({ reason }) => reason?.key ?? [])
  return violation(lines.join('\n'), {
    key: key ?? '',
    fromMs: Math.min(...involved.map(({ calledMs }) => calledMs)),
    toMs: Math.max(
      ...involved.map(({ calledMs, returnedMs, outcome }) => (outcome === 'unknown' ? calledMs : returnedMs)),
    ),
  })
}

function describeReason(
  earlier: string,
  later: string,
  reason: CycleStep['reason'],
  before: ListTransaction | undefined,
  after: ListTransaction | undefined,
): string {
  if (reason === undefined) {
    const [returned, called] = [before?.returnedMs ?? 0, after?.calledMs ?? 0].map(describeTime)
    return `${earlier} had returned at ${returned}, and ${later} was called at ${called}`
  }
  const { kind, key, element } = reason
  switch (kind) {
    case 'appended-behind':
      return `in ${key}, ${element} of ${later} stands behind what ${earlier} appended`
    case 'read':
      return `${later} found ${element} in ${key}, which ${earlier} appended`
    case 'appended-unseen':
      return `${earlier} did not find ${element} in ${key}, which ${later} appended`
  }
}

/** Classifies a cycle as a known anomaly, if possible. */
function nameAnomaly(cycle: readonly CycleStep[]): string {
  const kinds = cycle.map(({ reason }) => reason?.kind ?? 'time')
  const keys = new Set(cycle.flatMap(({ reason }) => reason?.key ?? []))
  const count = (kind: (typeof kinds)[number]): number => kinds.filter((each) => each === kind).length
  if (count('time') > 0) return count('appended-unseen') > 0 ? 'stale read' : 'order against time'
  if (cycle.length === 2 && count('appended-unseen') > 0) {
    if (count('read') === 1) return 'half a transaction'
    if (keys.size === 1) return 'lost update'
    if (count('appended-unseen') === 2) return 'write skew'
  }
  if (cycle.length === 4 && count('appended-unseen') === 2 && count('read') === 2) return 'long fork'
  return 'no order'
}
