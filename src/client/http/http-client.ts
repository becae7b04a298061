/** The client over the public HTTP API of one or more gateways. */

import type { Key } from '../../../shard-map/index.ts'
import { extended, LIMITS, latin1ToBytes, parseTraceParent, present, utf8Encode } from '../../base/index.ts'
import type { KvCondition, KvOperation } from '../../machine/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import type { MachineCommand } from '../../protocol/index.ts'
import type { TxnRequest, WatchRequest } from '../../router/index.ts'
import type { AdminRequest } from '../admin/index.ts'
import { invalid } from '../arguments.ts'
import type { Backend, CallContext, Operation, ScanRange, SnapshotReader } from '../backend.ts'
import { BaseClient, type BaseClientOptions } from '../base-client.ts'
import type { BatchResult, EntryOf, OwnedBytes, TxnResult, WatchEvent } from '../types.ts'
import { type Coalescable, Coalescer, type Success } from './coalescer.ts'
import {
  base64,
  fromJsonItem,
  fromJsonResult,
  type JsonItem,
  type JsonResult,
  toJsonOperation,
  toJsonTxn,
} from './documents.ts'
import { type Reply, responseError, sendIdempotent, sendOnce } from './requests.ts'
import {
  fetchWire,
  type HttpRequest,
  type HttpResponse,
  HttpTransport,
  type HttpWire,
  isUnavailable,
  type Verdict,
  webTimers,
} from './transport/index.ts'
import { watchOverHttp } from './watch.ts'

export interface HttpClientOptions extends BaseClientOptions {
  /** The bearer token for every request. */
  readonly token?: string | undefined
  /** Defaults to the global `fetch`. */
  readonly wire?: HttpWire | undefined
  readonly maxConnections?: number | undefined
}

const CONNECTIONS_DEFAULT = 64

type Request = Pick<HttpRequest, 'method' | 'path' | 'headers' | 'body' | 'isWrite' | 'classify'>

export class HttpClient extends BaseClient {
  /** `urls` are base URLs such as `http://127.0.0.1:8080`. */
  constructor(urls: string | readonly string[], options: HttpClientOptions = {}) {
    super(new HttpBackend(typeof urls === 'string' ? [urls] : urls, options), options)
  }
}

class HttpBackend implements Backend {
  readonly #transport: HttpTransport
  readonly #coalescer: Coalescer
  readonly #endpointCount: number

