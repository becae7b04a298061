/**
 * Checks a whole history: scan pages, revision order, and then per-key linearizability of all reads and writes. The
 * cheap checks run first, because their reports are easier to read.
 */
import type { History, Operation, StaleRead } from './history.ts'
import { checkLinearizable, type LinearizabilityOptions } from './linearizability.ts'
import { checkRevisionOrder } from './revision-order.ts'
import { checkPage, readsOfPage } from './scans.ts'
import { type Verdict, worstOf } from './verdict.ts'

export interface HistoryOptions extends LinearizabilityOptions {
  /** Tolerance added to the reported staleness of a read, in milliseconds. */
  readonly stalenessSlackMs?: number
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
