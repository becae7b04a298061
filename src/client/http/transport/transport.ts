/**
 * Sends requests to a set of interchangeable gateways, with bounded concurrency and failover.
 *
 * Reads are hedged. A write goes to one gateway that is known to be responsive, and moves to another only if it
 * certainly had no effect: it was never sent, or the gateway rejected it with outcome `none`.
 */
import { createParser } from 'eventsource-parser'
import { Cancellation, type CancelSignal, onAbort, RELEASE, type Timer } from '../../../base/index.ts'
import { releaseHeader } from '../../../protocol/calls/index.ts'
import { mayBeErrorPage, rejectMisdirected } from './attribution.ts'
import { type BindingOptions, CLUSTER_HEADER, ClusterBinding } from './cluster-binding.ts'
import { EndpointHealth, type ProbeFailure } from './endpoint-health.ts'
import { hedge } from './hedge.ts'
import {
  collectResponse,
  type FailedAttempt,
  GRACE_MS,
  type HttpRequest,
  HttpResponse,
  isBodyRejection,
  isRouteRejection,
  isUnavailable,
  NoResponseError,
  RESEND_MS_MIN,
  StreamRejectedError,
  type Verdict,
  verdictOf,
} from './messages.ts'
import { RequestPool } from './request-pool.ts'
import { afterRunning, type Timers } from './timers.ts'
import { type HttpWire, isHandshakeFailure, WireError, type WireResponse } from './wire.ts'

export interface HttpTransportOptions {
  /** Base URLs, in order of preference. At least one. */
  readonly endpoints: readonly string[]
  readonly wire: HttpWire
  readonly timers: Timers
  /** Surrounding whitespace, such as the final newline of a file, is ignored. */
  readonly token: string | undefined
  /** Limits concurrent requests. Event streams and their readiness probes are not counted. */
  readonly maxConnections: number | undefined
  /** If omitted, requests go to whichever cluster is at the address. */
  readonly binding?: BindingOptions | undefined
  /** Added to every request. Names are lower-case. */
  readonly headers?: Readonly<Record<string, string>> | undefined
}

export interface ServerEvent {
  readonly id: string | undefined
  readonly type: string
  readonly data: string
}

export interface StreamRequest {
  readonly path: string
  readonly lastEventId: string | undefined
  /** Limits the wait for the response headers. */
  readonly timeoutMs: number
  /** Ends the stream if nothing arrives for this long. */
  readonly silenceMs?: number
  readonly signal?: CancelSignal | undefined
}

interface OpenStream {
  readonly endpoint: string
  readonly chunks: AsyncIterable<Uint8Array>
  readonly controller: Cancellation
}

type Attempt = HttpResponse | FailedAttempt

/** A read is hedged after this fraction of its timeout. */
const HEDGE_SHARES = 5
const GATEWAY_TIMEOUT_MS_MAX = 60_000
const POOL_DEFAULT = 64
/** Reached only while calls are stalled. */
const CONNECTIONS_DEFAULT = 512
/** Of a browser's six connections per host, one is reserved for renewals. */
const BROWSER_CONNECTIONS = 5
/** With the grace period, the timeout allows for a new connection to a distant gateway. */
const PROBE: HttpRequest = { method: 'GET', path: '/readyz', isWrite: false, timeoutMs: 500 }
/** The longest wait before a readiness probe, or a read with a `firstEndpoint`, is hedged. */
const EARLY_HEDGE_MS = 1_000
const UNDO_WAIT_MS = 1_000
/** With the time that a probe can take, a write leaves a silent `firstEndpoint` after two seconds. */
const DIVERTED_CHECK_MS = 500

export class HttpTransport {
  readonly wire: HttpWire
  readonly #maxConnections: number | undefined
  readonly #timers: Timers
  readonly #headers: Readonly<Record<string, string>>
  readonly #binding: ClusterBinding | undefined
  readonly #pool: RequestPool
  readonly #health: EndpointHealth
  readonly #closing = new Cancellation()
  /** The body size up to which each URL needs no further probe; see `probesRoute`. */
  readonly #acceptedRoutes = new Map<string, number>()
  #streams = 0
  /** Whether the client's credentials have ever been accepted. */
  wasAuthorised = false

