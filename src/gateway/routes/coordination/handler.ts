/** Runs a lock or queue request. For a caller that does not repeat its own polls, the gateway does that. */

import type { Key } from '../../../../shard-map/index.ts'
import { LIMITS, sleep } from '../../../base/index.ts'
import {
  type Arguments,
  abandonOf,
  cutError,
  hasValue,
  isQuery,
  isWaiting,
  longPoll,
  type OperationName,
  POLL_MS,
  routingKeyOf,
  type WaitingName,
} from '../../../protocol/coordination/index.ts'
import { draining, FlotillaError, invalidField, OPERATION_FIELDS } from '../../../protocol/index.ts'
import type { CallOptions } from '../../../router/index.ts'
import { bodyFields, type Fields } from '../../encoding/document.ts'
import { boundField, keyField, valueBytes } from '../../encoding/values.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { JSON_BYTES_PER_BYTE } from '../../limits.ts'
import { rejectConditions } from '../kv/conditions.ts'
import { idempotencyKeyOf } from '../kv/idempotency.ts'

const ARGUMENT_BYTES_MAX = 64 * 1024
const LONG_TEXTS: readonly OperationName[] = ['queues/give-back', 'queues/fail', 'queues/keep-defaults']
/** Waiting requests have no admission slot, and must leave room in the router for the others. */
const WAITS_MAX = (5 / 8) * LIMITS.inflightRequestsMax

export async function runOperation(exchange: Exchange, name: OperationName, known: readonly string[]): Promise<void> {
  const { router, limits } = exchange.services
  rejectConditions(exchange, 'a lock or queue operation')
  const idempotencyKey = isQuery(name) ? undefined : idempotencyKeyOf(exchange)
  if (idempotencyKey !== undefined && isWaiting(name))
    throw invalidArgument(`/${name} must not have an Idempotency-Key`, 'Use `request` and `sequence` to repeat it.')
  const hasText = hasValue(name) || LONG_TEXTS.includes(name)
  const bytesMax = ARGUMENT_BYTES_MAX + (hasText ? JSON_BYTES_PER_BYTE * limits.valueBytesMax : 0)
  const body = exchange.takeBody(bytesMax) ?? (await exchange.readBody(bytesMax, 'VALUE_TOO_LARGE'))
  const fields = bodyFields(exchange.requestHeaders, body, known)
  const target = targetOf(exchange, name, fields)
  exchange.routingKey = routingKeyOf(name, target)
  const values = argumentsOf(name, fields, limits.valueBytesMax)
  exchange.mayHaveWritten = !isQuery(name)
  const result = isWaiting(name)
    ? await waitWithinRate(exchange, name, target, values as Arguments[WaitingName])
    : await router.coordinate(
        name,
        target,
        values,
        exchange.callOptions({
          idempotencyKey,
          prefixes: name === 'queues/list' ? exchange.grant?.prefixes : undefined,
          trace: exchange.span?.context,
          witness: exchange,
          signal: exchange.interruption,
        }),
      )
  exchange.sendJsonText(200, JSON.stringify(result))
}

function targetOf({ grant }: Exchange, name: OperationName, fields: Fields): Key {
  if (name.startsWith('locks/')) {
    const key = keyField(fields)
    grant?.requireKey(key)
    return key
  }
  const isList = name === 'queues/list'
  const queue = isList ? (boundField(fields, 'prefix') ?? '') : boundField(fields, 'queue')
  if (queue === undefined) throw fields.wrongType('queue', 'a string')
  if (queue.length > LIMITS.queueNameBytesMax)
    throw rejection('KEY_TOO_LARGE', `the name of a queue must have at most ${LIMITS.queueNameBytesMax} bytes`)
  if (!isList) grant?.requireRange(`${queue}/`, `${queue}0`)
  return queue
}

