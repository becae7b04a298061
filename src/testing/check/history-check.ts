/**
 * Checks a whole history: scan pages, revision order, and then per-key linearizability of all reads and writes. The
 * cheap checks run first, because their reports are easier to read.
 */
import { rangeContains } from '../../base/index.ts'
import type { History, Operation, ScanPage, StaleRead } from './history.ts'
import { byKey, checkLinearizable, type LinearizabilityOptions } from './linearizability.ts'
import { describeOperation } from './operation-text.ts'
import { PASSED, type Verdict, violation, worstOf } from './verdict.ts'

export interface HistoryOptions extends LinearizabilityOptions {
  /** Tolerance added to the reported staleness of a read, in milliseconds. */
  readonly stalenessSlackMs?: number
}

interface Effect {
  readonly operation: Operation
  readonly revision: number
}

/**
 * Checks that the revisions of a key are unique and follow real-time order. Linearizability implies this, but this
 * check needs no search.
 */
function checkRevisionOrder(history: readonly Operation[]): Verdict {
  for (const [key, operations] of byKey(history)) {
    const problem = checkKey(operations)
    if (problem !== undefined) return violation(`key ${JSON.stringify(key)}: ${problem}`)
  }
  return PASSED
}

function checkKey(operations: readonly Operation[]): string | undefined {
  const effects: Effect[] = []
  const takenBy = new Map<number, Operation>()
  for (const operation of operations) {
    const { outcome } = operation
    const isEffect =
      outcome.kind === 'written' || outcome.kind === 'incremented' || (outcome.kind === 'deleted' && outcome.existed)
    if (!isEffect || outcome.revision === undefined) continue
    const other = takenBy.get(outcome.revision)
    if (other !== undefined)
      return `two writes have revision ${outcome.revision}:\n${describeOperation(other)}\n${describeOperation(operation)}`
    takenBy.set(outcome.revision, operation)
    effects.push({ operation, revision: outcome.revision })
  }
  const byReturn = [...effects].sort((a, b) => a.operation.returnedMs - b.operation.returnedMs)
  const byCall = [...effects].sort((a, b) => a.operation.calledMs - b.operation.calledMs)
  let highest: Effect | undefined
  let returned = 0
  for (const effect of byCall) {
    for (; returned < byReturn.length; returned++) {
      const completed = byReturn[returned] as Effect
      if (completed.operation.returnedMs >= effect.operation.calledMs) break
      if (highest === undefined || completed.revision > highest.revision) highest = completed
    }
    if (highest !== undefined && effect.revision < highest.revision)
      return `a later write has a lower revision:\n${describeOperation(highest.operation)}\n${describeOperation(effect.operation)}`
  }
  return undefined
}

/**
 * Checks that a scan page is ordered, within range and free of duplicates. For completeness, each page is converted to
 * one read per key and checked for linearizability.
 */
function checkPage(page: ScanPage): Verdict {
  const { items, reverse, start, end, next, itemsMax } = page
  const problem = (description: string): Verdict =>
    violation(
      `scan by ${page.client} at ${page.calledMs} from ${JSON.stringify(start)} to ${JSON.stringify(end)}: ${description}`,
    )
  if (items.length > itemsMax) return problem(`${items.length} items although ${itemsMax} were the most`)
  for (const [position, { key }] of items.entries()) {
    if (!rangeContains({ start, end }, key)) return problem(`${JSON.stringify(key)} lies outside`)
    const before = items[position - 1]?.key
    if (before !== undefined && before === key) return problem(`${JSON.stringify(key)} comes twice`)
    if (before !== undefined && before < key === reverse)
      return problem(`${JSON.stringify(key)} comes after ${JSON.stringify(before)}`)
    if (next !== undefined && (reverse ? key < next : key >= next))
      return problem(`${JSON.stringify(key)} belongs to the next page, which begins at ${JSON.stringify(next)}`)
  }
  if (next !== undefined && (next < start || (end !== undefined && next > end)))
    return problem(`the next page begins outside, at ${JSON.stringify(next)}`)
  return PASSED
}