  constructor({ endpoints, wire, timers, token, headers, maxConnections, binding }: HttpTransportOptions) {
    this.wire = wire
    this.#timers = timers
    const common = { ...headers, ...releaseHeader(RELEASE, wire.isBrowser) }
    this.#headers = token === undefined ? common : { ...common, authorization: `Bearer ${token.trim()}` }
    this.#maxConnections = maxConnections
    this.#pool = new RequestPool(maxConnections ?? POOL_DEFAULT, timers)
    const bases = [...new Set(endpoints.map((url) => url.replace(/(?<!\/)\/+$/, '')))]
    this.#health = new EndpointHealth(bases, timers, (endpoint, controller) => this.#readiness(endpoint, controller))
    this.#binding = binding && new ClusterBinding(this, timers, binding)
  }

  /** Aborts when the transport is closed. */
  get closed(): CancelSignal {
    return this.#closing
  }

  /** The preferred gateway comes first. */
  get endpoints(): readonly string[] {
    return this.#health.order
  }

  /** The limit for users of `sendNow`. */
  get connectionLimit(): number {
    const { isBrowser } = this.wire
    return this.#maxConnections ?? (isBrowser ? Math.max(2, BROWSER_CONNECTIONS - this.#streams) : CONNECTIONS_DEFAULT)
  }

  demote(endpoint: string): void {
    this.#health.demote(endpoint)
  }

