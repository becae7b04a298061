/** Opens a client of HTTP gateways, using only web-standard APIs. */

import { SINGLE_USE_PREFIX } from '../../protocol/calls/index.ts'
import { invalidArgument } from '../arguments.ts'
import type { Client } from '../types.ts'
import { randomName, webWorld } from '../web-world.ts'
import type { HttpConnectOptions } from './connect-options.ts'
import { HttpClient } from './http-client.ts'
import { type HttpWire, isSendableToken } from './transport/index.ts'

const RESERVED_HEADER =
  /^((content|flotilla|if)-.*|accept(-encoding)?|connection|expect|host|idempotency-key|keep-alive|transfer-encoding|upgrade)$/i

/** Validates a comma-separated list of gateway URLs. */
export function toGatewayUrls(text: string): string[] {
  const urls = [
    ...new Set(
      String(text)
        .split(',')
        .map((url) => url.trim()),
    ),
  ]
  for (const url of urls) {
    // Checked first, because the other messages print the address.
    if (/^(?:[^/]*\/\/)?[^/]*@/.test(url))
      throw invalidArgument('a gateway address must not contain credentials; use the token option')
    const shown = JSON.stringify(url.slice(0, 80))
    if (!/^https?:\/\//.test(url) || !URL.canParse(url))
      throw invalidArgument(`a gateway address must be an http:// or https:// URL, but is ${shown}`)
    const { search, hash } = new URL(url)
    if (search !== '' || hash !== '')
      throw invalidArgument(`a gateway address must not have a query or fragment: ${shown}`)
  }
  return urls
}

export function openHttpClient(urls: readonly string[], options: HttpConnectOptions, wire?: HttpWire): Client {
  const { token, maxConnections } = options
  const mayRepeat = wire?.repeatsRequests ?? true
  const { exactlyOnce = mayRepeat } = options
  if (maxConnections !== undefined && !(Number.isSafeInteger(maxConnections) && maxConnections >= 1))
    throw invalidArgument(`maxConnections must be a positive integer, but is ${maxConnections}`)
  if (token !== undefined && !isSendableToken(token))
    throw invalidArgument('token must be one line of printable ASCII characters')
  return new HttpClient(urls, {
    token,
    headers: toHeaders(options),
    wire,
    maxConnections,
    world: webWorld(),
    newKey: exactlyOnce ? () => (mayRepeat ? SINGLE_USE_PREFIX : '') + randomName() : undefined,
    identifiesAttempts: exactlyOnce && mayRepeat,
  })
}

function toHeaders({ headers, token }: HttpConnectOptions): Record<string, string> | undefined {
  if (headers === undefined) return undefined
  const entries = Symbol.iterator in headers ? [...(headers as Iterable<[string, string]>)] : Object.entries(headers)
  for (const [name, value] of entries) {
    // The message omits the value, which may be a secret.
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name) || typeof value !== 'string' || !/^[\t -~]*$/.test(value))
      throw invalidArgument('headers must map header names to strings of printable ASCII characters')
    if (RESERVED_HEADER.test(name)) throw invalidArgument(`headers must not include ${name}, which the client controls`)
    if (token !== undefined && name.toLowerCase() === 'authorization')
      throw invalidArgument('token and an Authorization header must not be combined')
  }
  return Object.fromEntries(entries.map(([name, value]) => [name.toLowerCase(), value]))
}
