/**
 * The operations of simulated clients. Each kind generates a request, performs it and records its outcome. Add a new
 * kind to the list at the end.
 */

import type { Key } from '../../../shard-map/index.ts'
import { assert, rangeContains } from '../../base/index.ts'
import type { KvCondition, KvOperation, KvOperationResult } from '../../machine/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import type { BatchItemResponse, Router } from '../../router/index.ts'
import type { Action, Condition, Operation, Outcome } from '../check/index.ts'
import { INGEST } from './bulk-operations.ts'
import { COORDINATION } from './coordination-operations.ts'
import { COUNTER } from './counter-operations.ts'
import { REPEATED } from './idempotent-operations.ts'
import { LIST_GET, LIST_PUT } from './list-transactions.ts'
import { decodeValue, encodeValue } from './padded-values.ts'
import type { DrawContext, OperationEnd, OperationKind, PlannedOperation } from './planned-operation.ts'
import { isReserved, RESERVED_IN_THE_MIDDLE } from './reserved-keys.ts'
import { SNAPSHOT } from './snapshot-operations.ts'
import { TICKET } from './ticket-operations.ts'
import { TRANSACTION } from './transaction-operations.ts'
import { TTL_OPERATION } from './ttl-operations.ts'

function pickKey({ keys, random }: DrawContext): Key {
  const key = random.pick(keys)
  assert(key !== undefined, 'a workload has keys')
  return key
}

function drawCondition(context: DrawContext, key: Key): Condition {
  const revision = context.seen.get(key)
  const roll = context.random.below(100)
  if (roll < 12) return { kind: 'absent' }
  if (roll < 18) return { kind: 'exists' }
  if (roll < 40 && revision !== undefined) return { kind: 'revision', revision }
  return { kind: 'none' }
}

/** Maps a failure to `none` or `unknown`. */
function failedOutcome(end: OperationEnd): Outcome {
  return end.kind === 'error' && end.error.outcome === 'none' ? { kind: 'none' } : { kind: 'unknown' }
}

/** A cross-shard transaction may report revision 0 for its writes, meaning unknown. */
function outcomeOf(result: KvOperationResult, returnedMs = 0): Outcome {
  switch (result.kind) {
    case 'put':
      return result.revision === 0
        ? { kind: 'unknown', happenedByMs: returnedMs }
        : { kind: 'written', revision: result.revision }
    case 'delete': {
      if (!result.deleted) return { kind: 'deleted', existed: false }
      const { revision } = result
      return revision === 0 ? { kind: 'deleted', existed: true } : { kind: 'deleted', existed: true, revision }
    }
    case 'get': {
      if (!result.found) return { kind: 'read', found: undefined }
      // The request read its own write.
      if (result.revision === 0) return { kind: 'unknown' }
      return { kind: 'read', found: { value: decodeValue(result.value), revision: result.revision } }
    }
    case 'condition-failed':
      return { kind: 'refused', revision: result.revision }
    case 'touch':
    case 'increment':
      throw new Error(`${result.kind} belongs to another workload`)
  }
}

function recordSeen(context: DrawContext, key: Key, outcome: Outcome): void {
  if (outcome.kind === 'written') context.seen.set(key, outcome.revision)
  else if (outcome.kind === 'read' && outcome.found !== undefined) context.seen.set(key, outcome.found.revision)
  else if (outcome.kind === 'refused' && outcome.revision !== undefined) context.seen.set(key, outcome.revision)
}

function single(
  context: DrawContext,
  key: Key,
  action: Action,
  perform: (router: Router, timeoutMs: number) => Promise<Outcome>,
): PlannedOperation {
  const isConditional = action.kind !== 'get' && action.condition.kind !== 'none'
  const condition = action.kind === 'get' ? '' : ` ${action.condition.kind}`
  return {
    kind: isConditional ? `conditional-${action.kind}` : action.kind,
    text: `${action.kind} ${key}${action.kind === 'put' ? ` ${action.value}` : ''}${condition}`,
    keys: [key],
    perform,
    recordOutcome(recorder, span, end) {
      const outcome = end.kind === 'response' ? (end.response as Outcome) : failedOutcome(end)
      recordSeen(context, key, outcome)
      recorder.operation({ client: context.client, key, action, ...span, outcome })
    },
  }
}

const GET: OperationKind = {
  weight: 30,
  draw(context) {
    const key = pickKey(context)
    return single(context, key, { kind: 'get' }, async (router, timeoutMs) => {
      const { found } = await router.get(key, { timeoutMs, consistency: 'linearizable' })
      return {
        kind: 'read',
        found: found === undefined ? undefined : { value: decodeValue(found.value), revision: found.revision },
      }
    })
  },
}

