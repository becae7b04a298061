/** Sends calls in batches, or on their own routes if the gateway or a proxy does not accept `POST /calls`. */
import { encode } from '@msgpack/msgpack'
import { utf8Encode } from '../../../base/index.ts'
import { CALLS_TYPE } from '../../../protocol/calls/index.ts'
import { randomName } from '../../web-world.ts'
import { type HttpRequest, HttpResponse, type HttpTransport, type Timers, verdictOf } from '../transport/index.ts'
import { Batcher, type Fallback } from './batcher.ts'
import type { CallRequest } from './pending-call.ts'

/** After this time the route is tried again, because the gateways may have been upgraded. */
const UNBATCHED_MS = 30_000
const KEY_PATH = '/kv64/'
/** With these, a proxy or middleware rejects a route, method or content type without forwarding the request. */
const ROUTE_REJECTIONS: readonly number[] = [403, 404, 405, 415]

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

  readonly #fallback: Fallback = (request, { status, problem }) => {
    if (problem === undefined ? ROUTE_REJECTIONS.includes(status) : problem.code === 'ROUTE_NOT_FOUND') {
      return this.#sendAsPost(request).then((response) => {
        // If the call's own route is rejected too, the cause is the caller or the address.
        if (response.ok || response.problem !== undefined) this.#unbatchedUntilMs = this.#timers.nowMs() + UNBATCHED_MS
        return response
      })
    }
    if (problem !== undefined) return undefined
    if (status === 413) return this.#sendAsPost(request)
    // An application may allow anonymous GETs only.
    return status === 401 && request.method === 'GET' ? this.#sendAlone(request) : undefined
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
        body: encode({ value: body }),
      }
      const response = await this.#sendAlone({ ...request, ...post })
      // The bare value may still fit the limit of a proxy.
      if (response.status !== 413 || response.problem !== undefined) return response
    }
    return await this.#sendAlone({ ...request, headers: { ...headers, 'idempotency-key': randomName() } })
  }

  #sendAlone(call: CallRequest): Promise<HttpResponse> {
    // Older gateways ignore the attempt id, and do not allow it in a CORS preflight.
    const { 'flotilla-attempt-id': _, ...portable } = call.headers ?? {}
    const headers = this.#transport.wire.isBrowser ? portable : call.headers
    const abandonIf: HttpRequest['abandonIf'] =
      portable['idempotency-key'] === undefined ? ['not-ready'] : ['not-ready', 'unresponsive']
    const request = { ...call, headers, abandonIf }
    return call.isRenewal || call.isPoll ? this.#transport.sendNow(request) : this.#transport.send(request)
  }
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
