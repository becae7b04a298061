import { extended, LIMITS, latin1ToBytes, parseTraceParent, present, utf8Decode, utf8Encode } from '../base/index.ts'
import type { KvCondition, KvOperation } from '../machine/index.ts'
import { type ErrorValue, FlotillaError } from '../protocol/index.ts'
import { invalid, toKey, toList, toOneRange, toRange, toValue, toWatchedRange } from './arguments.ts'
import {
  base64,
  fromJsonItem,
  fromJsonResult,
  type JsonItem,
  type JsonResult,
  toJsonOperation,
  toJsonTxn,
} from './http-documents.ts'
import { type Answer, HttpGateways, type HttpGatewaysOptions, type HttpRequest } from './http-gateways.ts'
import { HttpSnapshot } from './http-snapshot.ts'
import { watchOverHttp } from './http-watch.ts'
import { Locks } from './locks.ts'
import { toCondition, toOperations, toTtl } from './operations.ts'
import { type Call, toCallOptions } from './options.ts'
import { type ClientWorld, Transactions } from './transactions.ts'
import { isRepeatable, toTxn } from './txn.ts'
import type {
  BatchOperation,
  BatchResult,
  Bytes,
  Client,
  EntryOf,
  Lock,
  LockOptions,
  PutOptions,
  ReadOptions,
  RepeatableOptions,
  ScanOptions,
  Snapshot,
  SnapshotOptions,
  TouchOptions,
  TransactOptions,
  Tx,
  TxnOptions,
  TxnRequest,
  TxnResult,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './types.ts'

/**
 * The client over a gateway's HTTP interface: for programs that cannot reach NATS. It follows the same contract as every other HTTP caller and uses
 * nothing private.
 */
/** A call whose options make sense. */
interface Begun {
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
  readonly traceparent: string | undefined
  readonly idempotencyKey: string | undefined
}

export interface HttpClientOptions extends HttpGatewaysOptions {
  /** Without it the client takes no locks and runs no functions as transactions. */
  readonly world?: ClientWorld
  /** Makes a name for each write that has none, so that it can be repeated. */
  readonly newKey?: (() => string) | undefined
}

const WRITES: readonly Call[] = ['put', 'touch', 'del', 'batch']

export class HttpClient implements Client {
  readonly #gateways: HttpGateways
  readonly #pause: HttpGatewaysOptions['pause']
  readonly #closing = new AbortController()
  readonly #locks: Locks | undefined
  readonly #transactions: Transactions | undefined
  readonly #newKey: (() => string) | undefined
  #closed = false

  /**
   * `urls`: the gateway's address, such as `http://127.0.0.1:8080`, or those of several, of which each will do; then the options need a clock. `token` is sent with
   * every request. `wire` stands for the built-in fetch.
   */
  constructor(urls: string | readonly string[], options: HttpClientOptions = {}) {
    this.#gateways = new HttpGateways(typeof urls === 'string' ? [urls] : urls, options)
    this.#pause = options.pause
    this.#locks = options.world && new Locks(this, options.world)
    this.#transactions = options.world && new Transactions(this, options.world)
    this.#newKey = options.newKey
  }

  async get(key: Bytes, options: ReadOptions = {}): Promise<Uint8Array | undefined> {
    return (await this.#read(this.#begin('get', options), key, options))?.value
  }

  async getEntry(key: Bytes, options: ReadOptions = {}): Promise<EntryOf | undefined> {
    return await this.#read(this.#begin('getEntry', options), key, options)
  }

  async #read(call: Begun, key: Bytes, { consistency = 'linearizable' }: ReadOptions): Promise<EntryOf | undefined> {
    const name = toKey(key)
    const answer = await this.#fetch('GET', `${keyPath(name)}?consistency=${consistency}`, call)
    if (answer.status === 404 && problem(answer).code === 'KEY_NOT_FOUND') return undefined
    expectOk(answer)
    const entry = { key: new Uint8Array(latin1ToBytes(name)), value: answer.body, revision: revisionOf(answer) }
    const expiresIn = answer.headers.get('flotilla-expires-in')
    return expiresIn === null ? entry : extended(entry, { expiresIn: Number(expiresIn) })
  }

  async getMany(keys: readonly Bytes[], options: ReadOptions = {}): Promise<(Uint8Array | undefined)[]> {
    const call = this.#begin('getMany', options)
    if (options.consistency === 'stale')
      return Promise.all(toList(keys, 'keys', LIMITS.batchOpsMax).map((key) => this.get(key, options)))
    return await this.#getMany(call, keys)
  }

  async #getMany(call: Begun, keys: readonly Bytes[], snapshot?: string): Promise<(Uint8Array | undefined)[]> {
    const operations = toList(keys, 'keys', LIMITS.batchOpsMax).map(
      (key) => ({ kind: 'get', key: toKey(key) }) as const,
    )
    const results = await this.#batch(call, operations, false, snapshot)
    return results.map((result) => {
      if (!result.ok) throw result.error
      return result.value
    })
  }

  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<{ readonly revision: number }> {
    const call = this.#begin('put', options)
    const condition = conditionHeaders(toCondition(options))
    const lifetime = options.ttl === undefined ? '' : `?ttl=${options.ttl}`
    const answer = await this.#fetch('PUT', keyPath(toKey(key)) + lifetime, call, toValue(value), condition)
    expectOk(answer)
    return { revision: revisionOf(answer) }
  }

  async touch(key: Bytes, options: TouchOptions): Promise<boolean> {
    const call = this.#begin('touch', options)
    const touch = {
      kind: 'touch',
      key: toKey(key),
      ttlSeconds: toTtl(options),
      condition: toCondition(options),
    } as const
    const [result] = await this.#batch(call, [touch], false)
    if (result?.ok === false) throw result.error
    return result?.found === true
  }

  async del(key: Bytes, options: WriteOptions = {}): Promise<boolean> {
    const call = this.#begin('del', options)
    const condition = conditionHeaders(toCondition(options))
    const answer = await this.#fetch('DELETE', keyPath(toKey(key)), call, undefined, condition)
    expectOk(answer)
    return answer.headers.get('flotilla-deleted') === '1'
  }

  async batch(
    operations: readonly BatchOperation[],
    options: RepeatableOptions & { readonly atomic?: boolean } = {},
  ): Promise<BatchResult[]> {
    const call = this.#begin('batch', options)
    return await this.#batch(call, toOperations(operations), options.atomic ?? false)
  }

  async #batch(
    call: Begun,
    operations: readonly KvOperation[],
    atomic: boolean,
    snapshot?: string,
  ): Promise<BatchResult[]> {
    const body = utf8Encode(JSON.stringify({ ops: operations.map(toJsonOperation), atomic, snapshot }))
    const isWrite = operations.some(({ kind }) => kind !== 'get')
    const headers = { 'content-type': 'application/json' }
    const answer = await this.#fetch('POST', '/batch', call, body, headers, isWrite)
    expectOk(answer)
    const { results } = documentOf(answer) as { results: JsonResult[] }
    const { lost } = answer
    return results.map((result) =>
      result.ok || lost === undefined ? fromJsonResult(result) : { ok: false, error: lost },
    )
  }

  async txn(request: TxnRequest, options: TxnOptions = {}): Promise<TxnResult> {
    const begun = this.#begin('txn', options)
    const parsed = toTxn(request)
    const idempotencyKey = begun.idempotencyKey ?? (isRepeatable(parsed) ? this.#newKey?.() : undefined)
    const body = utf8Encode(JSON.stringify(toJsonTxn(parsed)))
    const isWrite = [...parsed.whenTrue, ...parsed.whenFalse].some(({ kind }) => kind !== 'get')
    const headers = {
      'content-type': 'application/json',
      ...(options.revisions === false ? { 'flotilla-revisions': 'false' } : {}),
    }
    const answer = await this.#fetch('POST', '/txn', extended(begun, { idempotencyKey }), body, headers, isWrite)
    expectOk(answer)
    const { succeeded, results } = documentOf(answer) as { succeeded: boolean; results: JsonResult[] }
    // An earlier attempt may be why the conditions do not hold any more.
    if (!succeeded && answer.lost !== undefined) throw answer.lost
    return { succeeded, results: results.map((result) => fromJsonResult(result) as TxnResult['results'][number]) }
  }

  async transact<T>(run: (tx: Tx) => Promise<T>, options: TransactOptions = {}): Promise<T> {
    if (this.#closed) throw invalid('CLOSED', 'the client is closed')
    return await present(this.#transactions, 'what this client needs for transactions').run(run, options)
  }

  scan(options: ScanOptions = {}): AsyncIterableIterator<EntryOf> {
    return this.#pages(options, options.consistency === 'stale' ? ['consistency=stale'] : [])
  }

  async snapshot(options: SnapshotOptions = {}): Promise<Snapshot> {
    const call = this.#begin('snapshot', options)
    const { start, end } = toOneRange(options)
    const bounds = {
      start: base64(latin1ToBytes(start)),
      end: end && base64(latin1ToBytes(end)),
      keyEncoding: 'base64',
    }
    const headers = { 'content-type': 'application/json' }
    // One that was taken for nothing ends by itself, so it may be asked for again elsewhere.
    const answer = await this.#fetch('POST', '/snapshots', call, utf8Encode(JSON.stringify(bounds)), headers, false)
    expectOk(answer)
    const { id } = documentOf(answer) as { readonly id: string }
    return new HttpSnapshot(id, {
      getMany: (keys, own) => this.#getMany(this.#begin('getMany', own), keys, id),
      scan: (own) => this.#pages(own, [`snapshot=${id}`]),
      close: async () => {
        // A client that is closed lets it end by itself.
        if (!this.#closed) expectOk(await this.#fetch('DELETE', `/snapshots/${id}`, this.#begin('snapshot', {})))
      },
    })
  }

  /** `parameters`: of each page, besides the range. */
  async *#pages(options: ScanOptions, parameters: readonly string[]): AsyncGenerator<EntryOf, void> {
    const call = this.#begin('scan', options)
    const range = toRange(options)
    const { limit = Number.POSITIVE_INFINITY } = options
    let left = limit
    // An empty bound cannot be said in a query: there it means that there is none.
    if (range.end === '') return
    let cursor: string | undefined
    while (left > 0) {
      const query = [`limit=${Math.min(left, LIMITS.scanPageItemsMax)}`, ...parameters]
      if (range.start !== '') query.push(`start=${percent(range.start)}`)
      if (range.end !== undefined) query.push(`end=${percent(range.end)}`)
      if (options.reverse === true) query.push('reverse=true')
      if (cursor !== undefined) query.push(`cursor=${encodeURIComponent(cursor)}`)
      const answer = await this.#fetch('GET', `/kv?${query.join('&')}`, call, undefined, {
        accept: 'application/json',
      })
      expectOk(answer)
      const page = documentOf(answer) as { items: JsonItem[]; next: string | null }
      for (const item of page.items) yield fromJsonItem(item)
      left -= page.items.length
      if (page.next === null) return
      cursor = page.next
    }
  }

  async *watch(options: WatchOptions = {}): AsyncIterableIterator<WatchEvent> {
    const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = this.#begin('watch', options)
    const { start, end } = toWatchedRange(options)
    const query = [`start=${percent(start)}`]
    if (end !== undefined) query.push(`end=${percent(end)}`)
    if (options.initial === true) query.push('initial=true')
    if (options.previous === true) query.push('previous=true')
    yield* watchOverHttp({
      gateways: this.#gateways,
      path: `/watch?${query.join('&')}`,
      from: options.from,
      timeoutMs,
      signal,
      closing: this.#closing.signal,
      pause: this.#pause,
      refused: async (response) => new FlotillaError(problem(await answerOf(response))),
    })
  }

  async lock(key: Bytes, options: LockOptions): Promise<Lock> {
    if (this.#closed) throw invalid('CLOSED', 'the client is closed')
    return await present(this.#locks, 'what this client needs for locks').take(key, options)
  }

  async close(): Promise<void> {
    this.#locks?.close()
    this.#closed = true
    this.#closing.abort()
    this.#gateways.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #begin(call: Call, options: RepeatableOptions): Begun {
    if (this.#closed) throw invalid('CLOSED', 'the client is closed')
    const begun = toCallOptions(call, options)
    const { traceparent } = options
    // A malformed one is ignored, and some would spoil the whole request.
    const isTraced = traceparent !== undefined && parseTraceParent(traceparent) !== undefined
    const idempotencyKey = options.idempotencyKey ?? (WRITES.includes(call) ? this.#newKey?.() : undefined)
    return extended(begun, { traceparent: isTraced ? traceparent : undefined, idempotencyKey })
  }

  #fetch(
    method: HttpRequest['method'],
    path: string,
    { timeoutMs, signal, traceparent, idempotencyKey }: Begun,
    body?: Uint8Array,
    headers: Readonly<Record<string, string>> = {},
    isWrite = method !== 'GET',
  ): Promise<Answer> {
    if (this.#closed) throw invalid('CLOSED', 'the client is closed')
    return this.#gateways.send({
      method,
      path,
      headers: {
        ...headers,
        ...(traceparent === undefined ? {} : { traceparent }),
        ...(idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey }),
      },
      isWrite,
      ...(idempotencyKey === undefined ? {} : { lostBy }),
      ...(body === undefined ? {} : { body }),
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      ...(signal === undefined ? {} : { signal }),
    })
  }
}

/** The form of a key that no HTTP library alters. */
function keyPath(key: string): string {
  return `/kv64/${Buffer.from(key, 'latin1').toString('base64url')}`
}

function percent(key: string): string {
  let text = ''
  for (const byte of Buffer.from(key, 'latin1')) text += `%${byte.toString(16).padStart(2, '0')}`
  return text
}

function conditionHeaders(condition: KvCondition): Record<string, string> {
  if (condition.kind === 'absent') return { 'if-none-match': '*' }
  return condition.kind === 'revision' ? { 'if-match': `"${condition.revision}"` } : {}
}

/** Proxies that compress alter entity tags, and leave the other header alone. */
function revisionOf(answer: Answer): number {
  const { headers } = answer
  const revision = headers.get('flotilla-revision') ?? /^"(.*)"$/.exec(headers.get('etag') ?? '')?.[1] ?? ''
  if (!/^\d+$/.test(revision)) throw new FlotillaError(notOurs(answer))
  return Number(revision)
}

function problem(answer: Answer): ErrorValue {
  const body = parsed(answer) as (ErrorValue & { readonly detail?: string; readonly title?: string }) | undefined
  if (typeof body?.code !== 'string') return notOurs(answer)
  return { ...body, message: body.detail ?? body.title ?? body.code }
}

/** A gateway that stops, or a proxy that has lost one: the write may have happened, and the next gateway can tell. */
function lostBy(answer: Answer): FlotillaError | undefined {
  if (answer.status < 500) return undefined
  const error = problem(answer)
  return error.outcome === 'unknown' ? new FlotillaError(error) : undefined
}

async function answerOf({ status, statusText, headers, body }: Response): Promise<Answer> {
  const bytes = new Uint8Array(await new Response(body).arrayBuffer())
  return { isWrite: false, status, statusText, headers, body: bytes }
}

function expectOk(answer: Answer): void {
  if (answer.status < 200 || answer.status > 299) throw new FlotillaError(problem(answer))
}

function documentOf(answer: Answer): object {
  const document = parsed(answer)
  if (document === undefined) throw new FlotillaError(notOurs(answer))
  return document
}

function parsed({ body }: Answer): object | undefined {
  try {
    const document: unknown = JSON.parse(utf8Decode(body) ?? '')
    return typeof document === 'object' && document !== null ? document : undefined
  } catch {
    // Malformed text is the only error of JSON.parse; callers say what that means.
    return undefined
  }
}

/** Something between us and the gateway answered, or it is no gateway at all. */
function notOurs({ status, statusText, isWrite }: Answer): ErrorValue {
  return {
    code: 'UNAVAILABLE',
    message: `${status} ${statusText}: not an answer of a Flotilla gateway`,
    outcome: isWrite ? 'unknown' : 'none',
    retryable: false,
  }
}
