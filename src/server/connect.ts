import { type Client, HttpClient, RouterClient } from '../client/index.ts'
import { type ClientTls, NodeWire } from '../http-node/index.ts'
import { type ErrorCode, FlotillaError } from '../protocol/index.ts'
import { createRouter } from '../router/index.ts'
import { discoverCluster, openNatsTransport, TransportError, type TransportErrorCode } from '../transport/index.ts'
import { checkOptions } from './check-options.ts'
import { withoutCredentials } from './config/address.ts'
import { withoutUndefined } from './nats-credentials.ts'
import { readTextFile } from './read-text-file.ts'
import { newClientWorld, systemClock, systemRandom, uniqueName } from './system.ts'

/** A client for a cluster that runs elsewhere. How to present oneself to a broker is named as in the configuration of a store, under `transport`. */
export interface ConnectOptions {
  /** Which cluster, where several share a NATS server. Only over NATS, as are `user`, `password`, `nkey`, `creds` and `clusterKey`. */
  readonly clusterId?: string
  readonly user?: string
  readonly password?: string
  /** For the broker over NATS, for the gateway over HTTP. */
  readonly token?: string
  /** The seed of an NKey. */
  readonly nkey?: string
  /** The path of a `.creds` file. */
  readonly creds?: string
  /** The key of the cluster, where its stores have one. Only over NATS. */
  readonly clusterKey?: string
  /** For brokers, and for `https://` gateways where Node's own authorities do not do. Over NATS, `{}` insists on encryption. */
  readonly tls?: ConnectTls
  /**
   * Each write happens once, whatever becomes of connections, stores and leaders: one whose outcome is unknown is sent again until its deadline, under a name that the client makes up. It costs the
   * stores a small row for each write, for some minutes.
   */
  readonly exactlyOnce?: boolean
  /** HTTP only. Limits concurrent requests; further calls queue. Defaults to 64. Watches do not count. */
  readonly maxConnections?: number
}

/** PEM texts, or the paths of files with them: one of the two for each. */
export interface ConnectTls {
  /** Who signed the certificates of the other side. Absent: the authorities that Node knows. */
  readonly ca?: string
  readonly caFile?: string
  /** For servers that ask for a certificate; with a key. */
  readonly cert?: string
  readonly certFile?: string
  readonly key?: string
  readonly keyFile?: string
  /** For brokers that begin with TLS instead of their greeting. Only over NATS. */
  readonly handshakeFirst?: boolean
  /** `false` takes a server's word for who it is. For trials. */
  readonly rejectUnauthorized?: boolean
}

/** Beside `tls` and `token`, which both kinds of addresses know. */
const NATS_OPTIONS = {
  clusterId: 'string',
  user: 'string',
  password: 'string',
  nkey: 'string',
  creds: 'string',
  clusterKey: 'string',
} as const
const NATS_NAMES = Object.keys(NATS_OPTIONS) as (keyof typeof NATS_OPTIONS)[]
const TLS_FILES = ['ca', 'cert', 'key'] as const
const TLS_OPTIONS = {
  ca: 'string',
  cert: 'string',
  key: 'string',
  caFile: 'string',
  certFile: 'string',
  keyFile: 'string',
  handshakeFirst: 'boolean',
  rejectUnauthorized: 'boolean',
} as const

/**
 * Why nothing was connected, as callers of the client are told everything. Trying again helps only where somebody may start what is missing.
 */
const CODES: Readonly<Record<TransportErrorCode, ErrorCode>> = {
  BAD_ID: 'INVALID_ARGUMENT',
  BAD_OPTIONS: 'INVALID_ARGUMENT',
  SEVERAL_CLUSTERS: 'INVALID_ARGUMENT',
  AUTH_FAILED: 'UNAUTHENTICATED',
  TLS_FAILED: 'UNAVAILABLE',
  NO_BROKER: 'UNAVAILABLE',
  NO_CLUSTER: 'UNAVAILABLE',
}

function explained(error: unknown): unknown {
  if (!(error instanceof TransportError)) return error
  const { code, message } = error
  const retryable = code === 'NO_BROKER' || code === 'NO_CLUSTER'
  return new FlotillaError({ code: CODES[code], message, outcome: 'none', retryable }, { cause: error })
}

/**
 * Connects to a cluster: over NATS straight to the stores (`nats://host:port`, or `tls://host:port` where nothing may be said unencrypted), or over a gateway
 * (`http://host:port`, `https://host:port`). Several addresses of one kind are separated by commas; each will do. Rejects with a FlotillaError: UNAVAILABLE when no broker or no store answers, UNAUTHENTICATED, or
 * INVALID_ARGUMENT.
 */
