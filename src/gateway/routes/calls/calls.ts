/**
 * `POST /calls`. Each call becomes an exchange of its own, so it has the handler, access checks, admission, memory
 * accounting and metrics of the route that it names.
 */
import { isBytes, LIMITS } from '../../../base/index.ts'
import { CALLS_PATH, CALLS_TYPE, RESULTS_TYPE, type WireCall } from '../../../protocol/calls/index.ts'
import { decodeDocument, Fields } from '../../encoding/document.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import { isDataRoute } from '../../fast-path/hot-routes.ts'
import { bodyCost } from '../../http/body.ts'
import { Exchange } from '../../http/exchange.ts'
import type { ExchangeSet } from '../../http/exchange-set.ts'
import { BATCH_BODY_BYTES_MAX } from '../../limits.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { rejectConditions } from '../kv/conditions.ts'
import { timeout } from '../kv/parameters.ts'
import { CallAdapter } from './call-adapter.ts'
import { uniqueStoreName } from './leader-hint.ts'
import { ResultStream } from './result-stream.ts'

const HOLD_MS_MIN = 100
const CALL_FIELDS = 6
const CALL_HEADERS: readonly string[] = [
  'accept',
  'content-type',
  'flotilla-attempt-id',
  'flotilla-revisions',
  'idempotency-key',
  'if-match',
  'if-none-match',
  'request-id',
  'traceparent',
]
const PATH = /^[!-~]+$/

/** `dispatch` runs the middleware and the handler of one call. */
export function callsRoute(
  set: ExchangeSet,
  dispatch: (call: Exchange) => void,
  isReady: () => boolean,
): RouteDefinition {
  return {
    method: 'POST',
    path: CALLS_PATH,
    handler: (exchange) => runCalls(exchange, set, dispatch, isReady),
    access: 'token',
    tag: 'data',
    role: 'read',
    checksKeys: true,
    operationId: 'runCalls',
    summary: 'Run independent data requests, and stream their results as they complete',
    parameters: [timeout],
    body: {
      description: `At most ${LIMITS.batchOpsMax} requests to /kv, /kv64, /batch, /txn, /machines, /locks and /queues`,
      content: [{ type: CALLS_TYPE }],
    },
    responses: [
      { status: 200, description: 'Binary results, in order of completion', content: [{ type: RESULTS_TYPE }] },
      { status: 204, description: 'A probe, with an empty or all-zero body. If ready, Flotilla-Store names the store' },
      { status: 413, description: 'Too many calls, or too many bytes' },
    ],
  }
}

async function runCalls(
  exchange: Exchange,
  set: ExchangeSet,
  dispatch: (call: Exchange) => void,
  isReady: () => boolean,
): Promise<void> {
  rejectConditions(exchange, 'a list of calls')
  if (exchange.requestHeaders['idempotency-key'] !== undefined)
    throw invalidArgument('Idempotency-Key must be set on each call, not on the list')
  const body =
    exchange.takeBody(BATCH_BODY_BYTES_MAX) ?? (await exchange.readBody(BATCH_BODY_BYTES_MAX, 'BATCH_TOO_LARGE'))
  if (body.every((byte) => byte === 0)) {
    const { storeId, incarnation } = exchange.services
    if (isReady()) exchange.header('Flotilla-Store', uniqueStoreName(storeId, incarnation))
    return exchange.sendEmpty(204)
  }
  const { calls, holdMs } = parseCalls(decodeDocument(body, 'msgpack'))
  if (exchange.phase === 'done') return
  exchange.delegate()
  const results = new ResultStream(exchange, body.length, holdMs)
  for (const call of calls) {
    const adapter = new CallAdapter(results, results.calls.length, call)
    const child = new Exchange(exchange.services, set, adapter)
    child.deadlineMs = exchange.startedMs + call[2]
    child.pausedMs = exchange.pausedMs
    // The calls take over the reservation. If the list kept it, calls that wait for memory could wait for their list.
    set.memory.charge(child.memory, bodyCost(adapter.body.length, child.target.kind === 'path'))
    results.add(child)
  }
  set.memory.shrinkTo(exchange.memory, 0)
  for (const child of results.calls) if (child !== undefined) dispatch(child)
}

export function parseCalls(document: unknown): { calls: readonly WireCall[]; holdMs: number | undefined } {
  const fields = new Fields(document, 'the body', ['calls', 'holdMs'])
  const { calls, holdMs } = fields.all
  if (!Array.isArray(calls) || calls.length === 0) throw fields.refuse('calls', 'a list of at least one call')
  if (calls.length > LIMITS.batchOpsMax)
    throw rejection('BATCH_TOO_LARGE', `a request must have at most ${LIMITS.batchOpsMax} calls`)
  if (holdMs !== undefined && !isDuration(holdMs, HOLD_MS_MIN))
    throw fields.refuse('holdMs', `a whole number from ${HOLD_MS_MIN} to ${LIMITS.requestTimeoutMsMax}`)
  for (let i = 0; i < calls.length; i++) {
    const requirement = unmetRequirement(calls[i])
    if (requirement !== undefined) throw invalidArgument(`calls[${i}] must ${requirement}`)
  }
  return { calls, holdMs }
}

function unmetRequirement(call: unknown): string | undefined {
  if (!Array.isArray(call) || call.length !== CALL_FIELDS) return 'be [method, path, timeout, headers, body, flags]'
  const [method, path, timeoutMs, headers, body, flags] = call
  // A range has two bounds and a cursor, each with up to three characters per byte.
  const isPath = typeof path === 'string' && path.length <= 2 * LIMITS.httpHeadBytesMax && PATH.test(path)
  if (!isPath || !isDataRoute(method, path))
    return 'have the method and the percent-encoded path of a key, range, batch, transaction, machine, lock or queue route'
  if (!isDuration(timeoutMs, 1)) return `have a timeout from 1 to ${LIMITS.requestTimeoutMsMax} milliseconds`
  if (headers !== null && !areCallHeaders(headers)) return `have only these text headers: ${CALL_HEADERS.join(', ')}`
  if (body !== null && !isBytes(body)) return 'have a binary body or nil'
  return Number.isInteger(flags) ? undefined : 'have a whole number as its flags'
}

function areCallHeaders(headers: Record<string, unknown>): boolean {
  if (Object.getPrototypeOf(headers ?? 0) !== Object.prototype) return false
  for (const name in headers) {
    const value = headers[name]
    if (!CALL_HEADERS.includes(name) || typeof value !== 'string' || value.length > LIMITS.httpHeadBytesMax)
      return false
  }
  return true
}

function isDuration(value: unknown, min: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= LIMITS.requestTimeoutMsMax
}
