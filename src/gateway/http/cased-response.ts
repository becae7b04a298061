/**
 * Restores the conventional spelling of header names, which a web-standard `Response` turns into lower case. HTTP
 * ignores the difference, but scripts that search the output of `curl -i` do not.
 */
import { type IncomingMessage, type OutgoingHttpHeader, type OutgoingHttpHeaders, ServerResponse } from 'node:http'

type HeaderList = OutgoingHttpHeaders | OutgoingHttpHeader[]

const IRREGULAR = new Map(['ETag', 'WWW-Authenticate', 'traceparent'].map((name) => [name.toLowerCase(), name]))

export class CasedResponse<Request extends IncomingMessage = IncomingMessage> extends ServerResponse<Request> {
  override writeHead(status: number, headers?: string | HeaderList, afterReason?: HeaderList): this {
    if (typeof headers === 'string') return super.writeHead(status, headers, afterReason)
    // The fast path passes an array, whose names are already spelt correctly.
    if (headers === undefined || Array.isArray(headers)) return super.writeHead(status, headers)
    return super.writeHead(
      status,
      Object.entries(headers).flatMap(([name, value = '']) => [spell(name), value]),
    )
  }
}

function spell(name: string): string {
  return IRREGULAR.get(name) ?? name.replace(/\b[a-z]/g, (initial) => initial.toUpperCase())
}