/** Only the guard is recorded, which is often read without a confirmation of its own. */
const LOOKUP: OperationKind = {
  weight: 6,
  draw(context) {
    const [start, guard] = [pickKey(context), pickKey(context)]
    const end = context.random.chance(300) ? `${start}\0` : undefined
    const request = { start, end, reverse: false, itemsMax: context.random.between(1, 3), targets: start, guard }
    return single(context, guard, { kind: 'get' }, async (router, timeoutMs) => {
      const { guard: found } = await router.lookUp(request, { timeoutMs, consistency: 'linearizable' })
      return { kind: 'read', found: found && { value: decodeValue(found.value), revision: found.revision } }
    })
  },
}

const PUT: OperationKind = {
  weight: 36,
  draw(context) {
    const key = pickKey(context)
    const text = context.newValue()
    const condition = drawCondition(context, key)
    const value = encodeValue(text, context.random)
    return single(context, key, { kind: 'put', value: text, condition }, async (router, timeoutMs) => {
      const { result } = await router.put(key, value, condition as KvCondition, { timeoutMs })
      return outcomeOf(result)
    })
  },
}

const DELETE: OperationKind = {
  weight: 10,
  draw(context) {
    const key = pickKey(context)
    const condition = drawCondition(context, key)
    return single(context, key, { kind: 'delete', condition }, async (router, timeoutMs) => {
      const { result } = await router.delete(key, condition as KvCondition, { timeoutMs })
      return outcomeOf(result)
    })
  },
}

const STALE_GET: OperationKind = {
  weight: 8,
  draw(context) {
    const key = pickKey(context)
    return {
      text: `stale get ${key}`,
      kind: 'stale-get',
      keys: [key],
      perform: (router, timeoutMs) => router.get(key, { timeoutMs, consistency: 'stale' }),
      recordOutcome(recorder, span, end) {
        if (end.kind !== 'response') return
        const { found, stalenessMs } = end.response as Awaited<ReturnType<Router['get']>>
        recorder.staleRead({
          client: context.client,
          key,
          ...span,
          found: found === undefined ? undefined : { value: decodeValue(found.value), revision: found.revision },
          stalenessMs,
        })
      },
    }
  },
}

const SCAN: OperationKind = {
  weight: 6,
  draw(context) {
    const { random } = context
    const [one, other] = [pickKey(context), pickKey(context)]
    const start = random.chance(300) ? '' : one < other ? one : other
    const end = random.chance(300) || one === other ? undefined : one < other ? other : one
    const request = {
      start,
      end,
      reverse: random.chance(400),
      keysOnly: random.chance(200),
      itemsMax: random.between(1, 12),
      consistency: random.chance(250) ? ('stale' as const) : ('linearizable' as const),
    }
    const isStale = request.consistency === 'stale'
    return {
      text: `${isStale ? 'stale ' : ''}scan ${start}..${end ?? ''}${request.reverse ? ' reverse' : ''}`,
      kind: isStale ? 'stale-scan' : 'scan',
      keys: [],
      perform: (router, timeoutMs) => router.scan(request, { timeoutMs }),
      recordOutcome(recorder, span, result) {
        if (result.kind !== 'response') return
        const { items, next, stalenessMs } = result.response as Awaited<ReturnType<Router['scan']>>
        recorder.page({
          client: context.client,
          start,
          end,
          reverse: request.reverse,
          itemsMax: request.itemsMax,
          ...span,
          // Reserved keys have their own histories.
          items: items
            .filter(({ key }) => !isReserved(key))
            .map(({ key, value, revision }) => ({
              key,
              value: request.keysOnly ? undefined : decodeValue(value),
              revision,
            })),
          next,
          // A bound of 0 would mark the page as linearizable.
          stalenessMs: isStale ? Math.max(1, stalenessMs) : stalenessMs,
        })
      },
    }
  },
}

const BATCH: OperationKind = {
  weight: 8,
  draw: (context) => drawBatch(context, false),
}

const ATOMIC_BATCH: OperationKind = {
  weight: 4,
  draw: (context) => drawBatch(context, true),
}

