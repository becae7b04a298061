/**
 * Connections to a Redis server, or to all primaries of a Redis Cluster. They never reconnect by themselves: ioredis
 * reports a failed SELECT only as an event, and would then read database 0. Its cluster client is not used, because it
 * ignores nodes that announce no host, and never finishes connecting to a cluster that is down.
 */
import { Redis, type RedisOptions } from 'ioredis'
import { present } from '../../../src/base/index.ts'
import type { SourceTls } from '../source.ts'

const SLOTS = 16_384
const POLYNOMIAL = 0x1021

export interface RedisAccess {
  readonly host: string
  readonly port: number
  readonly username: string
  readonly password: string
  readonly database: number
  readonly tls: SourceTls | undefined
}

const TIMEOUT_MS = 5_000

/** The hash slot of a key in a Redis Cluster: the CRC-16/XMODEM of its hash tag, or of the whole key if it has none. */
function slotOf(key: Buffer): number {
  const open = key.indexOf('{')
  const close = open < 0 ? -1 : key.indexOf('}', open)
  let crc = 0
  for (const byte of close > open + 1 ? key.subarray(open + 1, close) : key) {
    crc ^= byte << 8
    for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? POLYNOMIAL : 0)) & 0xffff
  }
  return crc % SLOTS
}

export class RedisConnections {
  /** One connection per primary, in a stable order. */
  readonly primaries: Redis[] = []
  readonly #access: RedisAccess
  readonly #opened: Redis[] = []
  /** Connections to the targets of ASK redirections, by address. */
  readonly #importing = new Map<string, Promise<Redis>>()
  /** The primary of each hash slot. Undefined for a single server. */
  #owners: Redis[] | undefined
  #isClosed = false

  constructor(access: RedisAccess) {
    this.#access = access
  }

  get isCluster(): boolean {
    return this.#owners !== undefined
  }

  /** Sends one command to the key's primary, and follows ASK. Rejects if the slot has moved or is unassigned. */
  async send<Reply>(key: Buffer, command: (node: Redis) => Promise<Reply>): Promise<Reply> {
    const owner = this.#owners?.[slotOf(key)] ?? present(this.primaries[0], 'the connection')
    try {
      return await command(owner)
    } catch (error) {
      const redirection = error instanceof Error ? /^ASK \d+ ([^?\s]*):(\d+)$/.exec(error.message) : null
      if (redirection === null || this.#isClosed) throw error
      // An empty host stands for the one that was asked.
      const address = { host: redirection[1] || owner.options.host || this.#access.host, port: Number(redirection[2]) }
      const name = `${address.host}:${address.port}`
      const connecting = this.#importing.get(name) ?? this.connect(address)
      this.#importing.set(name, connecting)
      const target = await connecting
      // ASKING applies only to the next command, so nothing may come between them.
      const [, reply] = await Promise.all([target.asking(), command(target)])
      return reply
    }
  }

  get isBroken(): boolean {
    return this.#opened.some(({ status }) => status === 'end')
  }

  async open(): Promise<void> {
    const { host, port } = this.#access
    const seed = await this.connect({ host, port })
    // HELLO needs no permission, but requires Redis 6.
    const greeting = await seed.call('HELLO', '2').catch(() => seed.info('server'))
    if (!/mode[,:]cluster/.test(String(greeting))) {
      this.primaries.push(seed)
      return
    }
    const slots = (await seed.cluster('SLOTS')).sort(([one], [other]) => one - other)
    if (slots.length === 0) throw new Error('the cluster has no assigned hash slots')
    const nodes = new Map<string, { readonly id: string | undefined; readonly client: Redis }>()
    this.#owners = new Array(SLOTS)
    for (const [first, last, primary] of slots) {
      // An empty or null host stands for the one that was asked, and `?` for an unknown one.
      const address = { host: primary?.[0] || host, port: primary?.[1] ?? port }
      const name = `${address.host}:${address.port}`
      const id = primary?.[2]
      const known = nodes.get(name)
      if (address.host === '?' || (known !== undefined && known.id !== id))
        throw new Error('each primary must announce its own address; set cluster-preferred-endpoint-type to ip')
      const client = known?.client ?? (await this.connect(address))
      nodes.set(name, { id, client })
      this.#owners.fill(client, first, last + 1)
    }
    for (const { client } of nodes.values()) this.primaries.push(client)
  }

  /** Opens a further connection, which `close` also closes. */
  connect({ host = this.#access.host, port = this.#access.port }: RedisOptions): Promise<Redis> {
    return this.#start(new Redis({ ...this.#options, host, port, lazyConnect: true, retryStrategy: null }))
  }

  close(): void {
    this.#isClosed = true
    for (const client of this.#opened) if (client.status !== 'end') client.disconnect()
  }

  get #options() {
    const { username, password, database, tls } = this.#access
    return {
      username,
      password,
      db: database,
      connectTimeout: TIMEOUT_MS,
      commandTimeout: TIMEOUT_MS,
      // A server that hangs never closes its side.
      disconnectTimeout: 0,
      connectionName: 'flotilla-migrate',
      enableReadyCheck: false,
      // RESP3 needs Redis 6, and changes the shape of some replies.
      protocol: 2 as const,
      ...(tls === undefined ? {} : { tls }),
    }
  }

  async #start(client: Redis): Promise<Redis> {
    this.#opened.push(client)
    // The cause arrives as an event; `connect` only reports that the connection is closed.
    let cause: unknown
    client.on('error', (error: unknown) => {
      cause ??= error
    })
    await client.connect().catch((error: unknown) => Promise.reject(cause ?? error))
    if (cause !== undefined) throw cause
    return client
  }
}
