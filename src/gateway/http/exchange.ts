/**
 * The state of one HTTP request: its deadline, grant, memory, trace and metrics. Handlers use it both under
 * Hono and on the fast path. Only the first response is sent, so a handler's response after the deadline is ignored.
 *
 * The output for a stored token leaves only while that token is certainly valid. Otherwise it is held, and then sent or
 * replaced by an error; see `store/heartbeats/revocations.ts`.
 */
import { validateHeaderValue } from 'node:http'
import type { Key } from '../../../shard-map/index.ts'
import {
  AssertionFailure,
  Cancellation,
  type CancelSignal,
  isBulk,
  isError,
  type MemoryPool,
  present,
  Reservation,
} from '../../base/index.ts'
import { requestLabel } from '../../protocol/calls/index.ts'
import {
  ERROR_TABLE,
  type ErrorValue,
  FlotillaError,
  internal,
  memoryExhausted,
  tokenListOutdated,
  tokenRevoked,
} from '../../protocol/index.ts'
import type { CallAccount, CallOptions, CallWitness, Served } from '../../router/index.ts'
import { jsonText } from '../encoding/json-text.ts'
import { rejection } from '../failures.ts'
import { TOKEN_LIST_WAIT_MS } from '../limits.ts'
import type { Grant, StoredAuthority } from '../middleware/access.ts'
import type { LoadLimiter } from '../middleware/load-limiter.ts'
import { LEASE_ROUTE } from '../middleware/token-usage.ts'
import type { Services } from '../services.ts'
import { type BodySink, type BodyTooLargeCode, bodyCost, bodyTooLarge, NO_BODY, type WantedBody } from './body.ts'
import {
  type ConnectionAdapter,
  JOINED_BYTES_MAX,
  type ResponseBody,
  type ResponseStream,
} from './connection-adapter.ts'
import { hasRetryAfter, PROBLEM_CONTENT_TYPE, problemOf, RETRY_AFTER_SECONDS } from './problem.ts'
import { EMPTY_QUERY, Query } from './query.ts'
import { SANE_REQUEST_ID } from './request-headers.ts'
import { beginRequestSpan, endRequestSpan, type RequestSpan } from './request-span.ts'
import { addServedHeaders, printable } from './served-headers.ts'
import { CALLS_MAX, slowRequestOf } from './slow-request.ts'
import { keyOfTarget, parseTarget, type Target } from './target.ts'
import type { UnreadResponses } from './unread-responses.ts'

/**
 * In order: `waiting` behind pipelined requests, `reading` the body, `working` in the handler, `streaming` a response
 * of unknown length, and `done`.
 */
export type Phase = 'waiting' | 'reading' | 'working' | 'streaming' | 'done'

const JSON_CONTENT_TYPE = 'application/json'
/** A missing key, a failed condition, and a client that has left. */
const EXPECTED_STATUSES: readonly number[] = [404, 412, 499]
const NOT_STORED = 'no-store'

/** Tracks in-flight requests and their memory. */
interface ExchangeOwner {
  readonly memory: MemoryPool
  readonly unread: UnreadResponses
  add(exchange: Exchange): void
  /** Called when a streaming response starts. */
  streams(exchange: Exchange): void
  /** Called when the response is complete. */
  remove(exchange: Exchange): void
}

