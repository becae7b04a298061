/**
 * The client over the public HTTP API of one or more gateways. Any gateway may be down, hung or isolated, and a proxy or
 * the runtime may repeat a request or replace its response. The client must still report each write's outcome truthfully.
 *
 * The life of a call:
 *
 * 1. `BaseClient` validates it, and `HttpBackend` turns it into the request of one route.
 * 2. `requests.ts` sends that once or, with an idempotency key, until its outcome is known or its time is up.
 * 3. `calls/` combines the data requests of a tick into one `POST /calls`, and sends it to the leader's gateway if that
 *    is known. If a proxy rejects this route, each request uses its own for 30 s. Snapshots, watches and administrative
 *    requests always do.
 * 4. `transport/` chooses a gateway. It hedges a read, and sends a write to one gateway that is known to respond.
 * 5. The response counts only if a gateway sent it for this request (`transport/attribution.ts`). It becomes the
 *    result, or a `FlotillaError`.
 *
 * The client opens connections on demand. Outside browsers, it binds to the first cluster that names itself, and gets a
 * new backend if another cluster replaces that one (`transport/cluster-binding.ts`). `close` ends the watches, and lets
 * the calls that were already made finish.
 *
 * Invariants:
 *
 * - A write is resent only if it certainly had no effect, or has an idempotency key.
 * - A write fails with the outcome `none` only if it was never sent, or a gateway said so and no other attempt may still
 *   be applied. No status from a proxy proves that.
 * - A call's timeout covers its queueing and retries, plus a second for the gateway's verdict. A scan, count or range
 *   delete has that timeout for each page.
 * - Lease renewals have a queue of their own, so that stalled calls do not hold them up.
 * - Every request names the client's release. A call whose route the gateway lacks fails with the reason
 *   `upgrade-required`, and has no fallback. A gateway rejects a whole list for one unknown route, so a new route must
 *   stay out of `POST /calls` for one release.
 *
 * One request per call would be simpler, but a browser allows only six connections, which stalled calls would occupy.
 */

import type { Key } from '../../../shard-map/index.ts'
import {
  EMPTY_BYTES,
  type KeyRange,
  LIMITS,
  latin1ToBytes,
  parseTraceParent,
  present,
  utf8Encode,
} from '../../base/index.ts'
import type { KvCondition, KvOperation } from '../../machine/index.ts'
import { type AttachedRange, turnParameter, type WireLookup } from '../../protocol/calls/index.ts'
import { hasValue, isQuery, routingKeyOf, targetFieldOf } from '../../protocol/coordination/index.ts'
import { type ErrorValue, FlotillaError } from '../../protocol/error-api/index.ts'
import type { MachineCommand } from '../../protocol/index.ts'
import type { LookupRequest, LookupResponse, TxnRequest, WatchRequest } from '../../router/index.ts'
import type { AdminRequest } from '../admin/index.ts'
import { clientClosed } from '../arguments.ts'
import type {
  Backend,
  CallContext,
  CommitOptions,
  DeletedRange,
  Operation,
  ScanRange,
  SnapshotReader,
} from '../backend.ts'
import { BaseClient, type BaseClientOptions } from '../base-client.ts'
import { withStaleness } from '../entries.ts'
import type { BatchResult, EntryOf, OwnedBytes, TxnResult, WatchEvent } from '../types.ts'
import { randomName } from '../web-world.ts'
import { type CallRequest, CallSender } from './calls/index.ts'
import {
  fromJsonItem,
  fromJsonResult,
  fromWireLookup,
  type JsonItem,
  type JsonResult,
  toJsonOperation,
  toJsonTxn,
} from './documents.ts'
import { keyPath, percent, rangeQuery } from './paths.ts'
import {
  afterPossibleRepeat,
  type Channel,
  isSuccess,
  problemValue,
  type Reply,
  responseError,
  sendIdempotent,
  sendOnce,
  toFailure,
} from './requests.ts'
import {
  type BoundCluster,
  fetchWire,
  type HttpResponse,
  HttpTransport,
  type HttpWire,
  isUnavailable,
  sendWithBackoff,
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
  readonly headers?: Readonly<Record<string, string>> | undefined
}

