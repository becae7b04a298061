import { type ClientTls, NodeWire } from '../client/http/node/index.ts'
import { type Client, checkOptions, invalidArgument, openHttpClient, toGatewayUrls } from '../client/index.ts'
import { readTextFile, withoutCredentials } from '../config/index.ts'
import { lazyPart } from '../system/index.ts'
import type { ConnectOptions, ConnectTls } from './connect-options.ts'
import { copyOptions } from './copy-options.ts'

const loadNatsClient = /* @__PURE__ */ lazyPart('the NATS client', () => import('./connect-nats.ts'))

/** The options that apply only to NATS. */
const NATS_OPTIONS = {
  clusterId: 'string',
  user: 'string',
  password: 'string',
  nkey: 'string',
  creds: 'string',
  clusterKey: 'string',
} as const
const CONNECT_OPTIONS = {
  ...NATS_OPTIONS,
  token: 'string',
  tls: 'object',
  headers: 'object',
  exactlyOnce: 'boolean',
  maxConnections: 'number',
} as const
const CONNECT_NAMES = Object.keys(CONNECT_OPTIONS) as (keyof typeof CONNECT_OPTIONS)[]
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
  checkOptions('connect', options, CONNECT_OPTIONS)
  checkOptions('tls', options.tls ?? {}, TLS_OPTIONS)
  if (/^https?:\/\//.test(url)) return await connectOverHttp(url, options)
  if (!/^(nats|tls):\/\//i.test(url)) {
    const shown = JSON.stringify(withoutCredentials(String(url)).slice(0, 80))
    throw invalidArgument(`the address must begin with nats://, tls://, http:// or https://, but is ${shown}`)
  }
  // Reading by name includes inherited options.
  const copied: ConnectOptions = Object.fromEntries(CONNECT_NAMES.map((name) => [name, copyOptions(options[name])]))
  const { connectOverNats } = await loadNatsClient()
  return await connectOverNats(url, copied)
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
  throw invalidArgument(`tls.${name}File ${read.why}`)
}