export async function connect(url: string, options: ConnectOptions = {}): Promise<Client> {
  checkOptions('connect', options, {
    ...NATS_OPTIONS,
    token: 'string',
    tls: 'object',
    exactlyOnce: 'boolean',
    maxConnections: 'number',
  })
  checkOptions('tls', options.tls ?? {}, TLS_OPTIONS)
  if (/^https?:\/\//.test(url)) return await connectOverHttp(url, options)
  if (!/^(nats|tls):\/\//i.test(url)) {
    const shown = JSON.stringify(withoutCredentials(String(url)).slice(0, 80))
    throw refused(`connect takes addresses that begin with nats://, tls://, http:// or https://, not ${shown}`)
  }
  return await connectOverNats(url, options).catch((error: unknown) => {
    throw explained(error)
  })
}

function refused(message: string): FlotillaError {
  return new FlotillaError({ code: 'INVALID_ARGUMENT', message, outcome: 'none', retryable: false })
}

async function connectOverHttp(text: string, options: ConnectOptions): Promise<Client> {
  const urls = [...new Set(text.split(',').map((url) => url.trim()))]
  for (const url of urls) checkGateway(url)
  // A secret that is passed is meant: it must not be left out in silence.
  const misplaced = NATS_NAMES.find((name) => options[name] !== undefined)
  if (misplaced !== undefined) throw refused(`${misplaced} is for nats:// addresses; a gateway takes token and tls`)
  const { token, tls, maxConnections } = options
  if (maxConnections !== undefined && !(Number.isSafeInteger(maxConnections) && maxConnections >= 1))
    throw refused(`maxConnections must be a positive integer, but is ${maxConnections}`)
  const wire = tls === undefined ? undefined : new NodeWire(toHttpsTls(urls, tls))
  return new HttpClient(urls, { token, wire, maxConnections, world: newClientWorld(), newKey: newKeyOf(options) })
}

function newKeyOf({ exactlyOnce }: ConnectOptions): (() => string) | undefined {
  return exactlyOnce === true ? uniqueName : undefined
}

function checkGateway(url: string): void {
  const shown = JSON.stringify(url.slice(0, 80))
  if (!/^https?:\/\//.test(url) || !URL.canParse(url)) throw refused(`${shown} is no http:// address of a gateway`)
  const { username, password, search, hash } = new URL(url)
  // Without the address, which has a secret in it.
  if (username !== '' || password !== '') throw refused('a gateway takes no user and password; give it a token')
  if (search !== '' || hash !== '') throw refused(`${shown} has more than an address: expected http://host:port`)
}

function toHttpsTls(urls: readonly string[], tls: ConnectTls): ClientTls {
  if (!urls.every((url) => url.startsWith('https:'))) throw refused('tls is for https:// addresses, and for brokers')
  if (tls.handshakeFirst !== undefined) throw refused('tls.handshakeFirst is for brokers')
  const pem: Partial<Record<(typeof TLS_FILES)[number], string>> = {}
  for (const name of TLS_FILES) {
    const text = tls[name]
    const file = tls[`${name}File`]
    if (text !== undefined && file !== undefined) throw refused(`tls.${name} and tls.${name}File exclude each other`)
    if (text !== undefined) pem[name] = text
    if (file !== undefined) pem[name] = readPem(name, file)
  }
  return { ...pem, ...(tls.rejectUnauthorized === undefined ? {} : { rejectUnauthorized: tls.rejectUnauthorized }) }
}

function readPem(name: string, file: string): string {
  const read = readTextFile(file)
  if (read.ok) return read.text
  throw refused(`tls.${name}File${read.line === undefined ? ' ' : ': '}${read.why}`)
}

async function connectOverNats(url: string, options: ConnectOptions): Promise<Client> {
  if (options.maxConnections !== undefined)
    throw refused('maxConnections applies only to http:// and https:// addresses')
  const servers = url.split(',').map((server) => server.trim())
  const { user, password, token, nkey, creds, clusterKey, tls } = options
  const broker = {
    servers,
    credentials: withoutUndefined({ user, password, token, nkey, creds }),
    ...(tls === undefined ? {} : { tls }),
  }
  const found = await discoverCluster({
    ...broker,
    clock: systemClock,
    ...(options.clusterId === undefined ? {} : { clusterId: options.clusterId }),
  })
  const transport = await openNatsTransport({
    clusterId: found.clusterId,
    address: `client-${uniqueName()}`,
    incarnation: '',
    role: 'client',
    ...broker,
    clusterKey,
    clock: systemClock,
    random: systemRandom,
  })
  let next = 0
  const router = createRouter({
    clock: systemClock,
    random: systemRandom,
    transport,
    anyStore: () => found.stores[next++ % found.stores.length] ?? '',
    close: () => transport.close(),
  })
  return new RouterClient(router, () => router.close(), undefined, newClientWorld(), newKeyOf(options))
}