  /** Like `send`, without waiting for the pool. */
  async sendNow(request: HttpRequest, deadlineMs = this.#timers.nowMs() + request.timeoutMs): Promise<HttpResponse> {
    if (this.#binding?.rejection !== undefined) return this.#binding.rejection
    if (request.isWrite) return await this.#write(request, deadlineMs)
    const endpoints = this.#health.startingWith(request.firstEndpoint)
    return this.#lastResponse(request, await this.#read(request, endpoints, deadlineMs), deadlineMs)
  }

  /** Resolves with a response of any status. Rejects with `NoResponseError` if there is none. */
  async send(request: HttpRequest): Promise<HttpResponse> {
    const deadlineMs = this.#timers.nowMs() + request.timeoutMs
    if (!(await this.#pool.acquire(request.timeoutMs, request.signal))) throw this.#error(request, [])
    try {
      return await this.sendNow(request, deadlineMs)
    } finally {
      this.#pool.release()
    }
  }

  /** Sends a short request without effect to one gateway. It leaves the order of the endpoints unchanged. */
  async probe(endpoint: string, fields: Partial<HttpRequest>, controller = new Cancellation()): Promise<Attempt> {
    const request = { ...PROBE, ...fields, signal: this.closed }
    const attempt = await this.#exchange(endpoint, request, this.#timers.nowMs() + request.timeoutMs, controller)
    if (isResponse(attempt) && attempt.ok) this.#acceptRoute(endpoint + request.path, 0)
    return attempt
  }

  /**
   * Yields the server-sent events of one connection. Ends normally when the connection is lost, the gateway becomes
   * unhealthy or the signal aborts; the caller may then resume from the last id. Rejects with `NoResponseError` or
   * `StreamRejectedError` if no stream can be opened.
   */
  async *events(request: StreamRequest): AsyncGenerator<ServerEvent> {
    if (this.#binding?.rejection !== undefined) throw new StreamRejectedError(this.#binding.rejection)
    const ended = new Cancellation()
    const end = (): void => ended.abort()
    const cleanups = [end, onAbort(request.signal, end), onAbort(this.closed, end)]
    this.#streams++
    try {
      const stream = await this.#openStream(request, ended)
      this.#health.promote(stream.endpoint)
      cleanups.push(
        onAbort(ended, () => stream.controller.abort()),
        onAbort(this.#binding?.left, end),
        this.#health.monitor(stream.endpoint, end),
      )
      yield* this.#parse(stream, request.silenceMs)
    } catch (error) {
      if (!(error instanceof WireError || ended.aborted)) throw error
    } finally {
      this.#streams--
      for (const cleanup of cleanups) cleanup()
    }
  }

  /** Ends all event streams and closes the wire. */
  close(requests: 'abort' | 'finish' = 'abort'): void {
    this.#closing.abort()
    this.wire.close(requests)
  }

  #read(
    request: HttpRequest,
    endpoints: readonly string[],
    deadlineMs: number,
    hedgeMs = this.#hedgeMs(request),
  ): Promise<Attempt[]> {
    return hedge(
      this.#timers,
      endpoints,
      hedgeMs,
      (endpoint, controller) =>
        request.undo === undefined
          ? this.#exchange(endpoint, request, deadlineMs, controller)
          : this.#exchangeOrUndo(endpoint, request, deadlineMs, controller),
      (attempt) => ['served', 'undecided'].includes(this.#record(request, attempt)),
      request.firstEndpoint === undefined ? hedgeMs : Math.min(EARLY_HEDGE_MS, hedgeMs),
    )
  }

  /** If another attempt wins, this one gets a moment to respond, so that its effect can be undone. */
  async #exchangeOrUndo(
    endpoint: string,
    request: HttpRequest,
    deadlineMs: number,
    lost: CancelSignal,
  ): Promise<Attempt> {
    const controller = new Cancellation()
    let timer: Timer | undefined
    onAbort(lost, () => {
      timer = this.#timers.after(UNDO_WAIT_MS, () => controller.abort())
    })
    const attempt = await this.#exchange(endpoint, request, deadlineMs, controller).finally(() => timer?.cancel())
    if (lost.aborted && isResponse(attempt) && attempt.ok) request.undo?.(attempt)
    return attempt
  }

  async #write(request: HttpRequest, deadlineMs: number): Promise<HttpResponse> {
    const attempts: Attempt[] = []
    do {
      const untried = this.#health.order.filter((each) => !attempts.some(({ endpoint }) => endpoint === each))
      if (untried.length === 0) break
      const endpoint = await this.#chooseForWrite(request, untried, deadlineMs)
      if (typeof endpoint !== 'string') return this.#lastResponse(request, [...attempts, ...endpoint], deadlineMs)
      const controller = new Cancellation()
      const stopMonitor = this.#monitorWrite(endpoint, request, controller)
      const attempt = await this.#writeTo(endpoint, request, deadlineMs, controller).finally(stopMonitor)
      if (this.#record(request, attempt) !== 'rejected') {
        if (attempt instanceof HttpResponse) return attempt
        throw this.#error(request, [attempt], 'unknown')
      }
      attempts.push(attempt)
    } while (deadlineMs - this.#timers.nowMs() > (attempts.some(isResponse) ? RESEND_MS_MIN : 0))
    return this.#lastResponse(request, attempts, deadlineMs)
  }

  /** A hint must not make a write wait for a hung gateway that it would otherwise have avoided. */
  #monitorWrite(endpoint: string, { firstEndpoint, abandonIf }: HttpRequest, write: Cancellation): () => void {
    const isDiverted = endpoint === firstEndpoint
    const onFailure = (failure: ProbeFailure): void => {
      const state = failure === 'silent' ? 'unresponsive' : failure
      if (abandonIf?.includes(state) || (isDiverted && failure === 'silent')) write.abort(`gateway ${state}`)
    }
    return this.#health.monitor(endpoint, onFailure, isDiverted ? DIVERTED_CHECK_MS : undefined)
  }

  async #writeTo(
    endpoint: string,
    request: HttpRequest,
    deadlineMs: number,
    controller: Cancellation,
  ): Promise<Attempt> {
    const { probesRoute, probeBytes = 0, path } = request
    if (probesRoute === true && probeBytes > (this.#acceptedRoutes.get(endpoint + path) ?? -1)) {
      const failure = await this.#probeRoute(endpoint, request, deadlineMs, controller)
      if (failure !== undefined) return failure
    }
    const attempt = await this.#exchange(endpoint, request, deadlineMs, controller)
    return isResponse(attempt) && mayBeErrorPage(attempt) ? attempt.withOutcome('unknown') : attempt
  }

  /** Returns the failure to report for the unsent write, or undefined if the write should be sent. */
  async #probeRoute(
    endpoint: string,
    request: HttpRequest,
    deadlineMs: number,
    write: Cancellation,
  ): Promise<Attempt | undefined> {
    const controller = new Cancellation()
    onAbort(write, () => controller.abort(write.reason))
    const padding = new Uint8Array(request.probeBytes ?? 0)
    const probe = await this.#attempt(endpoint, request, deadlineMs, controller, collectResponse, padding)
    if (write.aborted) return { endpoint, reason: String(write.reason), isTimeout: false, maybeSent: false }
    if (!isResponse(probe)) return probe.isTimeout || !probe.maybeSent ? { ...probe, maybeSent: false } : undefined
    this.wasAuthorised ||= probe.ok && probe.isVerified
    if (padding.length > 0 && probe.ok) this.#acceptRoute(endpoint + request.path, padding.length)
    return probe.status === 401 || isBodyRejection(probe) || isRouteRejection(probe)
      ? probe.withOutcome('none')
      : undefined
  }

  #acceptRoute(url: string, bytes: number): void {
    this.#acceptedRoutes.set(url, Math.max(bytes, this.#acceptedRoutes.get(url) ?? 0))
  }

  /**
   * A hung gateway would swallow the write, so an untrusted one is probed first. If none is ready, any that responds
   * will do, since it may still serve some shards. Returns the failed probes if none responds.
   */
  async #chooseForWrite(
    request: HttpRequest,
    untried: readonly string[],
    deadlineMs: number,
  ): Promise<string | Attempt[]> {
    const { firstEndpoint } = request
    if (firstEndpoint !== undefined && untried.includes(firstEndpoint)) return firstEndpoint
    const { trusted } = this.#health
    if (trusted !== undefined && untried.includes(trusted)) return trusted
    // Leave half of the remaining time for the write itself.
    const untilMs = (this.#timers.nowMs() + deadlineMs) / 2
    const hedgeMs = Math.min(EARLY_HEDGE_MS, this.#hedgeMs(request))
    const probes = await this.#read({ ...PROBE, signal: request.signal }, untried, untilMs, hedgeMs)
    const chosen = probes.findLast(isResponse)?.endpoint
    if (chosen !== undefined) this.#health.promote(chosen)
    return chosen ?? probes
  }

  async #readiness(endpoint: string, controller: Cancellation): Promise<ProbeFailure | 'ready'> {
    const attempt = await this.probe(endpoint, { excludesPauses: true }, controller)
    if (!isResponse(attempt)) return attempt.isTimeout ? 'silent' : 'unresponsive'
    // A proxy may hide the route with 401 or 404, which says nothing against the gateway.
    if (!isUnavailable(attempt.status)) return 'ready'
    const { code, causes } = attempt.json ?? {}
    // A gateway that is stopping still responds to its pending requests, as when it has stopped listening.
    const isStopping = Array.isArray(causes) && causes.some((cause) => cause?.code === 'not-running')
    return code === 'NOT_READY' && !isStopping ? 'not-ready' : 'unresponsive'
  }

  async #openStream({ path, lastEventId, timeoutMs }: StreamRequest, signal: CancelSignal): Promise<OpenStream> {
    const headers = {
      accept: 'text/event-stream',
      ...(lastEventId === undefined ? {} : { 'last-event-id': lastEventId }),
    }
    const request = { method: 'GET', path, headers, isWrite: false, timeoutMs, signal }
    const deadlineMs = this.#timers.nowMs() + timeoutMs
    const results = await hedge(
      this.#timers,
      this.#health.order,
      this.#hedgeMs(request),
      (endpoint, controller) =>
        this.#attempt(
          endpoint,
          request,
          this.#timers.nowMs() + timeoutMs,
          controller,
          async (_, response): Promise<OpenStream | HttpResponse> =>
            response.status === 200 && response.headers['content-type']?.startsWith('text/event-stream') === true
              ? { endpoint, controller, chunks: response.body }
              : await collectResponse(endpoint, response),
        ),
      (result) => 'chunks' in result || this.#record(request, result) === 'served',
    )
    const attempts: Attempt[] = []
    for (const result of results) {
      if ('chunks' in result) return result
      attempts.push(result)
    }
    throw new StreamRejectedError(await this.#lastResponse(request, attempts, deadlineMs))
  }

