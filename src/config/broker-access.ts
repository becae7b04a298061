/** Decides who may use the embedded broker. Its clients bypass the gateway, and can read and write every key. */
import { type BrokerAddress, credentialsInUse, type NatsCredentials, parseBrokerAddress } from '../transport/index.ts'
import { isLoopbackHost } from './address.ts'
import type { Config } from './schema.ts'

export function authenticatesClients({ tokens, tls }: Config['gateway']): boolean {
  return tokens.length > 0 || tls?.caFile !== undefined
}

export function brokerAddresses({ servers }: Config['transport']): BrokerAddress[] {
  return servers.map(parseBrokerAddress).filter((address) => typeof address !== 'string')
}

/**
 * Returns where the store would host the embedded broker, if anywhere. With `auto`, the address must be loopback, as on
 * a developer's machine, and TLS must not be required, because that broker has none.
 */
export function embeddedAddress(transport: Config['transport']): BrokerAddress | undefined {
  const { embedded, tls } = transport
  const [address] = brokerAddresses(transport)
  if (embedded === false || address === undefined) return undefined
  const needsTls = address.isEncrypted || (tls !== undefined && tls !== null)
  return embedded === true || (isLoopbackHost(address.host) && !needsTls) ? address : undefined
}

/** The credentials that the store presents to a broker, whether they are settings or part of an address. */
export function brokerCredentials(transport: Config['transport']): NatsCredentials {
  const { user, password, token, nkey, creds } = transport
  const given = Object.entries({ user, password, token, nkey, creds }).filter(([, value]) => value !== undefined)
  return credentialsInUse(brokerAddresses(transport), Object.fromEntries(given))
}

/** The credentials that the embedded broker requires. Without any, it accepts every client. */
export function embeddedCredentials(
  transport: Config['transport'],
): { readonly token: string } | { readonly user: string; readonly password: string } | undefined {
  const { user, password, token } = brokerCredentials(transport)
  if (token) return { token }
  return user !== undefined && password ? { user, password } : undefined
}

/** Whether the store may host a broker, authenticates its clients, and has no broker credentials of any kind. */
export function lacksBrokerCredentials({ gateway, transport }: Config): boolean {
  const hasNone = Object.keys(brokerCredentials(transport)).length === 0
  return hasNone && authenticatesClients(gateway) && embeddedAddress(transport) !== undefined
}
