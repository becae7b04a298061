/** The `connect` function of `flotilla/client`. */
import { checkOptions } from '../check-options.ts'
import { openHttpClient, toGatewayUrls } from '../http/connect.ts'
import type { HttpConnectOptions } from '../http/connect-options.ts'
import type { Client } from '../types.ts'

/**
 * Connects through HTTP gateways, which are not contacted until the first call. Separate several URLs with commas for
 * failover. For `nats://` addresses or custom certificates, use `connect` from `flotilla`.
 * @example
 * const db = await connect('https://shop.example/db', { token })
 * await db.text().put('greeting', 'hello')
 */
export async function connect(url: string, options: HttpConnectOptions = {}): Promise<Client> {
  checkOptions('connect', options, {
    token: 'string',
    headers: 'object',
    exactlyOnce: 'boolean',
    maxConnections: 'number',
  })
  return openHttpClient(toGatewayUrls(url), options)
}
