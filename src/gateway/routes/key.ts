/**
 * The routes of one key: PUT, POST, GET, HEAD and DELETE of `/kv/{key}` and `/kv64/{key}`. The hottest code of the
 * gateway: no middleware, no Request and Response objects.
 */

import type { Key } from '../../../shard-map/index.ts'
import { extended, LIMITS, unreachable } from '../../base/index.ts'
import type { GetAnswer, WriteAnswer } from '../../router/index.ts'
import { entityTag, names, parseConditions, refuseDates } from '../conditions.ts'
import { decodeDocument, documentTypeOf, Fields } from '../document.ts'
import type { Exchange } from '../exchange.ts'
import { conditionFailed, invalidArgument, keyNotFound, refusal } from '../failures.ts'
import { idempotencyKeyOf } from '../idempotency.ts'
import { jsonItem, jsonKey } from '../json-bytes.ts'
import { JSON_BYTES_PER_BYTE } from '../limits.ts'
import { base64UrlDecode, percentDecode } from '../percent.ts'
import { preferredType } from '../request-headers.ts'
import type { KvCondition } from '../router-types.ts'
import { valueBytes, valueTooLarge } from '../values.ts'

const RAW_TYPE = 'application/octet-stream'
const JSON_TYPE = 'application/json'
/** Room for names, quotes and blanks around the one value of a POST. */
const POST_OVERHEAD_BYTES = 4096

export async function putKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange)
  const condition = writeConditionOf(exchange)
  const idempotencyKey = idempotencyKeyOf(exchange)
  const ttlSeconds = exchange.query.ttl()
  // Storing a partial body would overwrite the whole value (RFC 9110 section 14.5).
  if (exchange.requestHeaders['content-range'] !== undefined)
    throw invalidArgument('partial writes are not supported', 'Send the whole value, without Content-Range.')
  const { valueBytesMax } = exchange.services.limits
  const value = exchange.takeBody(valueBytesMax) ?? (await exchange.readBody(valueBytesMax, 'VALUE_TOO_LARGE'))
  const answer = await write(exchange, key, value, condition, ttlSeconds, idempotencyKey)
  const revision = putRevision(exchange, answer)
  if (revision === undefined) return
  exchange.revision(revision)
  lifetimeHeader(exchange, ttlSeconds)
  exchange.sendEmpty(204)
}

export async function postKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange)
  const condition = writeConditionOf(exchange)
  const idempotencyKey = idempotencyKeyOf(exchange)
  const ttlSeconds = exchange.query.ttl()
  const { valueBytesMax } = exchange.services.limits
  const body = await exchange.readBody(valueBytesMax * JSON_BYTES_PER_BYTE + POST_OVERHEAD_BYTES, 'VALUE_TOO_LARGE')
  const type = documentTypeOf(exchange.requestHeaders['content-type'])
  const value = valueBytes(new Fields(decodeDocument(body, type), 'the body', ['value', 'encoding']))
  if (value.length > valueBytesMax) throw valueTooLarge(valueBytesMax)
  const answer = await write(exchange, key, value, condition, ttlSeconds, idempotencyKey)
  const revision = putRevision(exchange, answer)
  if (revision === undefined) return
  exchange.revision(revision)
  lifetimeHeader(exchange, ttlSeconds)
  exchange.sendJson(200, extended(jsonKey(key), { revision, expiresIn: ttlSeconds }))
}

export async function getKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange)
  const consistency = exchange.query.consistency()
  const answer = await exchange.services.router.get(key, {
    consistency,
    withLifetimes: true,
    timeoutMs: exchange.remainingMs,
    trace: exchange.span?.context,
    witness: exchange,
  })
  exchange.servedHeaders(answer.served)
  if (consistency === 'stale') exchange.header('Flotilla-Staleness-Ms', String(Math.ceil(answer.stalenessMs)))
  const found = answer.found
  if (found === undefined) {
    exchange.sendError(keyNotFound(answer.served))
    return
  }
  exchange.revision(found.revision)
  lifetimeHeader(exchange, found.expiresInSeconds)
  if (!answersCondition(exchange, answer, found.revision)) return
  const accept = exchange.requestHeaders.accept
  if (preferredType(accept, [RAW_TYPE, JSON_TYPE]) === JSON_TYPE) {
    exchange.sendJson(200, jsonItem({ key, ...found }, false))
  } else {
    exchange.header('X-Content-Type-Options', 'nosniff')
    exchange.sendBytes(200, RAW_TYPE, found.value)
  }
}

