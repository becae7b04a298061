/** Lets a scripted HTTP server stand in for a gateway. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { decode } from '@msgpack/msgpack'
import { fetchWire, type HttpWire } from '../../src/client/http/transport/index.ts'
import { CALLS_PATH, encodeResults, RESULTS_TYPE, type WireCall } from '../../src/protocol/calls/index.ts'

/**
 * Marks the response as a gateway's. A list of one call is returned as that call, and its response is wrapped.
 * A probe of that route is answered here, and returns undefined.
 */
export function acceptRequest(
  { method = '', url = '', headers }: IncomingMessage,
  body: Buffer,
  response: ServerResponse,
) {
  response.setHeader('request-id', 'scripted')
  if (url !== CALLS_PATH) return { method, url, headers, body }
  if (body.every((byte) => byte === 0)) return void response.writeHead(204).end()
  const [call] = (decode(body) as { calls: [WireCall] }).calls
  const { writeHead, end } = response
  let head = { status: 200, headers: {} }
  Object.assign(response, {
    writeHead(status: number, fields = {}) {
      head = { status, headers: fields }
      return response
    },
    end(content = '') {
      Object.assign(response, { writeHead, end })
      const result = { position: 0, revision: undefined, ...head, body: Buffer.from(content) }
      response.writeHead(200, { 'content-type': RESULTS_TYPE }).end(encodeResults([result]))
    },
  })
  return { method: call[0], url: call[1], headers: { ...headers, ...call[3] }, body: Buffer.from(call[4] ?? []) }
}

/** The same for a scripted `fetch`. A 502 stands for a proxy, and is passed on unwrapped, as is a list of results. */
export function scriptedWire(respond: (url: string, init: RequestInit) => Promise<Response>): HttpWire {
  return fetchWire(async (url, init) => {
    if (!url.endsWith(CALLS_PATH)) {
      const response = await respond(url, init)
      response.headers.set('request-id', 'scripted')
      return response
    }
    if ((init.body as Uint8Array).length === 0) return new Response(null, { status: 204 })
    const [[method, path, , headers]] = (decode(init.body as Uint8Array) as { calls: [WireCall] }).calls
    const response = await respond(new URL(path, url).href, { ...init, method, headers: headers ?? {} })
    const { status } = response
    if (status === 502 || response.headers.get('content-type') === RESULTS_TYPE) return response
    const body = new Uint8Array(await response.arrayBuffer())
    const result = { position: 0, status, revision: undefined, headers: Object.fromEntries(response.headers), body }
    return new Response(new Uint8Array(encodeResults([result])), { headers: { 'content-type': RESULTS_TYPE } })
  })
}