function drawBatch(context: DrawContext, atomic: boolean): PlannedOperation {
  const { random } = context
  const actions: { key: Key; action: Action; operation: KvOperation }[] = []
  // Adjacent keys usually share a shard.
  const first = random.below(context.keys.length)
  const count = random.between(2, 4)
  for (let i = 0; i < count; i++) {
    const key = atomic
      ? (context.keys[Math.min(context.keys.length - 1, first + random.below(2))] as Key)
      : pickKey(context)
    const roll = random.below(10)
    if (roll < 3) {
      actions.push({ key, action: { kind: 'get' }, operation: { kind: 'get', key } })
    } else if (roll < 5) {
      const condition = drawCondition(context, key)
      actions.push({
        key,
        action: { kind: 'delete', condition },
        operation: { kind: 'delete', key, condition: condition as KvCondition },
      })
    } else {
      const condition = drawCondition(context, key)
      const value = context.newValue()
      actions.push({
        key,
        action: { kind: 'put', value, condition },
        operation: { kind: 'put', key, value: encodeValue(value, random), condition: condition as KvCondition },
      })
    }
  }
  const id = context.newBatch()
  return {
    kind: atomic ? 'atomic-batch' : 'batch',
    text: `${atomic ? 'atomic ' : ''}batch ${actions.map(({ key, action }) => `${action.kind} ${key}`).join(', ')}`,
    keys: actions.map(({ key }) => key),
    perform: (router, timeoutMs) =>
      router.batch(
        actions.map(({ operation }) => operation),
        { timeoutMs, atomic },
      ),
    recordOutcome(recorder, span, end) {
      actions.forEach(({ key, action }, position) => {
        const isFirstOnKey = actions.findIndex((each) => each.key === key) === position
        const outcome = batchOutcome(end, position, isFirstOnKey, span.returnedMs)
        recordSeen(context, key, outcome)
        const operation: Operation = { client: context.client, key, action, ...span, outcome }
        recorder.operation({ ...operation, batch: { id, position, atomic } })
      })
    },
  }
}

function batchOutcome(end: OperationEnd, position: number, isFirstOnKey: boolean, returnedMs: number): Outcome {
  if (end.kind === 'response') {
    const item = (end.response as readonly BatchItemResponse[])[position]
    assert(item !== undefined, `a batch was answered without a result for operation ${position}`)
    if (item.ok) return outcomeOf(item.result, returnedMs)
    if (item.error.code === 'PRECONDITION_FAILED')
      return { kind: 'refused', revision: item.error.revision ?? undefined }
    return item.error.outcome === 'none' ? { kind: 'none' } : { kind: 'unknown' }
  }
  // A later condition on the key may have failed against an earlier operation of this aborted batch.
  if (end.kind === 'error' && end.error.index === position && end.error.code === 'PRECONDITION_FAILED' && isFirstOnKey)
    return { kind: 'refused', revision: end.error.revision ?? undefined }
  return failedOutcome(end)
}

const DELETE_RANGE: OperationKind = {
  weight: 1,
  draw(context) {
    const [one, other] = [pickKey(context), pickKey(context)]
    const start = one < other ? one : other
    const before = one < other ? other : `${one}\0`
    // Spare the reserved keys.
    const end = start < RESERVED_IN_THE_MIDDLE && before > RESERVED_IN_THE_MIDDLE ? RESERVED_IN_THE_MIDDLE : before
    const covered = [...new Set(context.keys)].filter((key) => rangeContains({ start, end }, key))
    return {
      text: `delete range ${start}..${end}`,
      kind: 'delete-range',
      keys: covered,
      perform: (router, timeoutMs) => router.deleteRange(start, end, { timeoutMs }),
      recordOutcome(recorder, span, result) {
        if (result.kind === 'error' && result.error.outcome === 'none') return
        for (const key of covered) {
          const operation = { client: context.client, key, ...span }
          // The response does not list the keys, but each was absent at some time during a successful range delete.
          recorder.operation({
            ...operation,
            action: { kind: 'delete', condition: { kind: 'none' } },
            outcome: { kind: 'unknown' },
          })
          if (result.kind === 'response')
            recorder.operation({ ...operation, action: { kind: 'get' }, outcome: { kind: 'read', found: undefined } })
        }
      },
    }
  },
}

export const OPERATION_KINDS: readonly OperationKind[] = [
  GET,
  PUT,
  DELETE,
  STALE_GET,
  SCAN,
  BATCH,
  ATOMIC_BATCH,
  DELETE_RANGE,
  TTL_OPERATION,
  REPEATED,
  LIST_GET,
  LIST_PUT,
  TRANSACTION,
  SNAPSHOT,
  COUNTER,
  TICKET,
  COORDINATION,
  INGEST,
  LOOKUP,
]

/** The errors allowed under faults. CROSS_SHARD occurs because generated atomic batches may span shards. */
const EXPECTED_CODES: ReadonlySet<string> = new Set([
  'PRECONDITION_FAILED',
  'CROSS_SHARD',
  'TRANSACTION_CONFLICT',
  'NO_LEADER',
  'QUORUM_LOST',
  'DRAINING',
  'NOT_READY',
  'TIMEOUT',
  'OVERLOADED',
  'UNAVAILABLE',
  'CLOSED',
  'DISK_FULL',
  'SNAPSHOT_LOST',
])

/** Returns the error if it is an allowed one. */
export function expectedError(error: unknown): FlotillaError | undefined {
  return error instanceof FlotillaError && EXPECTED_CODES.has(error.code) ? error : undefined
}