/** The order of the fields is fixed, because their text is the fingerprint of an idempotent request. */
function argumentsOf(name: OperationName, fields: Fields, valueBytesMax: number): object {
  const values: Record<string, unknown> = {}
  for (const field in OPERATION_FIELDS[name]) values[field] = fields.all[field]
  if (hasValue(name)) {
    const value = valueBytes(fields, valueBytesMax)
    values.value = Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64')
  }
  const problem = invalidField(name, values)
  if (problem !== undefined) throw invalidArgument(problem)
  if (typeof values.error === 'string') values.error = cutError(values.error)
  if (values.request === undefined && (values.sequence ?? values.waited) !== undefined)
    throw invalidArgument('sequence and waited must be combined with request')
  return values
}

/** Each job counts as an operation, so that a token receives no more jobs than its rate lets it complete. */
async function waitWithinRate(
  exchange: Exchange,
  name: WaitingName,
  target: Key,
  values: Arguments['queues/take'],
): Promise<object> {
  const rate = exchange.grant?.limit
  if (rate === undefined || values.limit === undefined) return await wait(exchange, name, target, values)
  const limit = Math.min(values.limit, 1 + rate.remaining)
  const result: { readonly jobs?: readonly unknown[] } = await wait(exchange, name, target, { ...values, limit })
  rate.charge(Math.max(0, (result.jobs?.length ?? 0) - 1))
  return result
}

async function wait(
  exchange: Exchange,
  name: WaitingName,
  target: Key,
  values: Arguments[WaitingName],
): Promise<object> {
  const { router, waits, shares, isDraining } = exchange.services
  const { signal, remainingMs: timeoutMs } = exchange
  const tokenName = exchange.grant?.name
  if (values.wait) {
    if (isDraining()) throw new FlotillaError(draining())
    if (!shares.waits.admits(tokenName, WAITS_MAX))
      throw rejection('OVERLOADED', shares.waits.describe(WAITS_MAX, 'waiting requests'), 'Use another gateway.')
    waits.add(exchange)
    shares.waits.add(tokenName, 1)
    exchange.beginWait(values.request === undefined ? values.wait + POLL_MS : 0)
  }
  try {
    if (values.request === undefined) return await pollForCaller(exchange, name, target, values, timeoutMs)
    return await router.coordinate(name, target, values, pollOptions(exchange, timeoutMs))
  } catch (error) {
    // Any grant is being undone, so the caller can try another gateway.
    throw signal.aborted && isDraining() ? new FlotillaError(draining()) : error
  } finally {
    if (waits.delete(exchange)) shares.waits.add(tokenName, -1)
  }
}

function pollOptions(exchange: Exchange, timeoutMs: number): CallOptions {
  const { signal, span } = exchange
  return exchange.callOptions({ timeoutMs, signal, trace: span?.context, witness: exchange })
}

async function pollForCaller(
  exchange: Exchange,
  name: WaitingName,
  target: Key,
  values: Arguments[WaitingName],
  timeoutMs: number,
): Promise<object> {
  const { router, clock, random } = exchange.services
  const request = Array.from({ length: 3 }, () => random.below(2 ** 32).toString(36)).join('-')
  try {
    const { result, leaseStartMs } = await longPoll({
      waitMs: values.wait ?? 0,
      timeoutMs,
      nowMs: () => clock.nowMs(),
      pause: (delayMs) => sleep(clock, delayMs),
      send: (poll, limitMs) =>
        router.coordinate(name, target, { ...values, ...poll, request }, pollOptions(exchange, limitMs)),
    })
    if (exchange.isAbandoned) throw rejection('CLOSED', 'the client closed the connection')
    return { ...result, waited: Math.floor(leaseStartMs - exchange.startedMs) }
  } catch (error) {
    if (!(error instanceof FlotillaError && error.code === 'PRECONDITION_FAILED')) {
      // This also undoes the grant of a revoked token. If it fails too, the grant expires.
      router.coordinate(abandonOf(name), target, { request }, {}).catch(() => {})
    }
    throw error
  }
}