  async *#parse(
    { endpoint, chunks, controller }: OpenStream,
    silenceMs: number | undefined,
  ): AsyncGenerator<ServerEvent> {
    const events: ServerEvent[] = []
    const parser = createParser({
      onEvent: ({ id, event = 'message', data }) => events.push({ id, type: event, data }),
    })
    const decoder = new TextDecoder()
    const iterator = chunks[Symbol.asyncIterator]()
    const onSilence = (): void => {
      this.#health.demote(endpoint)
      controller.abort()
    }
    for (;;) {
      // The timer runs only while reading, so a slow consumer does not count as a silent gateway.
      const timer = silenceMs === undefined ? undefined : this.#timers.after(silenceMs, onSilence)
      const chunk = await iterator.next().finally(() => timer?.cancel())
      if (chunk.done === true) return this.#health.demote(endpoint)
      parser.feed(decoder.decode(chunk.value, { stream: true }))
      for (const event of events.splice(0)) {
        if (controller.aborted) return
        if (event.type === 'failed') this.#health.demote(endpoint)
        yield event
      }
    }
  }

  #exchange(endpoint: string, request: HttpRequest, deadlineMs: number, controller: Cancellation): Promise<Attempt> {
    const { body, consume = collectResponse } = request.prepare?.(endpoint) ?? {}
    return this.#attempt(endpoint, request, deadlineMs, controller, consume, body)
  }

  async #attempt<Result>(
    endpoint: string,
    request: HttpRequest,
    deadlineMs: number,
    controller: Cancellation,
    consume: (endpoint: string, response: WireResponse) => Promise<Result>,
    body = request.body,
  ): Promise<Result | FailedAttempt> {
    if (request.signal?.aborted === true) return { endpoint, reason: 'aborted', isTimeout: false, maybeSent: false }
    const { method, path } = request
    const leftMs = Math.max(1, Math.ceil(deadlineMs - this.#timers.nowMs()))
    const headers: Record<string, string> = { ...this.#headers, ...request.headers }
    headers['flotilla-timeout-ms'] ??= String(Math.min(leftMs, GATEWAY_TIMEOUT_MS_MAX))
    if (this.#binding !== undefined) headers[CLUSTER_HEADER] ??= this.#binding.identity
    // CSRF middleware takes a request without a type for a form.
    if (method !== 'GET') headers['content-type'] ??= method === 'PUT' ? 'application/octet-stream' : 'application/json'
    const timeOut = (): void => controller.abort('timed out')
    const timer = request.excludesPauses
      ? afterRunning(this.#timers, leftMs + GRACE_MS, timeOut)
      : this.#timers.after(leftMs + GRACE_MS, timeOut)
    const unsubscribe = onAbort(request.signal, () => controller.abort('aborted'))
    try {
      const response = await this.wire.request({ endpoint, method, path, headers, body, signal: controller })
      // A proxy may map the readiness route to another health check.
      if (path !== PROBE.path) rejectMisdirected(endpoint, request, response)
      this.#binding?.learn(response)
      return await consume(endpoint, response)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      const reason = controller.aborted ? String(controller.reason) : error.message
      // Closes the connection of a malformed response.
      controller.abort(reason)
      return {
        endpoint,
        reason,
        isTimeout: controller.reason === 'timed out',
        // A failure to connect may concern the runtime's second attempt.
        maybeSent: error.maybeSent || (this.wire.repeatsRequests && !isHandshakeFailure(error.message)),
        cause: error.cause,
      }
    } finally {
      timer.cancel()
      unsubscribe()
    }
  }

  /** Classifies an attempt and updates the endpoint order and the accepted routes. */
  #record(request: HttpRequest, attempt: Attempt): Verdict {
    const verdict = verdictOf(request, attempt)
    this.wasAuthorised ||= isResponse(attempt) && attempt.ok && request.path !== PROBE.path
    if (request.probesRoute === true && isResponse(attempt)) {
      if (attempt.ok) this.#acceptRoute(attempt.endpoint + request.path, 0)
      else if (isRouteRejection(attempt) || isBodyRejection(attempt))
        this.#acceptedRoutes.delete(attempt.endpoint + request.path)
    }
    if (verdict === 'served') {
      if (attempt.endpoint !== request.firstEndpoint) this.#health.promote(attempt.endpoint)
    } else if (verdict !== 'undecided' && request.signal?.aborted !== true) this.#health.demote(attempt.endpoint)
    return verdict
  }

  #hedgeMs({ timeoutMs, urgentMs = timeoutMs }: HttpRequest): number {
    return urgentMs / Math.max(HEDGE_SHARES, this.#health.order.length)
  }

  /** An error response is more informative than a connection failure. No attempt may have had an effect. */
  async #lastResponse(request: HttpRequest, attempts: readonly Attempt[], deadlineMs: number): Promise<HttpResponse> {
    const responses = attempts.filter(isResponse)
    const response = await (this.#binding?.choose(responses, deadlineMs, request.signal) ?? responses.at(-1))
    if (response !== undefined && request.signal?.aborted !== true) return response
    const failures = attempts.filter((attempt): attempt is FailedAttempt => !isResponse(attempt))
    if (responses.length === 0) throw this.#error(request, failures)
    // A rejection may be the response to the runtime's second attempt.
    throw this.#error(request, [], request.isWrite && this.wire.repeatsRequests ? 'unknown' : 'none')
  }

  #error(
    { signal }: HttpRequest,
    attempts: readonly FailedAttempt[],
    outcome: 'none' | 'unknown' = 'none',
  ): NoResponseError {
    if (signal?.aborted === true) return new NoResponseError('ABORTED', outcome, attempts)
    if (this.closed.aborted) return new NoResponseError('CLOSED', outcome, attempts)
    const isTimeout = attempts.length === 0 || attempts.some((attempt) => attempt.isTimeout)
    return new NoResponseError(isTimeout ? 'TIMEOUT' : 'UNAVAILABLE', outcome, attempts)
  }
}

function isResponse(attempt: Attempt): attempt is HttpResponse {
  return attempt instanceof HttpResponse
}
