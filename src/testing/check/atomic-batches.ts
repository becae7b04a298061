/**
 * Propagates atomicity between keys, which are otherwise checked independently. If any write of an atomic batch with an
 * unknown outcome was observed, all its writes had taken effect by then.
 */
import type { Operation } from './history.ts'

/** Returns the operations, with `happenedByMs` set where another key proves that they took effect. */
export function settleAtomicBatches(operations: readonly Operation[]): readonly Operation[] {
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
