/** Sends calls in batches, or on their own routes if a proxy or middleware does not accept `POST /calls`. */
import { type KeyRange, utf8Encode } from '../../../base/index.ts'
import { CALLS_TYPE } from '../../../protocol/calls/index.ts'
import { randomName } from '../../web-world.ts'
import {
  type HttpRequest,
  HttpResponse,
  type HttpTransport,
  isBodyRejection,
  isRouteRejection,
  NoResponseError,
  sendWithBackoff,
  type Timers,
  verdictOf,
} from '../transport/index.ts'
import { Batcher, type Fallback } from './batcher.ts'
import { type CallRequest, isRetriedWrite } from './pending-call.ts'
import { encodeBody } from './request-body.ts'

/** After this time the route is tried again, because the proxy may have been reconfigured. */
const UNBATCHED_MS = 30_000
const KEY_PATH = '/kv64/'
/** With its framing, a larger put may exceed 1 MiB, the default body limit of nginx, although its bare value fits. */
const FRAMED_BYTES_MAX = 1023 * 1024

export class CallSender {
  readonly #transport: HttpTransport
  readonly #timers: Timers
  #batcher: Batcher | undefined
  #unbatchedUntilMs: number | undefined

  constructor(transport: HttpTransport, timers: Timers) {
    this.#transport = transport
    this.#timers = timers
  }

  /** Like `HttpTransport.send`. Header names must be lower-case. */
  send(request: CallRequest): Promise<HttpResponse> {
    // An idempotency key allows a second attempt with the bare value.
    const needsKey = request.method === 'PUT' && isLarge(request) && request.headers?.['idempotency-key'] === undefined
    return this.#send(needsKey ? withIdempotencyKey(request) : request)
  }

  /** Undefined if the runtime repeats requests. Every failed write then has an unknown outcome, so none should share a group. */
  cachedShard(key: string): KeyRange | undefined {
    return this.#transport.wire.repeatsRequests ? undefined : this.#batcher?.hints?.rangeOf(key)
  }

  #send(request: CallRequest): Promise<HttpResponse> {
    if (this.#unbatchedUntilMs !== undefined && this.#timers.nowMs() < this.#unbatchedUntilMs)
      return this.#sendAsPost(request)
    if (this.#batcher === undefined) {
      this.#batcher = new Batcher(this.#transport, this.#timers, this.#fallback)
      if (this.#transport.wire.isRequestScoped)
        this.#transport.wire.afterTick(() => {
          this.#batcher = undefined
        })
    }
    return this.#batcher.send(request)
  }

  readonly #fallback: Fallback = (request, rejection) => {
    const { status, problem } = rejection
    if (isBodyRejection(rejection)) return this.#afterBodyLimit(request, rejection)
    if (request.isWrite && !rejection.hadNoEffect) return undefined
    if (isRouteRejection(rejection)) {
      return this.#sendAsPost(request).then((response) => {
        // If the call's own route is rejected too, the cause is the caller or the address.
        if (response.ok || response.problem !== undefined) this.#unbatchedUntilMs = this.#timers.nowMs() + UNBATCHED_MS
        return response
      })
    }
    if (problem !== undefined) return undefined
    // An application may allow anonymous GETs only.
    return status === 401 && request.method === 'GET' ? this.#sendAlone(request) : undefined
  }

  #afterBodyLimit(request: CallRequest, rejection: HttpResponse): Promise<HttpResponse> | undefined {
    // Only the probe was sent.
    if (rejection.hadNoEffect) {
      this.#unbatchedUntilMs = this.#timers.nowMs() + UNBATCHED_MS
      return this.#sendAsPost(request)
    }
    if (!request.isWrite) return this.#sendAlone(request)
    if (request.method !== 'PUT' || request.headers?.['idempotency-key'] === undefined) return undefined
    // The key makes a second attempt safe, but its failure says nothing about the first.
    return this.#sendAlone(request).then(
      (response) => response.withOutcome('unknown'),
      (error: unknown) => {
        throw error instanceof NoResponseError ? new NoResponseError(error.code, 'unknown', error.attempts) : error
      },
    )
  }

  /** Proxies repeat PUT and DELETE after a lost response, but not POST. */
  async #sendAsPost(request: CallRequest): Promise<HttpResponse> {
    const { method, path, headers, body } = request
    if (method === 'GET' || method === 'POST' || headers?.['idempotency-key'] !== undefined)
      return await this.#sendAlone(request)
    if (method === 'DELETE' && path.startsWith(KEY_PATH)) return deleteResponse(await this.#sendAlone(asBatch(request)))
    if (method === 'PUT') {
      const post = {
        method: 'POST',
        headers: { ...headers, 'content-type': CALLS_TYPE },
        body: encodeBody({ value: body }),
      }
      return await this.#sendAlone({ ...request, ...post })
    }
    return await this.#sendAlone(withIdempotencyKey(request))
  }

  #sendAlone(call: CallRequest): Promise<HttpResponse> {
    // The CORS configuration of an application or a proxy may not allow these optional headers.
    const { 'flotilla-attempt-id': _attempt, 'request-id': _request, ...portable } = call.headers ?? {}
    const headers = this.#transport.wire.isBrowser ? portable : call.headers
    const abandonIf: HttpRequest['abandonIf'] = isRetriedWrite(call) ? ['not-ready', 'unresponsive'] : ['not-ready']
    return sendWithBackoff(this.#timers, this.#transport.closed, { ...call, headers, abandonIf }, (request) =>
      call.isRenewal || call.isPoll ? this.#transport.sendNow(request) : this.#transport.send(request),
    )
  }
}

function isLarge({ path, body }: CallRequest): boolean {
  return path.length + (body?.length ?? 0) > FRAMED_BYTES_MAX
}

function withIdempotencyKey(request: CallRequest): CallRequest {
  return { ...request, hasImplicitKey: true, headers: { 'idempotency-key': randomName(), ...request.headers } }
}

function asBatch(request: CallRequest): CallRequest {
  const { 'if-match': tag, 'if-none-match': absent, ...headers } = request.headers ?? {}
  const operation = {
    op: 'delete',
    key: btoa(atob(request.path.slice(KEY_PATH.length).replaceAll('-', '+').replaceAll('_', '/'))),
    keyEncoding: 'base64',
    ifRevision: tag === undefined ? undefined : Number(tag.slice(1, -1)),
    ifAbsent: absent === undefined ? undefined : true,
  }
  return {
    ...request,
    method: 'POST',
    path: '/batch',
    headers: { ...headers, 'content-type': 'application/json' },
    body: utf8Encode(JSON.stringify({ ops: [operation] })),
    classify: (response) => verdictOf(request, deleteResponse(response)),
  }
}

/** Converts the response to a batch of one delete into that of the key route. */
function deleteResponse(response: HttpResponse): HttpResponse {
  const { ok, endpoint, json, body, isVerified } = response
  if (!ok) return response
  const { error, deleted, revision } = Object(Object(json?.results)[0])
  if (error !== undefined)
    return new HttpResponse(endpoint, error.status, {}, utf8Encode(JSON.stringify(error)), isVerified)
  if (deleted === undefined) return response.unverified()
  const headers = { 'flotilla-deleted': String(deleted), 'flotilla-revision': String(revision) }
  return new HttpResponse(endpoint, 204, headers, body, isVerified)
}
