/** Converts transport options into connection options. These contain secrets; log only `shownServers`. */
import { readFile } from 'node:fs/promises'
import {
  type Authenticator,
  credsAuthenticator,
  nkeyAuthenticator,
  tokenAuthenticator,
  usernamePasswordAuthenticator,
} from 'nats'
import type { Random } from '../../base/index.ts'
import { TransportError } from '../transport-error.ts'
import { type BrokerAddress, hostPort, parseBrokerAddress } from './broker-address.ts'
import type { NatsTls } from './open-socket.ts'
import type { BrokerServer } from './server-list.ts'

/** Broker credentials: at most one of user, token, nkey and creds. */
export interface NatsCredentials {
  readonly user?: string
  readonly password?: string
  readonly token?: string
  /** The seed of an NKey, beginning with `SU`. */
  readonly nkey?: string
  /** The path of a `.creds` file. */
  readonly creds?: string
}

export interface NatsServerOptions {
  /**
   * `nats://host:port`, or `tls://host:port` to require encryption. Credentials in a URL apply if `credentials` is
   * empty.
   */
  readonly servers: readonly string[]
  readonly credentials?: NatsCredentials
  /** As in the `nats` client: `{}` requires TLS, and null disables it. */
  readonly tls?: NatsTls | null
}

export interface BrokerConnectionOptions {
  readonly name: string
  readonly servers: readonly BrokerServer[]
  readonly tls: NatsTls | null | undefined
  /** Randomises the order of servers and adds jitter to retries. */
  readonly random: Random | undefined
  /** Called per connection, because credential files may be rotated. Rejects with TransportError `BAD_OPTIONS`. */
  readonly readAuthenticator: () => Promise<Authenticator | undefined>
}

/** `name` appears in the broker's connection list. Rejects with TransportError `BAD_OPTIONS`. */
export async function toConnectionOptions(
  options: NatsServerOptions & { readonly random?: Random },
  name: string,
): Promise<BrokerConnectionOptions> {
  const { tls, random } = options
  if (options.servers.length === 0)
    throw new TransportError('BAD_OPTIONS', 'transport.servers is empty: it must list at least one broker')
  const servers = options.servers.map(readServer)
  if (tls === null && servers.some((server) => server.isEncrypted)) {
    throw new TransportError('BAD_OPTIONS', 'transport.tls: null disables encryption, but a tls:// address requires it')
  }
  const credentials = credentialsInUse(servers, options.credentials)
  const readAuthenticator = (): Promise<Authenticator | undefined> => toAuthenticator(credentials)
  // Validate the credentials before connecting.
  await readAuthenticator()
  return { name, servers, tls, random, readAuthenticator }
}

/** Formats the servers without credentials. */
export function shownServers(servers: readonly string[]): string {
  return servers.map((server) => hostPort(readServer(server))).join(', ')
}

function readServer(text: string): BrokerAddress {
  const address = parseBrokerAddress(text)
  if (typeof address !== 'string') return address
  const shown = JSON.stringify(text.replace(/^([^:/@]+:\/\/)?.*@/s, '$1<redacted>@').slice(0, 80))
  throw new TransportError('BAD_OPTIONS', `the broker's address ${shown} ${address}`)
}

function hasCredentials({ user, token }: BrokerAddress): boolean {
  return user !== undefined || token !== undefined
}

/** Returns `given` unless it is empty, and otherwise the credentials of the first address that has some. */
export function credentialsInUse(servers: readonly BrokerAddress[], given: NatsCredentials = {}): NatsCredentials {
  if (Object.keys(given).length > 0) return given
  const { user, password, token } = servers.find(hasCredentials) ?? {}
  return {
    ...(user === undefined ? {} : { user }),
    ...(password === undefined ? {} : { password }),
    ...(token === undefined ? {} : { token }),
  }
}

async function toAuthenticator(credentials: NatsCredentials): Promise<Authenticator | undefined> {
  const { user, password, token, nkey, creds } = credentials
  const given = { user, token, nkey, creds }
  const names = Object.entries(given).flatMap(([name, value]) => (value === undefined ? [] : [name]))
  if (names.length > 1) {
    throw new TransportError('BAD_OPTIONS', `transport has ${names.join(' and ')}: give one kind of credentials`)
  }
  if (password !== undefined && user === undefined) {
    throw new TransportError('BAD_OPTIONS', 'transport.password is given without transport.user')
  }
  if (user !== undefined) return usernamePasswordAuthenticator(user, password)
  if (token !== undefined) return tokenAuthenticator(token)
  if (nkey !== undefined) return tried('transport.nkey is not the seed of an NKey', nkeyAuthenticator(bytesOf(nkey)))
  if (creds === undefined) return undefined
  const file = await readFile(creds).catch((error: NodeJS.ErrnoException) => {
    throw new TransportError('BAD_OPTIONS', `transport.creds cannot be read: ${error.code ?? error.message}`)
  })
  return tried('transport.creds is not a NATS credentials file', credsAuthenticator(file))
}

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text.trim())
}

/** Validates a secret by signing a nonce before any broker asks for it. */
function tried(problem: string, authenticator: Authenticator): Authenticator {
  try {
    authenticator('nonce')
  } catch {
    // The client's error may contain the secret.
    throw new TransportError('BAD_OPTIONS', problem)
  }
  return authenticator
}
