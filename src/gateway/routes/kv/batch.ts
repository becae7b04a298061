/** `POST /batch`, in JSON or MessagePack. The whole batch is validated before any operation runs. */

import type { BatchItemResponse, GetResponse } from '../../../router/index.ts'
import {
  type DocumentType,
  decodeDocument,
  documentTypeOf,
  Fields,
  MSGPACK_TYPE,
  responseTypeOf,
} from '../../encoding/document.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { problemOf } from '../../http/problem.ts'
import { BATCH_BODY_BYTES_MAX } from '../../limits.ts'
import { countOperations } from '../../middleware/admission.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import type { KvOperation, KvOperationResult } from '../../ports/router-types.ts'
import { rejectConditions } from './conditions.ts'
import { claimAttempt, idempotencyKeyOf } from './idempotency.ts'
import { authorizeOperations, isWrite, type OperationResult, operationsField, resultOf } from './operations.ts'
import { attemptId, idempotencyKey, JSON_TYPE, keyReused, timeout } from './parameters.ts'
import { isPlainJson, listJson, resultJson, sendByteResults, valueBytesOf } from './results.ts'
import * as schemas from './schemas.ts'

export const batchRoute: RouteDefinition = {
  method: 'POST',
  path: '/batch',
  handler: runBatch,
  access: 'token',
  tag: 'data',
  // The handler requires `write` if the request writes.
  role: 'read',
  checksKeys: true,
  operationId: 'runBatch',
  summary: 'Run a batch of operations, optionally atomic',
  parameters: [idempotencyKey, attemptId, timeout],
  body: {
    description:
      'At most 1000 operations (50,000 if atomic) and 4 MiB of keys and values; in MessagePack, keys and values are bin, or str with valid UTF-8',
    content: [{ type: JSON_TYPE, schema: schemas.batchRequest }, { type: MSGPACK_TYPE }],
  },
  responses: [
    {
      status: 200,
      description: 'One result for each operation, in order',
      content: [{ type: JSON_TYPE, schema: schemas.batchAnswer }, { type: MSGPACK_TYPE }],
    },
    { status: 409, description: 'Atomic: the batch conflicted repeatedly; nothing was written' },
    { status: 412, description: 'Atomic: the condition of operation `index` does not hold' },
    { status: 413, description: 'Too many operations, or too many bytes' },
    keyReused,
  ],
}

export async function runBatch(exchange: Exchange): Promise<void> {
  const idempotencyKey = idempotencyKeyOf(exchange)
  rejectConditions(exchange, 'a batch')
  const requestType = documentTypeOf(exchange.requestHeaders['content-type'])
  const responseType = responseTypeOf(exchange.requestHeaders.accept, requestType)
  const body =
    exchange.takeBody(BATCH_BODY_BYTES_MAX) ?? (await exchange.readBody(BATCH_BODY_BYTES_MAX, 'BATCH_TOO_LARGE'))
  const batch = parseBatch(decodeDocument(body, requestType), exchange.services.limits.valueBytesMax)
  if (batch.operations.length === 0) {
    if (responseType === 'json') exchange.sendJson(200, { results: [] })
    else await sendByteResults(exchange, responseType, {}, [], 0)
    return
  }
  exchange.routingKey = batch.operations[0]?.key
  if (exchange.grant !== undefined) authorizeOperations(exchange.grant, 'ops', batch.operations)
  countOperations(exchange, batch.operations.length)
  if (batch.snapshot !== undefined || batch.lifetimes) {
    const found = await read(exchange, batch)
    const bytes = found.reduce((sum, record) => sum + (record?.value.length ?? 0), 0)
    const isPlain = isPlainJson(exchange, responseType, bytes)
    const results = found.map((record) => {
      const result = resultOf(foundResult(record), isPlain ? 'json' : 'msgpack', exchange.requestId)
      return batch.lifetimes ? { ...result, expiresIn: record?.expiresInSeconds } : result
    })
    if (isPlain) exchange.sendJson(200, { results })
    else await sendByteResults(exchange, responseType, {}, results, bytes)
    return
  }
  const firstWrite = batch.operations.find(isWrite)
  const attempt = idempotencyKeyOf(exchange, 'flotilla-attempt-id')
  exchange.mayHaveWritten = firstWrite !== undefined
  if (attempt !== undefined && firstWrite !== undefined) await claimAttempt(exchange, attempt, firstWrite.key)
  const responses = await exchange.services.router.batch(
    batch.operations,
    exchange.callOptions({
      atomic: batch.atomic,
      idempotencyKey,
      trace: exchange.span?.context,
      witness: exchange,
      memory: exchange.memory,
      signal: exchange.signal,
    }),
  )
  const bytes = responses.reduce(addValueBytes, 0)
  if (isPlainJson(exchange, responseType, bytes)) {
    exchange.sendJsonText(200, `{"results":[${listJson(responses, respondJson, exchange.requestId)}]}`)
    return
  }
  const results = responses.map((response) => responseOf(response, 'msgpack', exchange.requestId))
  await sendByteResults(exchange, responseType, {}, results, bytes)
}

function addValueBytes(sum: number, response: BatchItemResponse): number {
  return response.ok ? sum + valueBytesOf(response.result) : sum
}

/** Reads current values, or those of a snapshot. */
async function read(
  { services: { router }, remainingMs: timeoutMs, signal, memory }: Exchange,
  { operations, snapshot, lifetimes }: Batch,
): Promise<readonly GetResponse['found'][]> {
  if (operations.some(({ kind }) => kind !== 'get'))
    throw invalidArgument(
      `${snapshot === undefined ? 'lifetimes' : 'snapshot'} requires a batch that contains only gets`,
    )
  const keys = operations.map(({ key }) => key)
  const options = { timeoutMs, signal, memory }
  if (snapshot !== undefined) return await (await router.findSnapshot(snapshot, options)).getMany(keys, options)
  return await router.getMany(keys, { ...options, consistency: 'linearizable', withTtls: lifetimes })
}

function foundResult(record: GetResponse['found']): KvOperationResult {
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

function responseOf(response: BatchItemResponse, type: DocumentType, requestId: string): OperationResult {
  return response.ok
    ? resultOf(response.result, type, requestId)
    : { ok: false, error: problemOf(response.error, requestId) }
}

function respondJson(response: BatchItemResponse, requestId: string): string {
  return response.ok ? resultJson(response.result, requestId) : JSON.stringify(responseOf(response, 'json', requestId))
}
