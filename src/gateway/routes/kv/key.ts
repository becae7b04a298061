/**
 * The routes of one key: PUT, POST, GET, HEAD and DELETE of `/kv/{key}` and `/kv64/{key}`. These handlers are the
 * gateway's hot path.
 */

import { z } from 'zod'
import type { Key } from '../../../../shard-map/index.ts'
import { LIMITS } from '../../../base/index.ts'
import type { GetResponse, Served } from '../../../router/index.ts'
import { bodyFields } from '../../encoding/document.ts'
import { itemPieces, jsonItem, jsonKey } from '../../encoding/json-bytes.ts'
import { byteChunks, inChunks, listPieces, STREAMED_FROM_BYTES } from '../../encoding/pieces.ts'
import { valueBytes } from '../../encoding/values.ts'
import { conditionFailed, invalidArgument, keyNotFound, rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { sendChunks } from '../../http/large-response.ts'
import { preferredType } from '../../http/request-headers.ts'
import { keyOfTarget } from '../../http/target.ts'
import { JSON_BYTES_PER_BYTE } from '../../limits.ts'
import type { ParameterDefinition, ResponseDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import type { KvCondition } from '../../ports/router-types.ts'
import { names, parseConditions, rejectDates } from './conditions.ts'
import { idempotencyKeyOf } from './idempotency.ts'
import { consistency, flag, idempotencyKey, JSON_TYPE, keyReused, timeout } from './parameters.ts'
import * as schemas from './schemas.ts'

const RAW_TYPE = 'application/octet-stream'
/** Room for names, quotes and blanks around the one value of a POST. */
const POST_OVERHEAD_BYTES = 4096

const SERVED_HEADERS = ['Flotilla-Shard', 'Flotilla-Epoch', 'Flotilla-Leader', 'Server-Timing'] as const
const ifMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-Match',
  description: '"<revision>" from the ETag, or * if the key must exist; "0" never matches',
}
const ifNoneMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-None-Match',
  description: '* when the key must not exist',
}
const keepTtl: ParameterDefinition = {
  in: 'query',
  name: 'keep_ttl',
  description: "Keep the key's existing TTL; cannot be combined with `ttl`",
  schema: flag,
}
const ttl: ParameterDefinition = {
  in: 'query',
  name: 'ttl',
  description: 'The TTL in seconds; by default the key does not expire',
  schema: z.int().min(1).max(LIMITS.ttlSecondsMax),
}
const readIfMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-Match',
  description: 'Revisions in double quotes; the key must have one of them',
}
const readIfNoneMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-None-Match',
  description: 'Revisions in double quotes; the response is 304 if the key has one of them',
}
const notModified: ResponseDefinition = {
  status: 304,
  description: 'The revision matches If-None-Match',
  headers: ['ETag', 'Flotilla-Revision', 'Flotilla-Expires-In', ...SERVED_HEADERS],
}
const preconditionFailed: ResponseDefinition = {
  status: 412,
  description: 'The condition does not hold',
  headers: ['ETag', ...SERVED_HEADERS],
}
const keyTooLarge: ResponseDefinition = { status: 413, description: 'The key or the value is too large' }

/** The same five routes for both key encodings. */
export function keyRoutes(): RouteDefinition[] {
  return [
    ...keyRoutesAt(
      '/kv/{key}',
      '',
      'Everything after /kv/, percent-decoded to 1 to 4096 bytes; slashes need no escaping',
    ),
    ...keyRoutesAt('/kv64/{key}', '64', 'The key in base64url'),
  ]
}

