/**
 * Records an application's own calls on an embedded store, which bypass the gateway. A call is described as the HTTP
 * request that does the same, so that the rules for slow requests, keys and failures apply to both alike. The gateway
 * and the executor do not use the application's client, so nothing is recorded twice.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { Clock, TraceContext } from '../../base/index.ts'
import type { CallObserver, ObservedCall } from '../../client/index.ts'
import { CALLS_MAX, type SlowPort, slowRequestOf } from '../../gateway/index.ts'
import type { MetricsPage } from '../../observe/index.ts'
import { ERROR_TABLE, FlotillaError } from '../../protocol/index.ts'
import type { CallAccount } from '../../router/index.ts'

interface Equivalent {
  readonly method: string
  readonly route: string
  /** The status of a success. */
  readonly status: number
}

const KEY_ROUTE = '/kv/{key}'
const BATCH = post('/batch')
const RANGE = { method: 'GET', route: '/kv', status: 200 }
/** The operations of locks and queues are named after their routes. */
const EQUIVALENTS: Readonly<Record<string, Equivalent>> = {
  get: { method: 'GET', route: KEY_ROUTE, status: 200 },
  put: { method: 'PUT', route: KEY_ROUTE, status: 204 },
  del: { method: 'DELETE', route: KEY_ROUTE, status: 204 },
  getMany: BATCH,
  increment: BATCH,
  touch: BATCH,
  batch: BATCH,
  txn: post('/txn'),
  scan: RANGE,
  count: RANGE,
  deleteRange: { ...RANGE, method: 'DELETE' },
  execute: post('/machines/{name}/{key}'),
  snapshot: { ...post('/snapshots'), status: 201 },
  'snapshot.getMany': BATCH,
  'snapshot.scan': RANGE,
}

function post(route: string): Equivalent {
  return { method: 'POST', route, status: 200 }
}

export class EmbeddedCalls implements CallObserver {
  readonly #clock: Clock
  readonly #slow: SlowPort
  readonly #metrics: Pick<MetricsPage, 'observeCall'>
  readonly #equivalents = new Map(Object.entries(EQUIVALENTS))
  #slowCalls = 0

  constructor(clock: Clock, slow: SlowPort, metrics: Pick<MetricsPage, 'observeCall'>) {
    this.#clock = clock
    this.#slow = slow
    this.#metrics = metrics
  }

  begin(operation: string, key: Key | undefined): ObservedCall {
    let equivalent = this.#equivalents.get(operation)
    if (equivalent === undefined) {
      equivalent = post(`/${operation}`)
      this.#equivalents.set(operation, equivalent)
    }
    return new Call(this, operation, equivalent, key, this.#clock.nowMs())
  }

  record(call: Call, status: number): void {
    const { method, route } = call.equivalent
    const tookMs = this.#clock.nowMs() - call.startedMs
    this.#metrics.observeCall(route, method, status, tookMs / 1000)
    const slow = this.#slow
    if (tookMs < slow.afterMs) return
    const { operation, key, startedMs, trace, calls = [] } = call
    const requestId = `call-${++this.#slowCalls}`
    const ended = { requestId, method, route, startedMs, span: trace && { context: trace }, key, calls }
    slow.take({ ...slowRequestOf(ended, status, tookMs, slow.keepsKeys), operation })
  }
}

class Call implements ObservedCall {
  readonly #recorder: EmbeddedCalls
  readonly operation: string
  readonly equivalent: Equivalent
  readonly key: Key | undefined
  readonly startedMs: number
  trace: TraceContext | undefined
  calls: CallAccount[] | undefined

  constructor(recorder: EmbeddedCalls, operation: string, equivalent: Equivalent, key: Key | undefined, nowMs: number) {
    this.#recorder = recorder
    this.operation = operation
    this.equivalent = equivalent
    this.key = key
    this.startedMs = nowMs
  }

  sent(call: CallAccount): void {
    if (this.calls === undefined) this.calls = [call]
    else if (this.calls.length < CALLS_MAX) this.calls.push(call)
  }

  ended(isFound: boolean): void {
    this.#recorder.record(this, isFound ? this.equivalent.status : ERROR_TABLE.KEY_NOT_FOUND.httpStatus)
  }

  failed(error: unknown): void {
    this.#recorder.record(this, ERROR_TABLE[error instanceof FlotillaError ? error.code : 'INTERNAL'].httpStatus)
  }
}
