/**
 * Connections to a Redis server, or to all primaries of a Redis Cluster. They never reconnect by themselves: ioredis
 * reports a failed SELECT only as an event, and would then read database 0.
 */
import { Cluster, Redis, type RedisOptions } from 'ioredis'
import type { SourceTls } from '../source.ts'

export interface RedisAccess {
  readonly host: string
  readonly port: number
  readonly username: string
  readonly password: string
  readonly database: number
  readonly tls: SourceTls | undefined
}

const TIMEOUT_MS = 5_000

export class RedisConnections {
  /** One connection per primary, in a stable order. */
  readonly primaries: Redis[] = []
  readonly #access: RedisAccess
  readonly #opened: (Redis | Cluster)[] = []
  #cluster: Cluster | undefined

  constructor(access: RedisAccess) {
    this.#access = access
  }

  /** Routes each command to the node that has its key. Undefined for a single server. */
  get cluster(): Cluster | undefined {
    return this.#cluster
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
    const nodes = new Map(slots.map(([, , node]) => [node?.[2], { host: node?.[0] || host, port: node?.[1] ?? port }]))
    for (const node of nodes.values()) this.primaries.push(await this.connect(node))
    const options = { lazyConnect: true, clusterRetryStrategy: null, redisOptions: this.#options }
    const cluster = new Cluster([...nodes.values()], options)
    // The cluster client opens connections of its own, also to nodes that become primaries later.
    cluster.on('+node', (node: Redis) =>
      node.on('error', ({ command }: Error & { readonly command?: { readonly name: string } }) => {
        if (command?.name === 'select') node.disconnect()
      }),
    )
    this.#cluster = await this.#start(cluster)
  }

  /** Opens a further connection, which `close` also closes. */
  connect({ host = this.#access.host, port = this.#access.port }: RedisOptions): Promise<Redis> {
    return this.#start(new Redis({ ...this.#options, host, port, lazyConnect: true, retryStrategy: null }))
  }

  close(): void {
    for (const client of this.#opened) if (client.status !== 'end') client.disconnect()
  }

  get #options(): RedisOptions {
    const { username, password, database, tls } = this.#access
    return {
      username,
      password,
      db: database,
      connectTimeout: TIMEOUT_MS,
      commandTimeout: TIMEOUT_MS,
      connectionName: 'flotilla-migrate',
      enableReadyCheck: false,
      ...(tls === undefined ? {} : { tls }),
    }
  }

  async #start<Client extends Redis | Cluster>(client: Client): Promise<Client> {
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