function keyRoutesAt(path: string, suffix: string, description: string): RouteDefinition[] {
  const key: ParameterDefinition = { in: 'path', name: 'key', description, required: true }
  const common = { path, access: 'token', tag: 'data', checksKeys: true } as const
  const write = { ...common, parameters: [key, ttl, keepTtl, ifMatch, ifNoneMatch, idempotencyKey, timeout] }
  const written = ['ETag', 'Flotilla-Revision', 'Flotilla-Expires-In', ...SERVED_HEADERS]
  const absent: ResponseDefinition = { status: 404, description: 'The key does not exist', headers: SERVED_HEADERS }
  return [
    {
      ...write,
      method: 'PUT',
      handler: putKey,
      operationId: `putKey${suffix}`,
      summary: 'Store the body under the key',
      body: {
        description: 'The value: 0 bytes to 1 MiB, stored as sent. `Content-Encoding` is neither decoded nor stored',
        content: [{ type: RAW_TYPE }],
      },
      responses: [{ status: 204, description: 'Stored', headers: written }, preconditionFailed, keyTooLarge, keyReused],
    },
    {
      ...write,
      method: 'POST',
      handler: putKey,
      operationId: `postKey${suffix}`,
      summary: 'Store a string under the key',
      body: { description: 'The value as JSON', content: [{ type: JSON_TYPE, schema: schemas.postRequest }] },
      responses: [
        {
          status: 200,
          description: 'Stored',
          headers: written,
          content: [{ type: JSON_TYPE, schema: schemas.postAnswer }],
        },
        preconditionFailed,
        keyTooLarge,
        keyReused,
      ],
    },
    {
      ...common,
      method: 'GET',
      handler: getKey,
      operationId: `getKey${suffix}`,
      summary: 'Get the value of the key',
      parameters: [key, readIfMatch, readIfNoneMatch, consistency, timeout],
      responses: [
        {
          status: 200,
          description: 'The stored value, or JSON if Accept prefers it',
          headers: [...written, 'Flotilla-Staleness-Ms'],
          content: [{ type: RAW_TYPE }, { type: JSON_TYPE, schema: schemas.entry }],
        },
        notModified,
        absent,
        preconditionFailed,
      ],
    },
    {
      ...common,
      method: 'HEAD',
      handler: getKey,
      operationId: `headKey${suffix}`,
      summary: 'Check whether the key exists, and get its revision',
      parameters: [key, readIfMatch, readIfNoneMatch, consistency, timeout],
      responses: [
        { status: 200, description: 'The key exists', headers: [...written, 'Flotilla-Staleness-Ms'] },
        notModified,
        absent,
        preconditionFailed,
      ],
    },
    {
      ...common,
      method: 'DELETE',
      handler: deleteKey,
      operationId: `deleteKey${suffix}`,
      summary: 'Delete the key',
      parameters: [key, ifMatch, ifNoneMatch, idempotencyKey, timeout],
      responses: [
        {
          status: 204,
          description: 'The key is absent; Flotilla-Deleted reports whether it existed',
          headers: ['Flotilla-Deleted', 'Flotilla-Revision', ...SERVED_HEADERS],
        },
        preconditionFailed,
        { status: 413, description: 'The key is too large' },
        keyReused,
      ],
    },
  ]
}

/** A PUT has the value as its body. A POST sends and receives a document. */
export async function putKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange)
  const condition = writeConditionOf(exchange)
  const idempotencyKey = idempotencyKeyOf(exchange)
  const ttlSeconds = exchange.query.ttl()
  const isRaw = exchange.method === 'PUT'
  // Storing a partial body would overwrite the whole value (RFC 9110 section 14.5).
  if (isRaw && exchange.requestHeaders['content-range'] !== undefined)
    throw invalidArgument('partial writes are not supported', 'Send the whole value, without Content-Range.')
  const { valueBytesMax } = exchange.services.limits
  const bytesMax = isRaw ? valueBytesMax : valueBytesMax * JSON_BYTES_PER_BYTE + POST_OVERHEAD_BYTES
  const body = exchange.takeBody(bytesMax) ?? (await exchange.readBody(bytesMax, 'VALUE_TOO_LARGE'))
  const value = isRaw
    ? body
    : valueBytes(bodyFields(exchange.requestHeaders, body, ['value', 'encoding']), valueBytesMax)
  const keepTtl = exchange.query.keepsTtl()
  exchange.mayHaveWritten = true
  const { result, served } = await exchange.services.router.put(
    key,
    value,
    condition,
    exchange.callOptions({
      ttlSeconds,
      keepTtl,
      idempotencyKey,
      trace: exchange.span?.context,
      witness: exchange,
      signal: exchange.interruption,
    }),
  )
  exchange.servedHeaders(served)
  if (result.kind === 'condition-failed') return sendConditionFailed(exchange, served, result.revision)
  if (result.kind !== 'put') throw new Error(`unexpected result for a put: ${result.kind}`)
  exchange.revision(result.revision)
  ttlHeader(exchange, ttlSeconds)
  if (isRaw) exchange.sendEmpty(204)
  else exchange.sendJson(200, { ...jsonKey(key), revision: result.revision, expiresIn: ttlSeconds })
}