type Request = Pick<
  CallRequest,
  'isRenewal' | 'isPoll' | 'method' | 'path' | 'headers' | 'body' | 'isWrite' | 'classify' | 'acceptsBytes'
>

type BatchFields = Readonly<{ atomic?: boolean; lifetimes?: boolean; snapshot?: string | undefined }>

type Success = Extract<BatchResult, { readonly ok: true }>

export type BulkResult = Success | { readonly ok: false; readonly error: ErrorValue }

export interface PageRequest extends ScanRange {
  readonly snapshot?: string | undefined
  /** The `next` of the previous page. */
  readonly cursor: string | null
}

export interface JsonPage<Field = string> {
  readonly items: JsonItem<Field>[]
  /** Null at the end of the range. */
  readonly next: string | null
  readonly stalenessMs: string | undefined
}

export class HttpClient extends BaseClient {
  /** `urls` are base URLs such as `http://127.0.0.1:8080`. */
  constructor(urls: string | readonly string[], options: HttpClientOptions = {}) {
    super((replace) => openBackend(typeof urls === 'string' ? [urls] : urls, options, replace), options)
  }
}

function openBackend(
  endpoints: readonly string[],
  options: HttpClientOptions,
  replace: (successor: Backend) => void,
  bound?: BoundCluster,
): Backend {
  const { token, headers, wire = fetchWire(), maxConnections } = options
  const follow = (next: BoundCluster): void => replace(openBackend(endpoints, { ...options, wire }, replace, next))
  // An existing CORS configuration may not allow the header.
  const binding = wire.isBrowser ? undefined : { bound, onReplaced: follow }
  const transport = new HttpTransport({ endpoints, wire, token, headers, maxConnections, binding, timers: webTimers })
  const sender = new CallSender(transport, webTimers)
  const sendDirect = (request: CallRequest) => transport.send({ ...request, abandonIf: ['not-ready'] })
  return new HttpBackend(
    { transport, send: (request) => sender.send(request), cachedShard: (key) => sender.cachedShard(key) },
    { transport, send: (request) => sendWithBackoff(webTimers, transport.closed, request, sendDirect) },
    options.identifiesAttempts,
  )
}

/** The methods beyond `Backend` serve the CLI's transfers, which resume scans and snapshots and copy TTLs. */
export class HttpBackend implements Backend {
  readonly followsOnRejection = true
  readonly #transport: HttpTransport
  readonly #batched: Channel
  /** For the routes that `POST /calls` does not serve. */
  readonly #direct: Channel
  readonly #identifiesAttempts: boolean

  constructor(batched: Channel, direct: Channel, identifiesAttempts = false) {
    this.#transport = direct.transport
    this.#batched = batched
    this.#direct = direct
    this.#identifiesAttempts = identifiesAttempts
  }