  constructor(
    endpoints: readonly string[],
    { token, wire = fetchWire(), maxConnections = CONNECTIONS_DEFAULT }: HttpClientOptions,
  ) {
    this.#transport = new HttpTransport({ endpoints, wire, token, maxConnections, timers: webTimers })
    this.#endpointCount = endpoints.length
    // The other half of the pool stays free, so that a burst of puts cannot delay a lock renewal.
    this.#coalescer = new Coalescer(Math.ceil(maxConnections / 2), {
      one: (operation, call) => this.#sendOne(operation, call),
      many: (operations, call) => this.batch(operations, false, call),
    })
  }

  async get(key: Key, call: CallContext): Promise<OwnedBytes | undefined> {
    return (await this.#coalescer.run({ kind: 'get', key }, call)).value
  }

  async getEntry(key: Key, call: CallContext): Promise<EntryOf | undefined> {
    try {
      const path = `${keyPath(key)}?consistency=${call.consistency}`
      const { response } = await this.#send({ method: 'GET', path, isWrite: false }, call)
      const entry = {
        key: new Uint8Array(latin1ToBytes(key)),
        value: response.body as OwnedBytes,
        revision: revisionOf(response, false),
      }
      const expiresIn = response.headers['flotilla-expires-in']
      return expiresIn === undefined ? entry : extended(entry, { expiresIn: Number(expiresIn) })
    } catch (error) {
      if (error instanceof FlotillaError && error.code === 'KEY_NOT_FOUND') return undefined
      throw error
    }
  }

  async getMany(keys: readonly Key[], call: CallContext, snapshot?: string): Promise<(OwnedBytes | undefined)[]> {
    // Batches have no stale mode.
    if (call.consistency === 'stale' && snapshot === undefined)
      return await Promise.all(keys.map((key) => this.get(key, call)))
    const results = await this.batch(
      keys.map((key) => ({ kind: 'get', key })),
      false,
      call,
      snapshot,
    )
    return results.map((result) => unwrap(result).value)
  }

  async put(operation: Operation<'put'>, call: CallContext): Promise<{ readonly revision: number }> {
    return { revision: present((await this.#coalescer.run(operation, call)).revision, 'the revision of a put') }
  }

  async increment(operation: Operation<'increment'>, call: CallContext): Promise<number> {
    return present((await this.#coalescer.run(operation, call)).number, 'the result of an increment')
  }

  async touch(operation: Operation<'touch'>, call: CallContext): Promise<boolean> {
    return (await this.batch([operation], false, call)).every((result) => unwrap(result).found)
  }

  async delete(operation: Operation<'delete'>, call: CallContext): Promise<boolean> {
    return (await this.#coalescer.run(operation, call)).deleted === 1
  }

  async count({ start, end }: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<number> {
    if (end !== undefined && start >= end) return 0
    const path = `/kv?${rangeQuery(start, end)}&count=true&consistency=${call.consistency}`
    try {
      return await this.#sumPages({ method: 'GET', path, isWrite: false }, 'count', call)
    } catch (error) {
      if (!mayBeOlderGateway(error)) throw error
      const range = { start, end, reverse: false, limit: Number.POSITIVE_INFINITY, keysOnly: true }
      let count = 0
      for await (const page of this.scan(range, call)) count += page.length
      return count
    }
  }

  async deleteRange({ start, end }: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<number> {
    if (end !== undefined && start >= end) return 0
    const request = { method: 'DELETE', path: `/kv?${rangeQuery(start, end)}`, isWrite: true }
    try {
      return await this.#sumPages(request, 'deleted', call)
    } catch (error) {
      if (!mayBeOlderGateway(error)) throw error
      return numberOf((await this.#send(request, call)).response, 'deleted', true)
    }
  }

  async batch(
    operations: readonly KvOperation[],
    atomic: boolean,
    call: CallContext,
    snapshot?: string,
  ): Promise<BatchResult[]> {
    const isWrite = operations.some(({ kind }) => kind !== 'get')
    const request = post('/batch', { ops: operations.map(toJsonOperation), atomic, snapshot }, isWrite)
    const { response, lost } = await this.#send({ ...request, classify: classifyBatch }, call)
    const results = listOf<JsonResult>(response, 'results', isWrite)
    if (results.length !== operations.length) throw responseError(response, isWrite)
    return results.map((result) =>
      result.ok || lost === undefined ? fromJsonResult(result) : { ok: false, error: lost },
    )
  }

  async txn(request: TxnRequest, revisions: boolean | undefined, call: CallContext): Promise<TxnResult> {
    const isWrite = [...request.whenTrue, ...request.whenFalse].some(({ kind }) => kind !== 'get')
    const headers = revisions === false ? { 'flotilla-revisions': 'false' } : {}
    const { response, lost } = await this.#send(post('/txn', toJsonTxn(request), isWrite, headers), call)
    const results = listOf<JsonResult>(response, 'results', isWrite)
    const succeeded = response.json?.succeeded === true
    // The lost attempt may be the reason why the conditions no longer hold.
    if (!succeeded && lost !== undefined) throw lost
    return { succeeded, results: results.map((result) => unwrap(fromJsonResult(result))) }
  }

  async execute({ machine, key, command, namespaceBytes }: MachineCommand, call: CallContext): Promise<unknown> {
    const query = namespaceBytes === 0 ? '' : `?namespace=${percent(key.slice(0, namespaceBytes))}`
    const path = `/machines/${machine}/${percent(key.slice(namespaceBytes))}${query}`
    const headers = { 'content-type': 'application/json' }
    const { response } = await this.#send(
      { method: 'POST', path, headers, body: utf8Encode(command), isWrite: true },
      call,
    )
    if (response.json?.result === undefined) throw responseError(response, true)
    return response.json.result
  }

  async admin({ method, path, body, isWrite, limits }: AdminRequest): Promise<unknown> {
    const request = body === undefined ? { method, path, isWrite } : post(path, body, isWrite)
    const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = limits
    const { response } = await sendOnce(this.#transport, { ...request, timeoutMs, signal })
    if (response.json === undefined) throw responseError(response, isWrite)
    return response.json
  }

  async *scan(
    { start, end, reverse, limit, keysOnly }: ScanRange,
    call: CallContext,
    snapshot?: string,
  ): AsyncGenerator<EntryOf[]> {
    // In a query, an empty end would mean an unbounded range.
    if (end === '') return
    let query = rangeQuery(start, end) + (reverse ? '&reverse=true' : '') + (keysOnly ? '&keys_only=true' : '')
    if (snapshot !== undefined) query += `&snapshot=${snapshot}`
    else if (call.consistency === 'stale') query += '&consistency=stale'
    const headers = { accept: 'application/json' }
    for (let left = limit, cursor = ''; left > 0; ) {
      if (this.#transport.closed.aborted) throw invalid('CLOSED', 'the client is closed')
      const path = `/kv?limit=${Math.min(left, LIMITS.scanPageItemsMax)}&${query}${cursor}`
      const { response } = await this.#send({ method: 'GET', path, headers, isWrite: false }, call)
      const items = listOf<JsonItem>(response, 'items', false)
      yield items.map(fromJsonItem)
      left -= items.length
      const next = response.json?.next
      if (typeof next !== 'string') return
      cursor = `&cursor=${encodeURIComponent(next)}`
    }
  }

  async snapshot({ start, end }: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<SnapshotReader> {
    const bounds = {
      start: base64(latin1ToBytes(start)),
      end: end && base64(latin1ToBytes(end)),
      keyEncoding: 'base64',
    }
    // A redundant snapshot expires by itself, so the request can be hedged like a read.
    const { response } = await this.#send(post('/snapshots', bounds, false), call)
    const id = response.json?.id
    if (typeof id !== 'string') throw responseError(response, false)
    return {
      id,
      getMany: (keys, own) => this.getMany(keys, own, id),
      scan: (range, own) => this.scan(range, own, id),
      close: async () => {
        // After the client is closed, the snapshot is left to expire.
        if (this.#transport.closed.aborted) return
        await this.#send({ method: 'DELETE', path: `/snapshots/${id}`, isWrite: true }, { ...call, limits: {} })
      },
    }
  }

  async *watch(begin: () => readonly [WatchRequest, CallContext]): AsyncGenerator<WatchEvent> {
    const [{ start, end, from, initial, previous }, { limits }] = begin()
    const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = limits
    const path = `/watch?${rangeQuery(start, end)}${initial ? '&initial=true' : ''}${previous ? '&previous=true' : ''}`
    yield* watchOverHttp(this.#transport, { path, from, timeoutMs, signal, startAttempts: this.#endpointCount })
  }

  async close(): Promise<void> {
    this.#transport.close()
  }

  /** Runs a range operation as a series of short requests, so that no timeout depends on the size of the range. */
  async #sumPages(request: Request, field: 'count' | 'deleted', call: CallContext): Promise<number> {
    let total = 0
    try {
      for (let cursor = ''; ; ) {
        const { response } = await this.#send({ ...request, path: `${request.path}&partial=true${cursor}` }, call)
        total += numberOf(response, field, request.isWrite)
        const next = response.json?.next
        if (typeof next !== 'string') return total
        cursor = `&cursor=${encodeURIComponent(next)}`
      }
    } catch (error) {
      if (!(error instanceof FlotillaError) || !request.isWrite || total === 0) throw error
      const message = `${error.message}; earlier requests deleted ${total} keys of the range`
      throw new FlotillaError({ ...error, message, outcome: 'unknown', retryable: false })
    }
  }

  async #sendOne(operation: Coalescable, call: CallContext): Promise<Success> {
    if (operation.kind === 'get') return { ok: true, ...(await this.getEntry(operation.key, call)) }
    if (operation.kind === 'increment' || (operation.kind === 'put' && operation.keepTtl === true))
      return unwrap(present((await this.batch([operation], false, call))[0], 'a result'))
    const path = keyPath(operation.key)
    const headers = conditionHeaders(operation.condition)
    if (operation.kind === 'delete') {
      const { response } = await this.#send({ method: 'DELETE', path, headers, isWrite: true }, call)
      return { ok: true, deleted: response.headers['flotilla-deleted'] === '1' ? 1 : 0 }
    }
    const ttl = operation.ttlSeconds === undefined ? '' : `?ttl=${operation.ttlSeconds}`
    const { response } = await this.#send(
      { method: 'PUT', path: path + ttl, headers, body: operation.value, isWrite: true },
      call,
    )
    return { ok: true, revision: revisionOf(response, true) }
  }

  #send(request: Request, { limits, traceparent, idempotencyKey }: CallContext): Promise<Reply> {
    const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = limits
    const headers = { ...request.headers }
    // A malformed traceparent is dropped, because it may not be a valid header value.
    if (traceparent !== undefined && parseTraceParent(traceparent) !== undefined) headers.traceparent = traceparent
    if (idempotencyKey !== undefined) headers['idempotency-key'] = idempotencyKey
    const send = idempotencyKey === undefined ? sendOnce : sendIdempotent
    return send(this.#transport, { ...request, headers, timeoutMs, signal })
  }
}

function post(path: string, document: object, isWrite: boolean, headers: Request['headers'] = {}): Request {
  const body = utf8Encode(JSON.stringify(document))
  return { method: 'POST', path, headers: { 'content-type': 'application/json', ...headers }, body, isWrite }
}

/** An isolated gateway responds to a batch with status 200 and an error for each operation. */
function classifyBatch({ json }: HttpResponse): Verdict {
  const results: { readonly error?: { status?: number; outcome?: string } }[] = Array.isArray(json?.results)
    ? json.results
    : []
  if (!results.some(({ error }) => isUnavailable(error?.status))) return 'served'
  return results.every(({ error }) => error?.outcome === 'none') ? 'rejected' : 'failed'
}

function unwrap(result: BatchResult): Success {
  if (!result.ok) throw result.error
  return result
}

/** Gateways up to 0.2.0 reject the query parameters `count` and `partial`. */
function mayBeOlderGateway(error: unknown): boolean {
  return error instanceof FlotillaError && error.code === 'INVALID_ARGUMENT' && error.outcome === 'none'
}

function numberOf(response: HttpResponse, field: string, isWrite: boolean): number {
  const value = response.json?.[field]
  if (typeof value !== 'number') throw responseError(response, isWrite)
  return value
}

function listOf<Item>(response: HttpResponse, field: string, isWrite: boolean): Item[] {
  const list = response.json?.[field]
  if (!Array.isArray(list)) throw responseError(response, isWrite)
  return list
}

/** Uses base64url, because HTTP libraries normalise path segments such as `..`. */
function keyPath(key: Key): string {
  return `/kv64/${btoa(key).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`
}

function rangeQuery(start: Key, end: Key | undefined): string {
  return `start=${percent(start)}${end === undefined ? '' : `&end=${percent(end)}`}`
}

function percent(key: Key): string {
  return Array.from(key, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`).join('')
}

function conditionHeaders(condition: KvCondition): Record<string, string> {
  if (condition.kind === 'absent') return { 'if-none-match': '*' }
  return condition.kind === 'revision' ? { 'if-match': `"${condition.revision}"` } : {}
}

/** Prefers `Flotilla-Revision`, because compressing proxies rewrite ETags. */
function revisionOf(response: HttpResponse, isWrite: boolean): number {
  const { headers } = response
  const revision = headers['flotilla-revision'] ?? /^"(.*)"$/.exec(headers.etag ?? '')?.[1] ?? ''
  if (!/^\d+$/.test(revision)) throw responseError(response, isWrite)
  return Number(revision)
}