export async function getKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange)
  const consistency = exchange.query.consistency()
  const response = await exchange.services.router.get(key, {
    consistency,
    withTtls: true,
    memory: exchange.memory,
    timeoutMs: exchange.remainingMs,
    trace: exchange.span?.context,
    witness: exchange,
    signal: exchange.interruption,
  })
  exchange.servedHeaders(response.served)
  if (consistency === 'stale') exchange.header('Flotilla-Staleness-Ms', String(Math.ceil(response.stalenessMs)))
  const found = response.found
  if (found === undefined) {
    exchange.sendError(keyNotFound(response.served))
    return
  }
  exchange.revision(found.revision)
  ttlHeader(exchange, found.expiresInSeconds)
  if (!answersCondition(exchange, response, found.revision)) return
  const accept = exchange.requestHeaders.accept
  const isLarge = found.value.length > STREAMED_FROM_BYTES
  if (preferredType(accept, [RAW_TYPE, JSON_TYPE]) === JSON_TYPE) {
    const item = { key, ...found }
    if (isLarge)
      await sendChunks(exchange, JSON_TYPE, inChunks(listPieces('', [item], () => itemPieces(item, false), '\n')))
    else exchange.sendJson(200, jsonItem(item, false))
    return
  }
  exchange.header('X-Content-Type-Options', 'nosniff')
  if (isLarge && exchange.isMounted && !exchange.isHead) {
    // Without a socket, only a stream shows when the client has read the value.
    exchange.header('Content-Length', String(found.value.length))
    await sendChunks(exchange, RAW_TYPE, byteChunks(found.value))
  } else exchange.sendBytes(200, RAW_TYPE, found.value)
}

/** Returns true if the value should be sent. Otherwise it has responded with 304 or 412 (RFC 9110 section 13). */
function answersCondition(exchange: Exchange, { served }: GetResponse, revision: number): boolean {
  const ifMatch = exchange.requestHeaders['if-match']
  if (ifMatch !== undefined && !names(ifMatch, revision, 'strong')) {
    exchange.sendError(conditionFailed(revision, served))
    return false
  }
  const ifNoneMatch = exchange.requestHeaders['if-none-match']
  if (ifNoneMatch === undefined || !names(ifNoneMatch, revision, 'weak')) return true
  exchange.sendEmpty(304)
  return false
}

export async function deleteKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange)
  const condition = writeConditionOf(exchange)
  const idempotencyKey = idempotencyKeyOf(exchange)
  exchange.mayHaveWritten = true
  const { result, served } = await exchange.services.router.delete(
    key,
    condition,
    exchange.callOptions({
      idempotencyKey,
      trace: exchange.span?.context,
      witness: exchange,
      signal: exchange.interruption,
    }),
  )
  exchange.servedHeaders(served)
  if (result.kind === 'condition-failed') sendConditionFailed(exchange, served, result.revision)
  else if (result.kind === 'delete') {
    exchange.header('Flotilla-Deleted', result.deleted ? '1' : '0')
    exchange.header('Flotilla-Revision', String(result.revision))
    exchange.sendEmpty(204)
  } else throw new Error(`unexpected result for a delete: ${result.kind}`)
}

function keyOf(exchange: Exchange): Key {
  const { target } = exchange
  if (target.kind !== 'key') throw new Error('a key route without a key')
  const key = keyOfTarget(target)
  if (key === undefined) {
    throw target.encoding === 'percent'
      ? invalidArgument('the key has a malformed percent escape', 'Write a literal % as %25.')
      : invalidArgument('the key is not valid base64url', 'Use the alphabet A-Z a-z 0-9 - _ of RFC 4648 section 5.')
  }
  if (key.length === 0) throw invalidArgument('the key is empty', 'A key must be 1 to 4096 bytes. GET /kv lists keys.')
  if (key.length > LIMITS.keyBytesMax) {
    throw rejection('KEY_TOO_LARGE', `the key has ${key.length} bytes; at most ${LIMITS.keyBytesMax} are allowed`)
  }
  exchange.grant?.requireKey(key)
  exchange.routingKey = key
  return key
}

function writeConditionOf(exchange: Exchange): KvCondition {
  rejectDates(exchange)
  return parseConditions(exchange.requestHeaders['if-match'], exchange.requestHeaders['if-none-match'])
}

function ttlHeader(exchange: Exchange, seconds: number | undefined): void {
  if (seconds !== undefined) exchange.header('Flotilla-Expires-In', String(seconds))
}

function sendConditionFailed(exchange: Exchange, served: Served, revision: number | undefined): void {
  if (revision !== undefined) exchange.tag(`"${revision}"`)
  exchange.sendError(conditionFailed(revision, served))
}