  async get(key: Key, call: CallContext): Promise<OwnedBytes | undefined> {
    return (await this.#read(key, call))?.body as OwnedBytes | undefined
  }

  async getEntry(key: Key, call: CallContext): Promise<EntryOf | undefined> {
    const response = await this.#read(key, call)
    if (response === undefined) return undefined
    const { 'flotilla-expires-in': expiresIn, 'flotilla-staleness-ms': stalenessMs } = response.headers
    return {
      key: new Uint8Array(latin1ToBytes(key)),
      value: response.body as OwnedBytes,
      revision: revisionOf(response, false),
      ...(expiresIn === undefined ? {} : { expiresIn: Number(expiresIn) }),
      ...(stalenessMs === undefined ? {} : { stalenessMs: Number(stalenessMs) }),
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

  async getEntries(keys: readonly Key[], call: CallContext): Promise<(Omit<EntryOf, 'key'> | undefined)[]> {
    const gets = keys.map((key) => ({ kind: 'get', key }) as const)
    const { results, attachment } = await this.#sendBatch(gets, { lifetimes: true }, false, call)
    return results.map((json) => {
      const { value, revision = 0 } = unwrap(fromJsonResult(json, attachment))
      return value && { value, revision, ...(typeof json.expiresIn === 'number' && { expiresIn: json.expiresIn }) }
    })
  }

  async put(operation: Operation<'put'>, call: CallContext): Promise<{ readonly revision: number }> {
    if (operation.keepTtl === true)
      return { revision: present((await this.#single(operation, call)).revision, 'the revision of a put') }
    const { key, value, condition, ttlSeconds } = operation
    const path = ttlSeconds === undefined ? keyPath(key) : `${keyPath(key)}?ttl=${ttlSeconds}`
    const request = { method: 'PUT', path, headers: conditionHeaders(condition), body: value, isWrite: true }
    return { revision: revisionOf((await this.#send(request, call, key)).response, true) }
  }

  async increment(operation: Operation<'increment'>, call: CallContext): Promise<number> {
    return present((await this.#single(operation, call)).number, 'the result of an increment')
  }

  async touch(operation: Operation<'touch'>, call: CallContext): Promise<boolean> {
    return (await this.#single(operation, call)).found === true
  }

  async delete({ key, condition }: Operation<'delete'>, call: CallContext): Promise<boolean> {
    const request = { method: 'DELETE', path: keyPath(key), headers: conditionHeaders(condition), isWrite: true }
    const { response } = await this.#send(request, call, key)
    const deleted = response.headers['flotilla-deleted']
    if (deleted === undefined) throw responseError(response, true)
    return deleted === '1'
  }

  async count({ start, end }: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<number> {
    if (end !== undefined && start >= end) return 0
    const path = `/kv?${rangeQuery(start, end)}&count=true&consistency=${call.consistency}`
    return await this.#sumPages({ method: 'GET', path, isWrite: false }, 'count', call)
  }

  async deleteRange({ start, end, limit }: DeletedRange, call: CallContext): Promise<number> {
    if (end !== undefined && start >= end) return 0
    // The audit log groups the requests of a delete by their id.
    const headers = { 'request-id': randomName() }
    const path = `/kv?${rangeQuery(start, end)}${limit === undefined ? '' : `&limit=${limit}`}`
    return await this.#sumPages({ method: 'DELETE', path, headers, isWrite: true }, 'deleted', call)
  }

  async batch(
    operations: readonly KvOperation[],
    atomic: boolean,
    call: CallContext,
    snapshot?: string,
  ): Promise<BatchResult[]> {
    const isWrite = operations.some(({ kind }) => kind !== 'get')
    const { results, attachment, lost } = await this.#sendBatch(operations, { atomic, snapshot }, isWrite, call)
    const mayBeRepeat = isWrite && this.#transport.wire.repeatsRequests
    return results.map((json) => {
      const result = fromJsonResult(json, attachment)
      if (result.ok) return result
      const error = mayBeRepeat ? afterPossibleRepeat(result.error, Object(json.error).status) : result.error
      return { ok: false, error: lost ?? error }
    })
  }

  /**
   * A non-atomic batch for a channel that never repeats a write. Failures are plain values, because a transfer can fail the
   * condition of every key, and an `Error` costs more than the operation.
   */
  async bulk(operations: readonly KvOperation[], call: CallContext): Promise<BulkResult[]> {
    const isWrite = operations.some(({ kind }) => kind !== 'get')
    const { results, attachment } = await this.#sendBatch(operations, {}, isWrite, call)
    return results.map((json) =>
      json.ok ? fromJsonResult(json, attachment) : { ok: false, error: problemValue(json.error) },
    )
  }

  async txn(request: TxnRequest, { revisions, turn }: CommitOptions, call: CallContext): Promise<TxnResult> {
    const isWrite = [...request.whenTrue, ...request.whenFalse].some(({ kind }) => kind !== 'get')
    const headers = this.#attemptHeaders(isWrite, call)
    if (revisions === false) headers['flotilla-revisions'] = 'false'
    if (turn !== undefined) headers['content-type'] = `application/json; ${turnParameter(turn)}`
    const routingKey = request.whenTrue[0]?.key
    const txn = { ...post('/txn', toJsonTxn(request), isWrite, headers), acceptsBytes: true }
    const { response, lost } = await this.#send(txn, call, routingKey)
    const results = listOf<JsonResult>(response, 'results', isWrite)
    const succeeded = response.json?.succeeded === true
    // The lost attempt may be the reason why the conditions no longer hold.
    if (!succeeded && lost !== undefined) throw lost
    const { attachment } = response
    return { succeeded, results: results.map((result) => unwrap(fromJsonResult(result, attachment))) }
  }

  async execute({ machine, key, command, namespaceBytes }: MachineCommand, call: CallContext): Promise<unknown> {
    const query = namespaceBytes === 0 ? '' : `?namespace=${percent(key.slice(0, namespaceBytes))}`
    const path = `/machines/${machine}/${percent(key.slice(namespaceBytes))}${query}`
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'POST', path, headers, body: utf8Encode(command), isWrite: true }
    const { response } = await this.#send(request, call, key)
    if (response.json?.result === undefined) throw responseError(response, true)
    return response.json.result
  }

  async coordinate(...[name, target, fields, call]: Parameters<Backend['coordinate']>): Promise<object> {
    const isWrite = !isQuery(name)
    const address = { [targetFieldOf(name)]: btoa(target) }
    const encoding = hasValue(name) ? 'base64' : undefined
    const request = {
      ...post(`/${name}`, { keyEncoding: 'base64', encoding, ...address, ...fields }, isWrite),
      isPoll: 'wait' in fields && fields.wait !== 0,
      isRenewal: name === 'locks/release',
    }
    const { response } = await this.#send(request, call, routingKeyOf(name, target))
    if (response.json === undefined) throw responseError(response, isWrite)
    return response.json
  }

  cachedShard(key: Key): KeyRange | undefined {
    return this.#batched.cachedShard?.(key)
  }

  async admin({ method, path, body, isWrite, limits }: AdminRequest): Promise<unknown> {
    const request = body === undefined ? { method, path, isWrite } : post(path, body, isWrite)
    const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = limits
    const { response } = await sendOnce(this.#direct, { ...request, timeoutMs, signal })
    if (response.json === undefined) throw responseError(response, isWrite)
    return response.json
  }

  async *scan(range: ScanRange, call: CallContext, snapshot?: string): AsyncGenerator<EntryOf[]> {
    for (let limit = range.limit, cursor: string | null = null; limit > 0;) {
      if (this.#transport.closed.aborted) throw clientClosed()
      const page: PageRequest = { ...range, limit, snapshot, cursor }
      const { items, next, stalenessMs, attachment } = await this.#page<string | AttachedRange>(page, call, true)
      yield items.map((item) => withStaleness(fromJsonItem(item, attachment), stalenessMs))
      if (next === null) return
      limit -= items.length
      cursor = next
    }
  }

  async scanAtOnce(range: ScanRange, call: CallContext): Promise<EntryOf[] | undefined> {
    const page = { ...range, cursor: null }
    const { items, next, isAtomic, attachment } = await this.#page<string | AttachedRange>(page, call, true)
    const isWhole = next === null || items.length === range.limit
    return isAtomic && isWhole ? items.map((item) => fromJsonItem(item, attachment)) : undefined
  }

  async scanPage(page: PageRequest, call: CallContext): Promise<JsonPage> {
    const { items, next, stalenessMs } = await this.#page<string>(page, call, false)
    return { items, next, stalenessMs }
  }

  async #page<Field>(
    page: PageRequest,
    call: CallContext,
    acceptsBytes: boolean,
  ): Promise<JsonPage<Field> & { readonly attachment: Uint8Array; readonly isAtomic?: boolean }> {
    const { start, end, reverse, limit, keysOnly, snapshot, cursor } = page
    // In a query, an empty end would mean an unbounded range.
    if (end === '') return { items: [], next: null, stalenessMs: undefined, attachment: EMPTY_BYTES }
    let path = `/kv?limit=${Math.min(limit, LIMITS.scanPageItemsMax)}&${rangeQuery(start, end)}`
    if (reverse) path += '&reverse=true'
    if (keysOnly) path += '&keys_only=true'
    if (snapshot !== undefined) path += `&snapshot=${snapshot}`
    else if (call.consistency === 'stale') path += '&consistency=stale'
    if (cursor !== null) path += `&cursor=${encodeURIComponent(cursor)}`
    const headers = { accept: 'application/json' }
    const routingKey = snapshot === undefined ? start : undefined
    const { response } = await this.#send(
      { method: 'GET', path, headers, isWrite: false, acceptsBytes },
      call,
      routingKey,
    )
    const next = response.json?.next
    return {
      items: listOf<JsonItem<Field>>(response, 'items', false),
      next: typeof next === 'string' ? next : null,
      stalenessMs: response.headers['flotilla-staleness-ms'],
      attachment: response.attachment,
      isAtomic: response.json?.atomic === true,
    }
  }

  async lookUp(request: LookupRequest, call: CallContext, snapshot?: string): Promise<LookupResponse> {
    const { start, end, reverse, itemsMax, targets, guard } = request
    let path = `/kv?limit=${itemsMax}&${rangeQuery(start, end)}&targets=${percent(targets)}&guard=${percent(guard)}`
    if (reverse) path += '&reverse=true'
    if (snapshot !== undefined) path += `&snapshot=${snapshot}`
    else if (call.consistency === 'stale') path += '&consistency=stale'
    const routingKey = snapshot === undefined ? start : undefined
    const { response } = await this.#send({ method: 'GET', path, isWrite: false }, call, routingKey)
    const page = Array.isArray(response.json?.entries)
      ? fromWireLookup(response.json as unknown as WireLookup, response.attachment)
      : undefined
    if (page === undefined) throw responseError(response, false)
    return page
  }

  async snapshot(range: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<SnapshotReader> {
    const { id } = await this.openSnapshot(range, call)
    return {
      id,
      getMany: (keys, own) => this.getMany(keys, own, id),
      scan: (part, own) => this.scan(part, own, id),
      lookUp: (request, own) => this.lookUp(request, own, id),
      close: () => this.closeSnapshot(id, { ...call, limits: {} }),
    }
  }

  /** Returns the gateway's snapshot document. `backup` may use the capacity that is reserved for backups. */
  async openSnapshot(
    { start, end }: Pick<ScanRange, 'start' | 'end'>,
    call: CallContext,
    backup?: true,
  ): Promise<{ readonly id: string }> {
    const fields = { start: btoa(start), end: end && btoa(end), keyEncoding: 'base64', backup }
    // The request is hedged like a read. Under load, its attempts share a barrier and all succeed. A redundant snapshot
    // expires by itself, but those of many callers would reach the limit of the stores first.
    const undo = ({ json }: HttpResponse): void => {
      this.closeSnapshot(String(json?.id), { ...call, limits: {} }).catch(() => {})
    }
    const { response } = await sendOnce(this.#direct, { ...withContext(post('/snapshots', fields, false), call), undo })
    const id = response.json?.id
    if (typeof id !== 'string') throw responseError(response, false)
    return { ...response.json, id }
  }

  async closeSnapshot(id: string, call: CallContext): Promise<void> {
    // After the client is closed, the snapshot is left to expire.
    if (this.#transport.closed.aborted) return
    await sendOnce(this.#direct, withContext({ method: 'DELETE', path: `/snapshots/${id}`, isWrite: true }, call))
  }

  async *watch(begin: () => readonly [WatchRequest, CallContext]): AsyncGenerator<WatchEvent> {
    const [{ start, end, from, initial, previous }, { limits }] = begin()
    const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = limits
    const path = `/watch?${rangeQuery(start, end)}${initial ? '&initial=true' : ''}${previous ? '&previous=true' : ''}`
    yield* watchOverHttp(this.#transport, { path, from, timeoutMs, signal })
  }

  async close(): Promise<void> {
    this.#transport.close('finish')
  }

  async #sendBatch(operations: readonly KvOperation[], fields: BatchFields, isWrite: boolean, call: CallContext) {
    const document = { ops: operations.map(toJsonOperation), ...fields }
    const request = post('/batch', document, isWrite, this.#attemptHeaders(isWrite, call))
    const [first] = operations
    const isRenewal = operations.length === 1 && first?.kind === 'touch' && first.condition.kind === 'revision'
    // If a leader hangs, another gateway finds its successor sooner than the client, which matters most to a renewal.
    const key = isRenewal || fields.snapshot !== undefined ? undefined : first?.key
    const { response, lost } = await this.#send(
      { ...request, classify: classifyBatch, isRenewal, acceptsBytes: true },
      call,
      key,
    )
    const results = listOf<JsonResult>(response, 'results', isWrite)
    if (results.length !== operations.length) throw responseError(response, isWrite)
    return { results, attachment: response.attachment, lost }
  }

  /** Runs a range operation as a series of short requests, so that no timeout depends on the size of the range. */
  async #sumPages(request: Request, field: 'count' | 'deleted', call: CallContext): Promise<number> {
    let total = 0
    try {
      for (let cursor = ''; ;) {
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

  #attemptHeaders(isWrite: boolean, { idempotencyKey }: CallContext): Record<string, string> {
    const isUnprotected = isWrite && idempotencyKey === undefined
    return isUnprotected && this.#identifiesAttempts ? { 'flotilla-attempt-id': randomName() } : {}
  }

  async #single(operation: KvOperation, call: CallContext): Promise<Success> {
    return unwrap(present((await this.batch([operation], false, call))[0], 'a result'))
  }

  /** A missing key is common, so it must not cost an exception. */
  async #read(key: Key, call: CallContext): Promise<HttpResponse | undefined> {
    const path = call.consistency === 'stale' ? `${keyPath(key)}?consistency=stale` : keyPath(key)
    const request = withContext({ method: 'GET', path, isWrite: false }, call, key)
    const result = await this.#batched.send(request).catch(toFailure)
    if (result instanceof FlotillaError) throw result
    if (result.problem?.code === 'KEY_NOT_FOUND') return undefined
    if (isSuccess(result) && (result.headers['flotilla-revision'] ?? result.headers.etag) !== undefined) return result
    throw responseError(result, false)
  }

  #send(request: Request, call: CallContext, routingKey?: Key): Promise<Reply> {
    const send = call.idempotencyKey === undefined ? sendOnce : sendIdempotent
    return send(this.#batched, withContext(request, call, routingKey))
  }
}

function withContext(request: Request, call: CallContext, key?: Key): CallRequest {
  const { limits, traceparent, idempotencyKey, consistency } = call
  const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = limits
  const { method, path, body, isWrite, classify, isRenewal, isPoll, acceptsBytes } = request
  let { headers } = request
  // A malformed traceparent is dropped, because it may not be a valid header value.
  if (traceparent !== undefined && parseTraceParent(traceparent) !== undefined) headers = { traceparent, ...headers }
  if (idempotencyKey !== undefined) headers = { 'idempotency-key': idempotencyKey, ...headers }
  // Any replica serves a stale read.
  const routingKey = isWrite || consistency !== 'stale' ? key : undefined
  return {
    method,
    path,
    headers,
    body,
    isWrite,
    classify,
    isRenewal,
    isPoll,
    acceptsBytes,
    routingKey,
    timeoutMs,
    signal,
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

function conditionHeaders(condition: KvCondition): Record<string, string> | undefined {
  if (condition.kind === 'absent') return { 'if-none-match': '*' }
  return condition.kind === 'revision' ? { 'if-match': `"${condition.revision}"` } : undefined
}

/** Prefers `Flotilla-Revision`, because compressing proxies rewrite ETags. */
function revisionOf(response: HttpResponse, isWrite: boolean): number {
  const { headers } = response
  const revision = headers['flotilla-revision'] ?? /^"(.*)"$/.exec(headers.etag ?? '')?.[1] ?? ''
  if (!/^\d+$/.test(revision)) throw responseError(response, isWrite)
  return Number(revision)
}
