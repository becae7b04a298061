/** Opens a client of HTTP gateways, using only web-standard APIs. */

import { invalidOption } from '../check-options.ts'
import type { Client } from '../types.ts'
import { randomName, webWorld } from '../web-world.ts'
import type { HttpConnectOptions } from './connect-options.ts'
import { HttpClient } from './http-client.ts'
import type { HttpWire } from './transport/index.ts'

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
    if (/^[^/]*(\/\/)?[^/]*@/.test(url))
      throw invalidOption('a gateway address must not contain credentials; use the token option')
    const shown = JSON.stringify(url.slice(0, 80))
    if (!/^https?:\/\//.test(url) || !URL.canParse(url))
      throw invalidOption(`a gateway address must be an http:// or https:// URL, but is ${shown}`)
    const { search, hash } = new URL(url)
    if (search !== '' || hash !== '')
      throw invalidOption(`a gateway address must not have a query or fragment: ${shown}`)
  }
  return urls
}

export function openHttpClient(urls: readonly string[], options: HttpConnectOptions, wire?: HttpWire): Client {
  const { token, exactlyOnce, maxConnections } = options
  if (maxConnections !== undefined && !(Number.isSafeInteger(maxConnections) && maxConnections >= 1))
    throw invalidOption(`maxConnections must be a positive integer, but is ${maxConnections}`)
  const newKey = exactlyOnce === true ? randomName : undefined
  return new HttpClient(urls, { token, wire, maxConnections, world: webWorld(), newKey })
}
