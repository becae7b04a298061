/** `POST /txn`: an atomic if/then/else, in JSON or MessagePack. The whole request is validated and authorised first. */

import { z } from 'zod'
import { isEmptyRange, LIMITS, rangeContains } from '../../../base/index.ts'
import { turnOf } from '../../../protocol/calls/index.ts'
import type { TxnCondition, TxnRequest } from '../../../router/index.ts'
import { decodeDocument, documentTypeOf, Fields, MSGPACK_TYPE, responseTypeOf } from '../../encoding/document.ts'
import { keyField, valueBytes } from '../../encoding/values.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { parseRevisions } from '../../http/request-headers.ts'
import { BATCH_BODY_BYTES_MAX } from '../../limits.ts'
import { type Grant, outOfScope } from '../../middleware/access.ts'
import { countOperations } from '../../middleware/admission.ts'
import type { ParameterDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import { rejectConditions } from './conditions.ts'
import { claimAttempt, idempotencyKeyOf } from './idempotency.ts'
import { authorizeOperations, isWrite, operationsField, resultOf } from './operations.ts'
import { attemptId, idempotencyKey, JSON_TYPE, keyReused, timeout } from './parameters.ts'
import { rangeOfFields } from './range.ts'
import { isPlainJson, listJson, resultJson, sendByteResults, valueBytesOf } from './results.ts'
import * as schemas from './schemas.ts'

const KEY_FIELDS = ['key', 'keyEncoding']
/** The allowed fields for each comparison target. */
const FIELDS_OF = {
  revision: [...KEY_FIELDS, 'revision'],
  exists: [...KEY_FIELDS, 'exists'],
  value: [...KEY_FIELDS, 'value', 'encoding'],
  holds: ['prefix', 'start', 'end', 'keyEncoding', 'holds'],
} as const
const ALL_FIELDS = [...new Set(Object.values(FIELDS_OF).flat())]
const CONDITIONS_MAX = LIMITS.transactionChecksMax + LIMITS.transactionRangesMax

const revisions: ParameterDefinition = {
  in: 'header',
  name: 'Flotilla-Revisions',
  description:
    'If `false`, a cross-shard transaction responds as soon as it commits, and writes outside the shard of its first key may report revision 0',
  schema: z.enum(['true', 'false']),
}

export const transactionRoute: RouteDefinition = {
  method: 'POST',
  path: '/txn',
  handler: runTransaction,
  access: 'token',
  tag: 'data',
  // The handler requires `write` if the request writes.
  role: 'read',
  checksKeys: true,
  operationId: 'runTransaction',
  summary: 'Run an atomic if/then/else transaction',
  parameters: [idempotencyKey, attemptId, revisions, timeout],
  body: {
    description:
      'At most 1000 key conditions, 100 range conditions, 1000 operations per branch, and 4 MiB of keys and values',
    content: [{ type: JSON_TYPE, schema: schemas.txnRequest }, { type: MSGPACK_TYPE }],
  },
  responses: [
    {
      status: 200,
      description: 'Whether the conditions held, and one result for each operation of `then` or `else`',
      content: [{ type: JSON_TYPE, schema: schemas.txnAnswer }, { type: MSGPACK_TYPE }],
    },
    { status: 409, description: 'The transaction conflicted repeatedly; nothing was written' },
    { status: 412, description: 'The condition of operation `index` itself does not hold; nothing was written' },
    { status: 413, description: 'Too many conditions or operations, or too many bytes' },
    keyReused,
  ],
}

export async function runTransaction(exchange: Exchange): Promise<void> {
  const idempotencyKey = idempotencyKeyOf(exchange)
  const revisions = parseRevisions(exchange.requestHeaders['flotilla-revisions'])
  rejectConditions(exchange, 'a transaction')
  const requestType = documentTypeOf(exchange.requestHeaders['content-type'])
  const responseType = responseTypeOf(exchange.requestHeaders.accept, requestType)
  const body =
    exchange.takeBody(BATCH_BODY_BYTES_MAX) ?? (await exchange.readBody(BATCH_BODY_BYTES_MAX, 'BATCH_TOO_LARGE'))
  const request = parseTransaction(decodeDocument(body, requestType), exchange.services.limits.valueBytesMax)
  exchange.routingKey = request.whenTrue[0]?.key
  if (exchange.grant !== undefined) authorize(exchange.grant, request)
  const turn = turnOf(exchange.requestHeaders['content-type'])
  const size = Math.max(request.conditions.length, request.whenTrue.length, request.whenFalse.length)
  countOperations(exchange, turn?.isOver === true ? 1 : size)
  const firstWrite = request.whenTrue.find(isWrite) ?? request.whenFalse.find(isWrite)
  const attempt = idempotencyKeyOf(exchange, 'flotilla-attempt-id')
  exchange.mayHaveWritten = firstWrite !== undefined
  if (attempt !== undefined && firstWrite !== undefined) await claimAttempt(exchange, attempt, firstWrite.key)
  const response = await exchange.services.router.txn(
    request,
    exchange.callOptions({
      idempotencyKey,
      revisions,
      turn,
      trace: exchange.span?.context,
      witness: exchange,
      signal: exchange.signal,
      memory: exchange.memory,
    }),
  )
  const { succeeded } = response
  let bytes = 0
  for (const result of response.results) bytes += valueBytesOf(result)
  if (isPlainJson(exchange, responseType, bytes)) {
    exchange.sendJsonText(
      200,
      `{"succeeded":${succeeded},"results":[${listJson(response.results, resultJson, exchange.requestId)}]}`,
    )
    return
  }
  const results = response.results.map((result) => resultOf(result, 'msgpack', exchange.requestId))
  await sendByteResults(exchange, responseType, { succeeded }, results, bytes)
}

/** Checks both branches and the conditions, since the response reveals whether they held. */
function authorize(grant: Grant, { conditions, whenTrue, whenFalse }: TxnRequest): void {
  for (const [index, condition] of conditions.entries()) {
    if (condition.kind === 'range') grant.requireRange(condition.start, condition.end)
    else if (!grant.covers(condition.key)) throw outOfScope(`the token does not cover the key of if[${index}]`)
  }
  authorizeOperations(grant, 'then', whenTrue)
  authorizeOperations(grant, 'else', whenFalse)
}

export function parseTransaction(document: unknown, valueBytesMax: number): TxnRequest {
  const fields = new Fields(document, 'the transaction', ['if', 'then', 'else'])
  // Only an omitted list means that there are no conditions; null is rejected.
  const { if: conditions = [] } = fields.all
  if (!Array.isArray(conditions)) throw fields.refuse('if', 'a list of conditions')
  if (conditions.length > CONDITIONS_MAX)
    throw rejection('BATCH_TOO_LARGE', `if has ${conditions.length} conditions; at most ${CONDITIONS_MAX} are allowed`)
  return {
    conditions: conditions.map((condition: unknown, index) =>
      parseCondition(new Fields(condition, 'if', undefined, index)),
    ),
    whenTrue: operationsField(fields, 'then', valueBytesMax),
    whenFalse: fields.all.else === undefined ? [] : operationsField(fields, 'else', valueBytesMax),
  }
}

function parseCondition(fields: Fields): TxnCondition {
  const target = targetOf(fields.all)
  if (target === undefined) {
    fields.allowOnly(ALL_FIELDS)
    throw invalidArgument(`${fields.where} must have one of revision, exists, value or holds`)
  }
  fields.allowOnly(FIELDS_OF[target], `a condition on ${target}`)
  if (target === 'holds') return parseRange(fields)
  const key = keyField(fields)
  if (target === 'revision') return { kind: 'revision', key, revision: revisionField(fields) }
  if (target === 'value') return { kind: 'value', key, value: valueBytes(fields) }
  return fields.boolean('exists') ? { kind: 'exists', key } : { kind: 'revision', key, revision: 0 }
}

function targetOf(condition: Fields['all']): keyof typeof FIELDS_OF | undefined {
  if (condition.revision !== undefined) return 'revision'
  if (condition.exists !== undefined) return 'exists'
  if (condition.value !== undefined) return 'value'
  return condition.holds === undefined ? undefined : 'holds'
}

function parseRange(fields: Fields): TxnCondition {
  const { start, end } = rangeOfFields(fields)
  const holds = fields.all.holds
  if (!Array.isArray(holds)) throw fields.refuse('holds', 'a list of keys with their revisions')
  if (holds.length > LIMITS.transactionFoundMax)
    throw rejection(
      'BATCH_TOO_LARGE',
      `a range has ${holds.length} keys; at most ${LIMITS.transactionFoundMax} are allowed`,
    )
  if (isEmptyRange({ start, end })) throw fields.refuse('start', 'less than end and within the prefix')
  let last: string | undefined
  const found = holds.map((item: unknown, index) => {
    const each = new Fields(item, `${fields.where}.holds`, FIELDS_OF.revision, index)
    const check = { key: keyField(each), revision: revisionField(each) }
    const isInside = rangeContains({ start, end }, check.key)
    if (!isInside || (last !== undefined && check.key <= last))
      throw each.refuse('key', 'within the range and in ascending order')
    if (check.revision === 0) throw each.refuse('revision', 'the revision of an existing key')
    last = check.key
    return check
  })
  return { kind: 'range', start, end, found }
}

function revisionField(fields: Fields): number {
  const revision = fields.all.revision
  if (typeof revision === 'number' && Number.isSafeInteger(revision) && revision >= 0) return revision
  throw fields.refuse('revision', 'a whole number below 2^53')
}
