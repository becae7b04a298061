/** Opens a client of HTTP gateways, using only web-standard APIs. */
import type { Timer } from '../../base/index.ts'
import { type HttpWire, webTimers } from '../../http/index.ts'
import { invalidOption } from '../check-options.ts'
import type { ClientWorld } from '../transactions.ts'
import type { Client } from '../types.ts'
import type { HttpConnectOptions } from './connect-options.ts'
import { HttpClient } from './http-client.ts'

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

function webWorld(): ClientWorld {
  return {
    clock: {
      nowMs: webTimers.nowMs,
      wallMs: () => Date.now(),
      after: inBackground,
      soon: (run) => void webTimers.after(0, run),
    },
    awaited: webTimers,
    random: { below: (bound) => (crypto.getRandomValues(new Uint32Array(1))[0] ?? 0) % bound },
    name: randomName(),
  }
}

/** A held lock must not keep a Node process alive. Browsers return a number, which has no `unref`. */
function inBackground(delayMs: number, run: () => void): Timer {
  // biome-ignore lint/style/noRestrictedGlobals: this is a clock adapter for web-standard runtimes.
  const timeout = setTimeout(run, delayMs)
  timeout.unref?.()
  return { cancel: () => clearTimeout(timeout) }
}

/** Avoids `randomUUID`, which browsers provide only to secure origins. */
function randomName(): string {
  return btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(9))))
    .replaceAll('+', 'x')
    .replaceAll('/', 'y')
}