export class Exchange implements BodySink, CallWitness {
  readonly services: Services
  readonly target: Target
  /** The method as sent; HEAD is routed as GET and answered without a body. */
  readonly method: string
  readonly requestId: string
  readonly startedMs: number
  /** The pause of this process for which the request may have waited before `startedMs`; see `pauses.ts`. */
  pausedMs: number
  /** The parent span for work done by this request. */
  readonly span: RequestSpan | undefined
  /** The route template, for metrics. */
  route = 'none'
  /** The key whose leader a hint names. The client chooses the same one. */
  routingKey: string | undefined
  pathParameters: Readonly<Record<string, string>> = {}
  phase: Phase = 'working'
  /** On the monotonic clock. */
  deadlineMs: number
  /** A write was handed to the router: a failure that does not say otherwise leaves its outcome unknown. */
  mayHaveWritten = false
  /** What the caller's token allows; undefined where no token was needed. */
  grant: Grant | undefined
  /** Set for a stored token. It reaches the router through `callOptions`. */
  authority: StoredAuthority | undefined
  /** The limiter that admitted this data request. */
  limiter: LoadLimiter | undefined
  /** Called with the response status. */
  whenResponded: ((status: number) => void) | undefined
  /** Index and sequence number, maintained by `ExchangeSet`. */
  place = 0
  number = 0
  /** Body bytes received; tells a slow body from one that stalled. */
  receivedBytes = 0
  readonly adapter: ConnectionAdapter
  /** Covers the body and the values read, until the response is complete. */
  readonly memory: Reservation
  readonly #owner: ExchangeOwner
  readonly #headers: string[]
  /** The first shard call. Further calls are rare and stored separately. */
  #call: CallAccount | undefined
  #moreCalls: CallAccount[] | undefined
  #query: Query | undefined
  #cancellation: Cancellation | undefined
  /** Set for a data request that has left the limiter, but can still count as slow. */
  #isTimed = false
  /** The size of the last chunk of a stream. */
  #chunkBytes = 0
  /** Whether the stream accepted more after that chunk. */
  #hasRoom = true
  #closesConnection = false
  #isDelegated = false
  #waitBeganMs: number | undefined
  #isTagged = false
  #stream: ResponseStream | undefined
  #isBodyExpected: boolean
  #wanted: WantedBody | undefined
  /** The number of `#headers` that precede the handler's. */
  #commonHeaders = 0
  /** Output that waits for the list of stored tokens, in order, and the end of that wait. */
  #held: { readonly steps: (() => void)[]; readonly ended: Promise<void> } | undefined

