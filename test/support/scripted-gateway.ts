/** Lets a scripted HTTP server stand in for a gateway. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { decode } from '@msgpack/msgpack'
import { CALLS_PATH, encodeResults, RESULTS_TYPE, type WireCall } from '../../src/protocol/calls/index.ts'

/** Marks the response as a gateway's. A list of one call is returned as that call, and its response is wrapped. */
export function acceptRequest(
  { method = '', url = '', headers }: IncomingMessage,
  body: Buffer,
  response: ServerResponse,
) {
  response.setHeader('request-id', 'scripted')
  if (url !== CALLS_PATH) return { method, url, headers, body }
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
