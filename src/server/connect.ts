import { type ClientTls, NodeWire } from '../client/http/node/index.ts'
import {
  type Client,
  checkOptions,
  invalidArgument,
  openHttpClient,
  RouterClient,
  toGatewayUrls,
} from '../client/index.ts'
import { type ErrorCode, FlotillaError } from '../protocol/index.ts'
import { FollowingRouter } from '../router/index.ts'
import { discoverCluster, openNatsTransport, TransportError, type TransportErrorCode } from '../transport/index.ts'
import { withoutCredentials } from './config/address.ts'
import { LocalAdmin } from './local-admin.ts'
import { withoutUndefined } from './nats-credentials.ts'
import { readTextFile } from './runtime/read-text-file.ts'
import { newClientWorld, systemClock, systemRandom, uniqueName } from './system.ts'

/** Options of `connect`. Broker credentials have the same names as the `transport` settings of a store. */
export interface ConnectOptions {
  /**
   * Selects a cluster if several share a broker. NATS only, as are `user`, `password`, `nkey`, `creds` and
   * `clusterKey`.
   */
  readonly clusterId?: string
  readonly user?: string
  readonly password?: string
  /** The broker's token over NATS, or the gateway's bearer token over HTTP. */
  readonly token?: string
  /** The seed of an NKey. */
  readonly nkey?: string
  /** The path of a `.creds` file. */
  readonly creds?: string
  /** The stores' `transport.clusterKey`, if they have one. */
  readonly clusterKey?: string
  /** TLS settings for brokers or `https://` gateways. Over NATS, `{}` requires encryption. */
  readonly tls?: ConnectTls
  /**
   * Generates an idempotency key for each write, and retries unknown outcomes until the deadline. Stores keep a small
   * deduplication record per write for some minutes. Over HTTP in Bun and Deno, it defaults to true.
   */
  readonly exactlyOnce?: boolean
  /** HTTP only. Added to every request, for example for the authentication of a host application. */
  readonly headers?: Readonly<Record<string, string>>
  /**
   * HTTP only. Limits concurrent data requests, except watches and lease renewals. A request carries many calls, and
   * the default is 512. If the gateway lacks `POST /calls`, a request carries one call, and the default is 64.
   */
  readonly maxConnections?: number
}

/** Each item is given either as PEM text or as a file path. */
export interface ConnectTls {
  /** The trusted certificate authorities. Defaults to those of Node. */
  readonly ca?: string
  readonly caFile?: string
  /** The client certificate for mutual TLS. Requires a key. */
  readonly cert?: string
  readonly certFile?: string
  readonly key?: string
  readonly keyFile?: string
  /** For brokers that expect the TLS handshake before their greeting. NATS only. */
  readonly handshakeFirst?: boolean
  /** `false` disables verification of the server's certificate. Use it only for testing. */
  readonly rejectUnauthorized?: boolean
}

/** The options that apply only to NATS. */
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

/** Maps connection failures to public error codes. Only a missing broker or cluster is retryable. */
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
 * Connects to a cluster, either directly over NATS (`nats://`, or `tls://` to require encryption) or through gateways
 * (`http://`, `https://`). Separate several addresses of one kind with commas for failover.
 *
 * Rejects with INVALID_ARGUMENT, and over NATS also with UNAUTHENTICATED or UNAVAILABLE. Gateways are not contacted
 * until the first call.
 * @example
 * const db = await connect('http://10.0.0.1:8080,http://10.0.0.2:8080', { exactlyOnce: true })
 * await db.put('greeting', 'hello')
 * await db.close()
 */
export async function connect(url: string, options: ConnectOptions = {}): Promise<Client> {
  checkOptions('connect', options, {
    ...NATS_OPTIONS,
    token: 'string',
    tls: 'object',
    headers: 'object',
    exactlyOnce: 'boolean',
    maxConnections: 'number',
  })
  checkOptions('tls', options.tls ?? {}, TLS_OPTIONS)
  if (/^https?:\/\//.test(url)) return await connectOverHttp(url, options)
  if (!/^(nats|tls):\/\//i.test(url)) {
    const shown = JSON.stringify(withoutCredentials(String(url)).slice(0, 80))
    throw invalidArgument(`the address must begin with nats://, tls://, http:// or https://, but is ${shown}`)
  }
  return await connectOverNats(url, options).catch((error: unknown) => {
    throw explained(error)
  })
}

async function connectOverHttp(text: string, options: ConnectOptions): Promise<Client> {
  const urls = toGatewayUrls(text)
  // Credentials must never be ignored silently.
  const misplaced = NATS_NAMES.find((name) => options[name] !== undefined)
  if (misplaced !== undefined)
    throw invalidArgument(`${misplaced} applies only to nats:// addresses; a gateway takes token and tls`)
  const { tls } = options
  return openHttpClient(urls, options, new NodeWire(tls && toHttpsTls(urls, tls)))
}

function newKeyOf({ exactlyOnce }: ConnectOptions): (() => string) | undefined {
  return exactlyOnce === true ? uniqueName : undefined
}

function toHttpsTls(urls: readonly string[], tls: ConnectTls): ClientTls {
  if (!urls.every((url) => url.startsWith('https:')))
    throw invalidArgument('with tls, every gateway address must use https://')
  if (tls.handshakeFirst !== undefined) throw invalidArgument('tls.handshakeFirst applies only to brokers')
  const pem: Partial<Record<(typeof TLS_FILES)[number], string>> = {}
  for (const name of TLS_FILES) {
    const text = tls[name]
    const file = tls[`${name}File`]
    if (text !== undefined && file !== undefined)
      throw invalidArgument(`tls.${name} and tls.${name}File must not be combined`)
    if (text !== undefined) pem[name] = text
    if (file !== undefined) pem[name] = readPem(name, file)
  }
  return { ...pem, ...(tls.rejectUnauthorized === undefined ? {} : { rejectUnauthorized: tls.rejectUnauthorized }) }
}

function readPem(name: string, file: string): string {
  const read = readTextFile(file)
  if (read.ok) return read.text
  throw invalidArgument(`tls.${name}File${read.line === undefined ? ' ' : ': '}${read.why}`)
}

async function connectOverNats(url: string, options: ConnectOptions): Promise<Client> {
  for (const name of ['maxConnections', 'headers'] as const)
    if (options[name] !== undefined) throw invalidArgument(`${name} applies only to http:// and https:// addresses`)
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
  const following = new FollowingRouter({
    clock: systemClock,
    random: systemRandom,
    transport,
    anyStore: () => found.stores[next++ % found.stores.length] ?? '',
    discover: () => discoverCluster({ ...broker, clock: systemClock, clusterId: found.clusterId }),
    close: () => transport.close(),
  })
  await following.follower.started
  const { router } = following
  const admin = new LocalAdmin(router)
  const close = (): Promise<void> => admin.close().finally(() => router.close())
  return new RouterClient(following, close, undefined, newClientWorld(), newKeyOf(options), admin.send)
}
