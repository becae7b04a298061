/** `POST /batch`, in JSON or MessagePack. The whole batch is validated before any operation runs. */

import { extended } from '../../base/index.ts'
import type { BatchItemAnswer, GetAnswer } from '../../router/index.ts'
import { refuseConditions } from '../conditions.ts'
import {
  answerTypeOf,
  type DocumentType,
  decodeDocument,
  documentTypeOf,
  encodeMsgpack,
  Fields,
  MSGPACK_TYPE,
} from '../document.ts'
import type { Exchange } from '../exchange.ts'
import { invalidArgument } from '../failures.ts'
import { idempotencyKeyOf } from '../idempotency.ts'
import { jsonLifetime } from '../json-bytes.ts'
import { BATCH_BODY_BYTES_MAX } from '../limits.ts'
import { authorizeOperations, isWrite, type OperationResult, operationsField, resultOf } from '../operations.ts'
import { problemOf } from '../problem.ts'
import { listJson, resultJson } from '../results-json.ts'
import type { KvOperation, KvOperationResult } from '../router-types.ts'

export async function runBatch(exchange: Exchange): Promise<void> {
  const idempotencyKey = idempotencyKeyOf(exchange)
  refuseConditions(exchange, 'a batch')
  const requestType = documentTypeOf(exchange.requestHeaders['content-type'])
  const answerType = answerTypeOf(exchange.requestHeaders.accept, requestType)
  const body =
    exchange.takeBody(BATCH_BODY_BYTES_MAX) ?? (await exchange.readBody(BATCH_BODY_BYTES_MAX, 'BATCH_TOO_LARGE'))
  const batch = parseBatch(decodeDocument(body, requestType), exchange.services.limits.valueBytesMax)
  if (batch.operations.length === 0) {
    sendResults(exchange, answerType, [])
    return
  }
  if (exchange.grant !== undefined) authorizeOperations(exchange.grant, 'ops', batch.operations)
  if (batch.snapshot !== undefined || batch.lifetimes) {
    const found = await read(exchange, batch)
    sendResults(
      exchange,
      answerType,
      found.map((record) => {
        const result = resultOf(foundResult(record), answerType, exchange.requestId)
        return batch.lifetimes ? extended(result, jsonLifetime(record?.expiresInSeconds)) : result
      }),
    )
    return
  }
  exchange.mayHaveWritten = batch.operations.some(isWrite)
  const answers = await exchange.services.router.batch(batch.operations, {
    atomic: batch.atomic,
    idempotencyKey,
    timeoutMs: exchange.remainingMs,
    trace: exchange.span?.context,
    witness: exchange,
    signal: exchange.signal,
  })
  if (answerType === 'json') {
    exchange.sendJsonText(200, `{"results":[${listJson(answers, answerJson, exchange.requestId)}]}`)
    return
  }
  sendResults(
    exchange,
    answerType,
    answers.map((answer) => answerOf(answer, answerType, exchange.requestId)),
  )
}

/** Reads current values, or those of a snapshot. */
async function read(
  { services: { router }, remainingMs: timeoutMs, signal }: Exchange,
  { operations, snapshot, lifetimes }: Batch,
): Promise<readonly GetAnswer['found'][]> {
  if (operations.some(({ kind }) => kind !== 'get'))
    throw invalidArgument(
      snapshot === undefined
        ? 'lifetimes requires a batch that contains only gets'
        : 'snapshot requires a batch that contains only gets',
    )
  const keys = operations.map(({ key }) => key)
  const options = { timeoutMs, signal }
  if (snapshot !== undefined) return await (await router.findSnapshot(snapshot, options)).getMany(keys, options)
  return await router.getMany(keys, extended(options, { consistency: 'linearizable', withLifetimes: lifetimes }))
}

function foundResult(record: GetAnswer['found']): KvOperationResult {
  if (record === undefined) return { kind: 'get', found: false }
  return { kind: 'get', found: true, value: record.value, revision: record.revision }
}

interface Batch {
  readonly operations: readonly KvOperation[]
  readonly atomic: boolean
  readonly snapshot: string | undefined
  /** Return the remaining TTL of each key. */
  readonly lifetimes: boolean
}

export function parseBatch(document: unknown, valueBytesMax: number): Batch {
  const fields = new Fields(document, 'the batch', ['ops', 'atomic', 'snapshot', 'lifetimes'])
  const atomic = fields.asBoolean('atomic', fields.all.atomic)
  const snapshot = fields.all.snapshot === undefined ? undefined : fields.text('snapshot')
  const operations = operationsField(fields, 'ops', valueBytesMax, atomic)
  return { operations, atomic, snapshot, lifetimes: fields.asBoolean('lifetimes', fields.all.lifetimes) }
}

function answerOf(answer: BatchItemAnswer, type: DocumentType, requestId: string): OperationResult {
  return answer.ok ? resultOf(answer.result, type, requestId) : { ok: false, error: problemOf(answer.error, requestId) }
}

function answerJson(answer: BatchItemAnswer, requestId: string): string {
  return answer.ok ? resultJson(answer.result, requestId) : JSON.stringify(answerOf(answer, 'json', requestId))
}

function sendResults(exchange: Exchange, type: DocumentType, results: readonly OperationResult[]): void {
  if (type === 'json') exchange.sendJson(200, { results })
  else exchange.sendBytes(200, MSGPACK_TYPE, encodeMsgpack({ results }))
}