/** Returns true if the value should be sent. Otherwise it has responded with 304 or 412 (RFC 9110 section 13). */
function answersCondition(exchange: Exchange, { served }: GetAnswer, revision: number): boolean {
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
  const answer = await exchange.services.router.delete(key, condition, {
    idempotencyKey,
    timeoutMs: exchange.remainingMs,
    trace: exchange.span?.context,
    witness: exchange,
  })
  exchange.servedHeaders(answer.served)
  const { result } = answer
  if (result.kind === 'condition-failed') sendConditionFailed(exchange, answer, result.revision)
  else if (result.kind === 'delete') {
    exchange.header('Flotilla-Deleted', result.deleted ? '1' : '0')
    exchange.header('Flotilla-Revision', String(result.revision))
    exchange.sendEmpty(204)
  } else throw new Error(`unexpected result for a delete: ${result.kind}`)
}

function keyOf(exchange: Exchange): Key {
  const { target } = exchange
  if (target.kind !== 'key') throw new Error('a key route without a key')
  const key = decodeKey(target.encoding, target.encodedKey)
  if (key.length === 0) throw invalidArgument('the key is empty', 'A key must be 1 to 4096 bytes. GET /kv lists keys.')
  if (key.length > LIMITS.keyBytesMax) {
    throw refusal('KEY_TOO_LARGE', `the key has ${key.length} bytes; at most ${LIMITS.keyBytesMax} are allowed`)
  }
  exchange.grant?.requireKey(key)
  return key
}

function decodeKey(encoding: 'percent' | 'base64url', encoded: string): Key {
  switch (encoding) {
    case 'percent': {
      const key = percentDecode(encoded)
      if (key === undefined)
        throw invalidArgument('the key has a malformed percent escape', 'Write a literal % as %25.')
      return key
    }
    case 'base64url': {
      const key = base64UrlDecode(encoded)
      if (key === undefined)
        throw invalidArgument(
          'the key is not valid base64url',
          'Use the alphabet A-Z a-z 0-9 - _ of RFC 4648 section 5.',
        )
      return key
    }
    default:
      return unreachable(encoding)
  }
}

function writeConditionOf(exchange: Exchange): KvCondition {
  refuseDates(exchange)
  return parseConditions(exchange.requestHeaders['if-match'], exchange.requestHeaders['if-none-match'])
}

function lifetimeHeader(exchange: Exchange, seconds: number | undefined): void {
  if (seconds !== undefined) exchange.header('Flotilla-Expires-In', String(seconds))
}

function write(
  exchange: Exchange,
  key: Key,
  value: Uint8Array,
  condition: KvCondition,
  ttlSeconds: number | undefined,
  idempotencyKey: string | undefined,
): Promise<WriteAnswer> {
  const keepTtl = exchange.query.keepsTtl()
  exchange.mayHaveWritten = true
  // Avoids object spread, which is slow in V8 when fields are added.
  return exchange.services.router.put(key, value, condition, {
    ttlSeconds,
    keepTtl,
    idempotencyKey,
    timeoutMs: exchange.remainingMs,
    trace: exchange.span?.context,
    witness: exchange,
  })
}

/** Returns the new revision, or undefined after responding with a failed condition. */
function putRevision(exchange: Exchange, answer: WriteAnswer): number | undefined {
  exchange.servedHeaders(answer.served)
  const { result } = answer
  if (result.kind === 'put') return result.revision
  if (result.kind !== 'condition-failed') throw new Error(`unexpected result for a put: ${result.kind}`)
  sendConditionFailed(exchange, answer, result.revision)
  return undefined
}

function sendConditionFailed(exchange: Exchange, answer: WriteAnswer, revision: number | undefined): void {
  if (revision !== undefined) exchange.tag(entityTag(revision))
  exchange.sendError(conditionFailed(revision, answer.served))
}
