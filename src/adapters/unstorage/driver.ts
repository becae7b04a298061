/** The unstorage driver. An item is stored unchanged under `base`, followed by its key. */
import { LIMITS, utf8DecodeLossy } from '../../base/index.ts'
import {
  type Bytes,
  type Client,
  checkOptions,
  invalidArgument,
  type OwnedBytes,
  openHttpClient,
  toGatewayUrls,
} from '../../client/index.ts'

/** The options of a driver that uses the application's client. */
export interface FlotillaDriverOptions {
  /** The driver never closes it. */
  readonly client: Client
  /** Ignored. Nitro passes the driver's name along with its options. */
  readonly driver?: string
  /** Prepended to stored keys, without a separator. Defaults to `unstorage/`. */
  readonly base?: string
  /** The TTL in seconds for items that are written without one. By default they do not expire. */
  readonly ttl?: number
}

/** The options of a driver that opens its own client on first use. They can be written as JSON. */
export interface FlotillaUrlOptions extends Omit<FlotillaDriverOptions, 'client'> {
  /** The `http://` or `https://` URLs of gateways, separated by commas. */
  readonly url: string
  /** The bearer token. */
  readonly token?: string | undefined
}

type AnyOptions = Partial<FlotillaDriverOptions & FlotillaUrlOptions>

const OPTIONS = {
  client: 'object',
  url: 'string',
  token: 'string',
  driver: 'string',
  base: 'string',
  ttl: 'number',
} as const

/** Assignable to unstorage's `Driver`. */
export interface FlotillaDriver<Options = FlotillaDriverOptions> {
  readonly name: string
  readonly flags: { readonly ttl: true }
  readonly options: Options
  getInstance(): Client
  hasItem(key: string): Promise<boolean>
  getItem(key: string): Promise<string | null>
  getItemRaw(key: string): Promise<OwnedBytes | null>
  setItem(key: string, value: string, options?: { readonly ttl?: number }): Promise<void>
  setItemRaw(key: string, value: Bytes, options?: { readonly ttl?: number }): Promise<void>
  removeItem(key: string): Promise<void>
  getKeys(base?: string): Promise<string[]>
  clear(base?: string): Promise<void>
  /** Closes the client that the driver opened for `url`. A later call opens another. */
  dispose?(): Promise<void>
}

/**
 * Creates an unstorage driver. TTLs are rounded up to seconds, and 0 means no expiry.
 * @example
 * const storage = createStorage({ driver: flotillaDriver({ client: db }) })
 * const remote = createStorage({ driver: flotillaDriver({ url: 'http://127.0.0.1:8080', token }) })
 */
export function flotillaDriver(options: FlotillaUrlOptions): Required<FlotillaDriver<FlotillaUrlOptions>>
export function flotillaDriver(options: FlotillaDriverOptions): FlotillaDriver
export function flotillaDriver(options: AnyOptions): FlotillaDriver<AnyOptions> {
  const { client, dispose } = clientSource(options)
  const { base: prefix = 'unstorage/' } = options
  const write: FlotillaDriver['setItemRaw'] = async (key, value, itemOptions) => {
    const ttl = Math.ceil(itemOptions?.ttl ?? options.ttl ?? 0)
    // The client rejects a TTL that is not a number.
    await client().put(prefix + key, value, ttl <= 0 || ttl > LIMITS.ttlSecondsMax ? {} : { ttl })
  }
  return {
    name: 'flotilla',
    flags: { ttl: true },
    options,
    getInstance: client,
    dispose,
    hasItem: async (key) => (await client().get(prefix + key)) !== undefined,
    async getItem(key) {
      const value = await client().get(prefix + key)
      // Decoding is lenient, because unstorage's `snapshot` also reads raw items with `getItem`.
      return value === undefined ? null : utf8DecodeLossy(value)
    },
    getItemRaw: async (key) => (await client().get(prefix + key)) ?? null,
    setItem: write,
    setItemRaw: write,
    async removeItem(key) {
      await client().del(prefix + key)
    },
    async getKeys(base = '') {
      const keys: string[] = []
      for await (const key of client()
        .text()
        .keys({ prefix: prefix + base }))
        keys.push(key.slice(prefix.length))
      return keys
    },
    async clear(base = '') {
      await client().deleteRange(prefix + base === '' ? { start: '\0' } : { prefix: prefix + base })
    },
  }
}

/** Validates the options. `client` returns the caller's client, or opens one for `url`. */
function clientSource(options: AnyOptions): { client(): Client; dispose(): Promise<void> } {
  if (options?.url === undefined && typeof options?.client?.text !== 'function')
    throw invalidArgument('flotillaDriver must be given a url or a client, as in flotillaDriver({ client: db })')
  checkOptions('flotillaDriver', options, OPTIONS)
  const { client, url, token } = options
  if (client !== undefined) {
    if (url !== undefined || token !== undefined) throw invalidArgument('client must not be combined with url or token')
    return { client: () => client, dispose: async () => {} }
  }
  const urls = toGatewayUrls(url ?? '')
  let opened: Client | undefined
  return {
    client() {
      opened ??= openHttpClient(urls, token === undefined ? {} : { token })
      return opened
    },
    async dispose() {
      const closing = opened
      opened = undefined
      await closing?.close()
    },
  }
}