/** Converts a page to reads of the history's `keys`. `slackMs` is added to a stale page's bound. */
function readsOfPage(page: ScanPage, keys: Iterable<string>, slackMs = 0): Operation[] {
  const { client, reverse, next, returnedMs, stalenessMs } = page
  const calledMs = page.calledMs - (stalenessMs > 0 ? stalenessMs + slackMs : 0)
  const start = reverse ? (next ?? page.start) : page.start
  const end = reverse ? page.end : (next ?? page.end)
  const reads: Operation[] = []
  const common = { client, action: { kind: 'get' }, calledMs, returnedMs } as const
  const present = new Set<string>()
  for (const { key, value, revision } of page.items) {
    present.add(key)
    const outcome =
      value === undefined
        ? ({ kind: 'listed', revision } as const)
        : ({ kind: 'read', found: { value, revision } } as const)
    reads.push({ ...common, key, outcome })
  }
  for (const key of keys) {
    if (present.has(key) || !rangeContains({ start, end }, key)) continue
    reads.push({ ...common, key, outcome: { kind: 'read', found: undefined } })
  }
  return reads
}

export function checkHistory(history: History, options: HistoryOptions = {}): Verdict {
  const cheap = worstOf([...history.pages.map(checkPage), checkRevisionOrder(history.operations)])
  if (!cheap.ok) return cheap
  return checkLinearizable(operationsOf(history, options.stalenessSlackMs), options)
}

/** Converts the history to single-key operations. */
function operationsOf({ operations, staleReads, pages }: History, slackMs = 0): readonly Operation[] {
  const keys = new Set(operations.map(({ key }) => key))
  const all = [...operations]
  for (const read of staleReads) all.push(readOfStaleRead(read, slackMs))
  for (const page of pages) for (const read of readsOfPage(page, keys, slackMs)) all.push(read)
  return settleAtomicBatches(all)
}

/**
 * Propagates atomicity between keys, which are otherwise checked independently. If any write of an atomic batch with an
 * unknown outcome was observed, all its writes had taken effect by then.
 *
 * Returns the operations, with `happenedByMs` set where another key proves that they took effect.
 */
function settleAtomicBatches(operations: readonly Operation[]): readonly Operation[] {
  const batchOfValue = new Map<string, string>()
  const writers = new Map<string, number>()
  for (const { action, outcome, batch } of operations) {
    if (action.kind !== 'put') continue
    writers.set(action.value, (writers.get(action.value) ?? 0) + 1)
    if (outcome.kind === 'unknown' && batch?.atomic === true) batchOfValue.set(action.value, batch.id)
  }
  if (batchOfValue.size === 0) return operations
  const seenByMs = new Map<string, number>()
  for (const { outcome, returnedMs } of operations) {
    if (outcome.kind !== 'read' || outcome.found === undefined) continue
    const value = outcome.found.value
    const batch = writers.get(value) === 1 ? batchOfValue.get(value) : undefined
    if (batch !== undefined) seenByMs.set(batch, Math.min(seenByMs.get(batch) ?? Number.POSITIVE_INFINITY, returnedMs))
  }
  return operations.map((operation) => {
    const { batch, outcome, action } = operation
    if (outcome.kind !== 'unknown' || batch?.atomic !== true || action.kind === 'get') return operation
    const byMs = seenByMs.get(batch.id)
    return byMs === undefined ? operation : { ...operation, outcome: { kind: 'unknown', happenedByMs: byMs } }
  })
}

/**
 * A stale read must return a value that was current between (call time - reported staleness) and its return. It is
 * therefore checked as a linearizable read with an earlier call time.
 *
 * `slackMs` allows for message delay and clock drift.
 */
export function readOfStaleRead(read: StaleRead, slackMs = 0): Operation {
  const { client, key, calledMs, returnedMs, found, stalenessMs } = read
  return {
    client: `${client} (stale by ${stalenessMs})`,
    key,
    action: { kind: 'get' },
    calledMs: calledMs - stalenessMs - slackMs,
    returnedMs,
    outcome: { kind: 'read', found },
  }
}
