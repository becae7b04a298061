/**
 * The counter workload. All clients increment a few shared keys, singly and in atomic batches that usually span shards,
 * with and without idempotency keys. The history is checked for linearizability.
 */
import { assert, bytesToLatin1, latin1ToBytes, present } from '../../base/index.ts'
import type { KvOperation, KvOperationResult } from '../../machine/index.ts'
import type { ErrorValue } from '../../protocol/index.ts'
import type { BatchItemResponse } from '../../router/index.ts'
import type { Operation, Outcome } from '../check/index.ts'
import type { DrawContext, OperationEnd, OperationKind } from './planned-operation.ts'
import { reservedKey } from './reserved-keys.ts'

const NONE = { kind: 'none' } as const
const COUNTERS = 3
/** Keys are replaced regularly, because many increments with an unknown outcome could explain any sum. */
const GENERATION_MS = 5_000

export const COUNTER: OperationKind = {
  weight: 10,
  draw(context) {
    const { random, client } = context
    const atomic = random.chance(300)
    const first = random.below(COUNTERS)
    const name = `counter.${Math.floor(context.nowMs() / GENERATION_MS)}`
    const actions = atomic ? [drawIncrement(context), drawIncrement(context)] : [drawAction(context)]
    const steps = actions.map((action, i) => ({ key: reservedKey(first + i, name), action }))
    const operations = steps.map(
      ({ key, action }): KvOperation =>
        action.kind === 'put'
          ? { ...action, key, value: latin1ToBytes(action.value), keepTtl: true }
          : { ...action, key },
    )
    const idempotencyKey = random.chance(500) ? context.newValue() : undefined
    return {
      kind: atomic ? 'counter-transaction' : 'counter',
      text: steps.map(({ key, action }) => `${action.kind} ${key}`).join(', '),
      keys: steps.map(({ key }) => key),
      perform: (router, timeoutMs) => router.batch(operations, { timeoutMs, atomic, idempotencyKey }),
      recordOutcome(recorder, span, end) {
        for (const [i, step] of steps.entries())
          recorder.counters.push({ client, ...step, ...span, outcome: outcomeAt(end, i) })
      },
    }
  },
}

function drawAction(context: DrawContext): Operation['action'] {
  const roll = context.random.below(100)
  if (roll < 15) return { kind: 'get' }
  if (roll < 23) return { kind: 'put', value: roll < 16 ? 'text' : `${roll - 20}`, condition: NONE }
  return drawIncrement(context)
}

function drawIncrement({ random }: DrawContext): Operation['action'] {
  const delta = random.chance(300) ? -5 : 3
  return { kind: 'increment', delta, condition: NONE, ...(random.chance(250) && { min: 0, max: 12 }) }
}

function outcomeAt(end: OperationEnd, position: number): Outcome {
  if (end.kind === 'lost') return { kind: 'unknown' }
  if (end.kind === 'error') return failure(end.error, end.error.index === position)
  const item = present((end.response as readonly BatchItemResponse[])[position], 'a result')
  return item.ok ? success(item.result) : failure(item.error, true)
}

function failure({ code, outcome, revision }: ErrorValue, isCause: boolean): Outcome {
  if (code === 'PRECONDITION_FAILED' && isCause) return { kind: 'refused', revision: revision ?? undefined }
  return { kind: outcome === 'none' ? 'none' : 'unknown' }
}

function success(result: KvOperationResult): Outcome {
  if (result.kind === 'put') return { kind: 'written', revision: result.revision }
  if (result.kind === 'increment')
    return { kind: 'incremented', sum: result.sum, ...(result.revision > 0 && { revision: result.revision }) }
  assert(result.kind === 'get', `unexpected result ${result.kind} for a counter`)
  return {
    kind: 'read',
    found: result.found ? { value: bytesToLatin1(result.value), revision: result.revision } : undefined,
  }
}