  constructor(services: Services, owner: ExchangeOwner, adapter: ConnectionAdapter) {
    this.services = services
    this.#owner = owner
    this.adapter = adapter
    this.memory = new Reservation(owner.memory, this)
    this.target = parseTarget(adapter.url)
    this.method = adapter.method
    this.startedMs = services.clock.nowMs()
    this.pausedMs = services.pauses.pausedMs(this.startedMs)
    this.deadlineMs = this.startedMs + services.limits.requestTimeoutMs
    const { headers } = adapter
    const ownId = headers['request-id']
    this.requestId = typeof ownId === 'string' && SANE_REQUEST_ID.test(ownId) ? ownId : services.nextRequestId()
    this.#headers = ['Request-Id', this.requestId]
    if (adapter.call === undefined) this.#headers.push('Flotilla-Request', requestLabel(this.method, this.path))
    this.#isBodyExpected =
      adapter.hasBody === true || headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined
    const { traceparent } = headers
    if (traceparent !== undefined || services.tracer.isOn)
      this.span = beginRequestSpan(services, traceparent, this.#headers)
    owner.add(this)
  }

  get isHead(): boolean {
    return this.method === 'HEAD'
  }

  get isMounted(): boolean {
    return this.adapter.socket === undefined
  }

  /** The path as it arrived, without decoding or normalisation. */
  get path(): string {
    const { target } = this
    if (target.kind === 'path') return target.path
    return `${target.encoding === 'percent' ? '/kv/' : '/kv64/'}${target.encodedKey}`
  }

  /** The key in the path, if it has a valid one. */
  get key(): Key | undefined {
    return keyOfTarget(this.target)
  }

  get remoteAddress(): string {
    return this.adapter.socket?.remoteAddress ?? ''
  }

  authorize(grant: Grant): void {
    this.grant = grant
    this.authority = grant.authority
    this.#commonHeaders = this.#headers.length
  }

  /** Called by the router for each shard call. */
  sent(call: CallAccount): void {
    // A wait is not timed, and may poll for an hour.
    if (this.#waitBeganMs !== undefined) return
    if (this.#call === undefined) this.#call = call
    else if (this.#moreCalls === undefined) this.#moreCalls = [call]
    else if (this.#moreCalls.length < CALLS_MAX) this.#moreCalls.push(call)
  }

  get calls(): readonly CallAccount[] {
    return this.#call === undefined ? [] : [this.#call, ...(this.#moreCalls ?? [])]
  }

  /** A parameter of the route's path, as it stands in the URL after percent-decoding. */
  pathParameter(name: string): string {
    return this.pathParameters[name] ?? ''
  }

  /** By lower-case name. Node makes a list only of `set-cookie`, which no route reads. */
  get requestHeaders(): Readonly<Record<string, string | undefined>> {
    return this.adapter.headers as Record<string, string | undefined>
  }

  get query(): Query {
    if (this.#query === undefined) this.#query = this.target.query === '' ? EMPTY_QUERY : new Query(this.target.query)
    return this.#query
  }

  /** Milliseconds until the deadline. With 0, the router sends nothing. */
  get remainingMs(): number {
    return Math.max(0, this.deadlineMs - this.services.clock.nowMs())
  }

  /** Aborted on disconnect or completion. For multi-step work, not single-key requests. */
  get signal(): CancelSignal {
    if (this.#cancellation === undefined) {
      const cancellation = new Cancellation()
      this.#cancellation = cancellation
      if (this.isAbandoned || this.phase === 'done') cancellation.abort()
      else this.adapter.whenClosed(() => cancellation.abort())
    }
    return this.#cancellation
  }

  /** The signal for a single-key request, which needs one only if its client may soon repeat it. */
  get interruption(): CancelSignal | undefined {
    return this.adapter.call?.isRepeatable === true ? this.signal : undefined
  }

  /**
   * The options of a router call that has an effect: the deadline and the caller's token, followed by `own`. Without
   * them, the call would escape the token's shares and its revocation.
   */
  callOptions<const Own extends object>(own: Own): CallOptions & Own {
    return Object.assign({ timeoutMs: this.remainingMs, tokenName: this.grant?.name, authority: this.authority }, own)
  }

  /** Aborts the signal. */
  cancel(): void {
    this.#cancellation?.abort()
  }

  /** Marks a request whose work is done by other exchanges, which have the deadlines and appear in the metrics. */
  delegate(): void {
    this.#isDelegated = true
    // Each of them checks its own output.
    this.authority = undefined
    this.mayHaveWritten = true
    this.deadlineMs = Number.POSITIVE_INFINITY
  }

  /** The client is gone, or never finished its request. */
  get isAbandoned(): boolean {
    return this.adapter.isAbandoned
  }

  /** Waits for more memory. Rejects with OVERLOADED at the deadline. */
  async reserve(bytes: number): Promise<void> {
    if (!(await this.memory.pool.grow(this.memory, bytes, this.deadlineMs))) throw new FlotillaError(memoryExhausted())
  }

  /** Frees the request's slot, so that waiting requests cannot lock out the small ones. */
  waitsForMemory(): void {
    this.releaseSlot()
  }

  /** Extends the deadline for a wait that the caller requested. It has no slot, and does not count as latency. */
  beginWait(waitMs: number): void {
    this.deadlineMs += waitMs
    this.#waitBeganMs = this.services.clock.nowMs()
    this.#leaveLimiter()
  }

  releaseSlot(): void {
    this.#isTimed ||= this.limiter !== undefined
    this.#leaveLimiter()
  }

  #leaveLimiter(): void {
    this.limiter?.withdraw(this.grant?.usage)
    this.limiter = undefined
  }

  // Request body

  /** Returns the body synchronously if it is complete and within limits. Otherwise use `readBody`. */
  takeBody(bytesMax: number): Buffer | undefined {
    const { body } = this.adapter
    if (body === undefined || body.length === 0 || body.length > bytesMax) return undefined
    const missingBytes = bodyCost(body.length, this.target.kind === 'path') - this.memory.bytes
    if (!this.memory.pool.tryGrow(this.memory, missingBytes)) return undefined
    this.receivedBytes += body.length
    this.#isBodyExpected = false
    return body
  }

  /**
   * The whole body. Throws `tooLargeCode` as soon as it is known to exceed `bytesMax`, without reading the rest;
   * OVERLOADED if there is no memory for it in time; REQUEST_TIMEOUT when it stalls. Not an async function: that
   * would be a second promise per write.
   */
  readBody(bytesMax: number, tooLargeCode: BodyTooLargeCode): Promise<Buffer> | Buffer {
    if (!this.#isBodyExpected) return NO_BODY
    const declared = this.adapter.headers['content-length']
    const declaredBytes = declared === undefined ? undefined : Number(declared)
    if (declaredBytes === 0) return NO_BODY
    if (declaredBytes !== undefined && declaredBytes > bytesMax) throw bodyTooLarge(tooLargeCode, bytesMax)
    // An upload can be slow, so the memory for processing it is reserved when it is complete.
    const cost = declaredBytes ?? 0
    if (this.memory.pool.tryGrow(this.memory, cost)) return this.#collect(declaredBytes, bytesMax, tooLargeCode)
    return this.reserve(cost).then(() => this.#collect(declaredBytes, bytesMax, tooLargeCode))
  }

  #collect(declaredBytes: number | undefined, bytesMax: number, tooLargeCode: BodyTooLargeCode): Promise<Buffer> {
    if (this.phase === 'done') throw clientGone()
    this.phase = 'reading'
    return new Promise((resolve, reject) => {
      this.#wanted = { bytesMax, tooLargeCode, resolve, reject }
      this.adapter.readBody(declaredBytes, this)
    })
  }

  takeBytes(bytes: number): boolean {
    if (this.phase !== 'reading' || this.#wanted === undefined) return false
    this.receivedBytes += bytes
    const { bytesMax, tooLargeCode } = this.#wanted
    // Positive only if the length was not declared. Such a body cannot wait.
    const missingBytes = Math.max(0, this.receivedBytes - this.memory.bytes)
    this.memory.pool.charge(this.memory, missingBytes)
    if (this.receivedBytes > bytesMax) this.#rejectBody(bodyTooLarge(tooLargeCode, bytesMax))
    else if (missingBytes === 0 || !isBulk(this.receivedBytes) || !this.memory.pool.isExhausted) return true
    else this.#rejectBody(new FlotillaError(memoryExhausted()))
    return false
  }

  endBody(body: Buffer): void {
    if (this.phase !== 'reading') return
    this.phase = 'working'
    this.#isBodyExpected = false
    const missingBytes = bodyCost(body.length, this.target.kind === 'path') - this.memory.bytes
    if (this.memory.pool.tryGrow(this.memory, missingBytes)) this.#wanted?.resolve(body)
    else this.#wanted?.resolve(this.reserve(missingBytes).then(() => body))
  }

  #rejectBody(error: FlotillaError): void {
    this.phase = 'working'
    this.#wanted?.reject(error)
  }

  // Response

  /** Adds a header to any response, including errors. Throws if the value would allow response splitting. */
  header(name: string, value: string): void {
    validateHeaderValue(name, value)
    this.#headers.push(name, value)
  }

  /** Adds a Location header. A mounted gateway does not know its base path, and sends a relative one. */
  location(path: string): void {
    const root = this.isMounted ? `.${'/..'.repeat(this.path.split('/').length - 2)}` : ''
    this.header('Location', root + path)
  }

  /**
   * Adds an ETag and prevents proxy compression, which would alter it and break conditional writes. Some proxies
   * respect `no-transform`. Others, such as nginx, only skip responses that already have an encoding, hence `identity`.
   */
  tag(entityTag: string): void {
    this.#headers.push('ETag', entityTag)
    this.#isTagged = true
  }

  /** The revision of a key, as a header and as a tag. */
  revision(revision: number): void {
    const text = String(revision)
    this.tag(`"${text}"`)
    this.#headers.push('Flotilla-Revision', text)
  }

  /** Adds headers that identify where a single-key request was served. */
  servedHeaders(served: Served): void {
    if (this.adapter.call === undefined) addServedHeaders(this.#headers, served)
  }

  sendEmpty(status: number): void {
    this.#send(status, undefined)
  }

  sendBytes(status: number, contentType: string, body: ResponseBody, caching = NOT_STORED): void {
    this.#contentHeaders(contentType, body.length, caching)
    this.#send(status, this.isHead ? undefined : body)
  }

  /** Responds to a HEAD request without building the body. */
  sendHead(contentType: string, length: number): void {
    this.#contentHeaders(contentType, length, NOT_STORED)
    this.#send(200, undefined)
  }

  #contentHeaders(contentType: string, length: number | undefined, caching: string): void {
    if (this.#isTagged) this.#headers.push('Content-Encoding', 'identity')
    this.#headers.push('Content-Type', contentType)
    if (length !== undefined) this.#headers.push('Content-Length', String(length))
    this.#headers.push('Cache-Control', this.#isTagged ? `${caching}, no-transform` : caching)
  }

  sendText(status: number, contentType: string, text: string): void {
    const isOwnBytes = text.length <= JOINED_BYTES_MAX && Buffer.byteLength(text) === text.length
    this.sendBytes(status, contentType, isOwnBytes ? text : Buffer.from(text))
  }

  sendJson(status: number, value: unknown): void {
    this.sendText(status, JSON_CONTENT_TYPE, jsonText(value))
  }

  /** Sends an already serialised document. */
  sendJsonText(status: number, json: string): void {
    this.sendText(status, JSON_CONTENT_TYPE, `${json}\n`)
  }

  /** Ends the request with an error. */
  fail(error: unknown): void {
    if (this.phase !== 'done') this.sendError(this.#toClientError(error))
  }

  /**
   * Anything but a FlotillaError is a bug: it is logged, and the client learns only its request id. A failed assertion
   * also stops the process.
   */
  #toClientError(error: unknown): ErrorValue {
    if (error instanceof FlotillaError) return error
    this.services.logger.log('error', 'a request failed unexpectedly', {
      requestId: this.requestId,
      route: this.route,
      error: isError(error) ? error.stack : String(error),
    })
    const data = { requestId: this.requestId, route: this.route }
    this.services.events.emit({ type: 'request_failed', data })
    if (error instanceof AssertionFailure) {
      // Rethrow in a later turn, so that the response is sent first.
      this.services.clock.soon(() => {
        throw error
      })
    }
    const message = 'internal error; search the server log for the request id'
    return internal(message, this.mayHaveWritten ? 'unknown' : 'none')
  }

  /** Responds with an expected error, such as a missing key. */
  sendError(error: ErrorValue, extensions?: Readonly<Record<string, unknown>>): void {
    if (this.phase === 'done' || this.#held !== undefined) return
    const status = ERROR_TABLE[error.code].httpStatus
    const debtSeconds =
      error.reason === 'rate-limit' && !LEASE_ROUTE.test(this.route) ? this.grant?.limit?.debtSeconds : undefined
    if (hasRetryAfter(status)) this.#headers.push('Retry-After', String(debtSeconds ?? RETRY_AFTER_SECONDS))
    if (this.target.kind === 'key' && !this.#headers.includes('Flotilla-Shard')) {
      if (error.shard !== undefined) this.#headers.push('Flotilla-Shard', String(error.shard))
      if (error.leader !== undefined) this.#headers.push('Flotilla-Leader', printable(error.leader))
    }
    this.sendText(status, PROBLEM_CONTENT_TYPE, jsonText(problemOf(error, this.requestId, extensions)))
  }

  /** Starts a streaming response with status 200. Continue with `write` and `endStream`. */
  startStream(contentType: string): void {
    this.#isTimed = false
    this.#startStream(contentType, true)
  }

  /** Like `startStream`, for an ordinary response that is too large to encode at once. */
  startLargeResponse(contentType: string): void {
    this.#isTimed ||= this.limiter !== undefined
    this.#startStream(contentType, false)
  }

  #startStream(contentType: string, isLive: boolean): void {
    if (this.phase === 'done' || this.phase === 'streaming') return
    this.phase = 'streaming'
    this.#owner.streams(this)
    this.#leaveLimiter()
    // ETag and compression middleware would otherwise wait for the end of the stream.
    if (isLive && this.isMounted) this.tag(`W/"${this.services.nextRequestId()}"`)
    this.#contentHeaders(contentType, undefined, NOT_STORED)
    // By default, nginx holds a response back until its buffer is full.
    if (isLive) this.#headers.push('X-Accel-Buffering', 'no')
    if (this.#mustHold) this.#hold(() => this.#openStream())
    else this.#openStream()
  }

  #openStream(): void {
    this.#stream = this.adapter.stream(this.#headers, this.services.isDraining())
  }

  /** Resolves when the client has room for more. Rejects with CLOSED when it is gone, or does not read for too long. */
  async write(chunk: string | Uint8Array): Promise<void> {
    if (!this.writeNow(chunk)) await this.drained()
  }

  /** Returns false on backpressure; wait for `drained`. Throws CLOSED if the client has disconnected. */
  writeNow(chunk: string | Uint8Array): boolean {
    // Once the stream has ended, the connection may be carrying another response.
    if (this.isAbandoned || this.phase !== 'streaming') throw clientGone()
    if (!this.#mustHold) return this.#writeChunk(chunk)
    this.#hold(() => this.#writeChunk(chunk))
    return false
  }

  #writeChunk(chunk: string | Uint8Array): boolean {
    this.#chunkBytes = chunk.length
    this.#countSent(chunk.length)
    this.#hasRoom = present(this.#stream, 'the stream').write(chunk)
    return this.#hasRoom
  }

  async drained(): Promise<void> {
    if (this.#held !== undefined) {
      await this.#held.ended
      if (this.phase !== 'streaming') throw clientGone()
      if (this.#hasRoom) return
    }
    const { streamStallMsMax } = this.services.limits
    const stream = present(this.#stream, 'the stream')
    if (!(await this.#owner.unread.drain(stream, this.#chunkBytes, streamStallMsMax))) throw clientGone()
  }

  endStream(): void {
    if (this.phase !== 'streaming') return
    if (this.#held !== undefined) {
      this.#hold(() => this.endStream())
      return
    }
    present(this.#stream, 'the stream').end()
    this.#done(200)
  }

  /** Ends a stream with the error as its last message. Before the stream starts, rethrows for a normal response. */
  async failStream(error: unknown, format: (error: ErrorValue, requestId: string) => string): Promise<void> {
    if (this.phase !== 'streaming') throw error
    if (this.isAbandoned) return this.abandon()
    await this.write(format(this.#toClientError(error), this.requestId))
    this.endStream()
  }

  // Called by the set's sweep.

  /** Fails a stalled or malformed body. The connection cannot be reused. */
  failBody(error: FlotillaError): void {
    if (this.phase !== 'reading') return
    this.#closesConnection = true
    this.#rejectBody(error)
  }

  /** Ends the exchange without a response. */
  abandon(): void {
    if (this.phase === 'done') return
    this.#done(499)
    this.adapter.abandon?.()
    this.#stream?.abort()
    this.#wanted?.reject(clientGone())
  }

  /** The client has announced a body and not sent all of it. */
  get hasUnreadBody(): boolean {
    return this.#isBodyExpected && !this.adapter.isComplete && this.adapter.socket?.destroyed === false
  }

  #send(status: number, body: ResponseBody | undefined): void {
    if (this.phase === 'done' || this.#held !== undefined) return
    if (this.#mustHold && mayDiscloseData(status)) this.#hold(() => this.#respond(status, body))
    else this.#respond(status, body)
  }

  get #mustHold(): boolean {
    return this.authority !== undefined && (this.#held !== undefined || this.authority.state !== 'valid')
  }

  /** The decision is always asynchronous, so that a handler never finds the exchange ended between two of its calls. */
  #hold(step: () => void): void {
    const authority = present(this.authority, 'the token of held output')
    this.#held ??= { steps: [], ended: authority.settled(TOKEN_LIST_WAIT_MS).then(() => this.#release(authority)) }
    this.#held.steps.push(step)
  }

  #release({ state }: StoredAuthority): void {
    const { steps } = present(this.#held, 'held output')
    this.#held = undefined
    if (this.phase === 'done') return
    if (this.isAbandoned || (state !== 'valid' && this.#stream !== undefined)) this.abandon()
    else if (state === 'valid') for (const step of steps) step()
    else {
      const outcome = this.mayHaveWritten ? 'unknown' : 'none'
      this.#headers.length = this.#commonHeaders
      this.#isTagged = false
      if (state === 'revoked') this.header('WWW-Authenticate', 'Bearer')
      this.sendError(state === 'revoked' ? tokenRevoked(outcome) : tokenListOutdated({ outcome }))
    }
  }

  #respond(status: number, body: ResponseBody | undefined): void {
    const { adapter } = this
    // Without 100 Continue, the client may or may not send its body, so the next request boundary is unknown.
    const bodyIsUncertain = adapter.expectsContinue && this.receivedBytes === 0 && !adapter.isComplete
    const isLast = this.#closesConnection || bodyIsUncertain || this.services.isDraining()
    this.#countSent(body?.length ?? 0)
    this.#done(status)
    adapter.send(status, this.#headers, body, isLast)
  }

  #countSent(bytes: number): void {
    if (this.grant !== undefined && !this.#isDelegated) this.grant.usage.sentBytes += bytes
  }

  #countUsage(status: number): void {
    if (this.grant === undefined || this.#isDelegated) return
    this.grant.usage.receivedBytes += this.receivedBytes
    if (status >= 400 && !EXPECTED_STATUSES.includes(status)) this.grant.usage.errors++
  }

  #done(status: number): void {
    this.phase = 'done'
    this.memory.pool.close(this.memory)
    this.#owner.remove(this)
    this.whenResponded?.(status)
    if (this.span !== undefined) endRequestSpan(this.services, this.span, this, status)
    const tookMs = (this.#waitBeganMs ?? this.services.clock.nowMs()) - this.startedMs
    const { slow } = this.services
    // Only data requests can count as slow, and not those that stream for as long as the client reads.
    if (tookMs >= slow.afterMs && (this.limiter !== undefined || this.#isTimed))
      slow.take(slowRequestOf(this, status, tookMs, slow.keepsKeys))
    this.limiter?.leave(this.method === 'GET' || this.isHead ? 'read' : 'write', status, tookMs, this.grant?.usage)
    this.#countUsage(status)
    if (!this.#isDelegated) this.services.metrics?.observe(this.route, this.method, status, tookMs / 1000)
    this.#cancellation?.abort()
  }
}

/** A missing key and a failed condition are data too. */
function mayDiscloseData(status: number): boolean {
  return status < 500 && status !== 401 && status !== 429
}

function clientGone(): FlotillaError {
  return rejection('CLOSED', 'the client closed the connection')
}
