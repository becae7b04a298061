/** The strings of one database of Redis or Valkey. Changes come as keyspace notifications, which a server sends only when it is told to. */
import { Redis } from 'ioredis'
import { CliError, EXIT } from '../../cli/index.ts'
import type { Source, SourceEntry, SourceTls } from '../source.ts'

const CONNECT_MS = 5_000
const SCAN_COUNT = 500
/** `K`: notifications by key; `A`: of everything that changes one, but for what is evicted or a module's. */
const EVENTS_WANTED = ['K', 'A']
const EVENTS_CURE = 'redis-cli config set notify-keyspace-events KA'

export interface RedisOptions {
  /** `redis://` or `rediss://`, with user, password and database. */
  readonly url: string
  /** The same without secrets, for people. */
  readonly shown: string
  readonly database: number
  readonly tls: SourceTls | undefined
  readonly prefix: Uint8Array
}

export class RedisSource implements Source {
  readonly name = 'Redis'
  readonly leftOut = new Map<string, number>()
  readonly #options: RedisOptions
  readonly #client: Redis
  #subscriber: Redis | undefined

  static async open(options: RedisOptions): Promise<RedisSource> {
    return new RedisSource(options, await connected(options))
  }

  private constructor(options: RedisOptions, client: Redis) {
    this.#options = options
    this.#client = client
  }

  async follow(onChanged: (key: Uint8Array) => void, onGap: () => void): Promise<void> {
    await this.#refuseSilence()
    const subscriber = await connected(this.#options)
    this.#subscriber = subscriber
    const channel = `__keyspace@${this.#options.database}__:`
    subscriber.on('pmessageBuffer', (_pattern: string, name: Buffer) => onChanged(name.subarray(channel.length)))
    await subscriber.psubscribe(`${channel}${escapeGlob(this.#options.prefix)}*`)
    // The client subscribes again by itself, and nobody repeats what happened in between.
    subscriber.on('ready', onGap)
  }

  async *entries(): AsyncGenerator<readonly SourceEntry[]> {
    this.leftOut.clear()
    const match = `${escapeGlob(this.#options.prefix)}*`
    let cursor = '0'
    do {
      const [next, keys] = await this.#client.scanBuffer(cursor, 'MATCH', match, 'COUNT', SCAN_COUNT)
      cursor = next.toString()
      const found = await this.read(keys)
      const missing = keys.filter((_, position) => found[position] === undefined)
      await this.#count(missing)
      yield found.filter((entry) => entry !== undefined)
    } while (cursor !== '0')
  }

  async read(keys: readonly Uint8Array[]): Promise<readonly (SourceEntry | undefined)[]> {
    if (keys.length === 0) return []
    const names = keys.map((key) => Buffer.from(key))
    // Of anything but a string it answers with nothing.
    const values = await this.#client.mgetBuffer(names)
    const lifetimes = await this.#answers(names, 'pttl')
    return names.map((key, position) => {
      const value = values[position]
      const leftMs = Number(lifetimes[position])
      if (value === null || value === undefined) return undefined
      return leftMs < 0 ? { key, value } : { key, value, expiresInMs: leftMs }
    })
  }

  async close(): Promise<void> {
    this.#subscriber?.disconnect()
    this.#client.disconnect()
  }

  /** Of keys without a string: a hash, a list; or they have gone meanwhile. */
  async #count(keys: readonly Buffer[]): Promise<void> {
    for (const type of await this.#answers(keys, 'type')) {
      if (type === 'none' || type === 'string') continue
      this.leftOut.set(String(type), (this.leftOut.get(String(type)) ?? 0) + 1)
    }
  }

  async #answers(keys: readonly Buffer[], command: 'pttl' | 'type'): Promise<unknown[]> {
    if (keys.length === 0) return []
    const pipeline = this.#client.pipeline()
    for (const key of keys) pipeline[command](key)
    const answers = (await pipeline.exec()) ?? []
    return answers.map(([error, answer]) => {
      if (error !== null) throw error
      return answer
    })
  }

  async #refuseSilence(): Promise<void> {
    // A service that forbids the question may still tell of changes; what it does not tell is found at the end.
    const answer = await this.#client.config('GET', 'notify-keyspace-events').catch(() => undefined)
    if (!Array.isArray(answer)) return
    const events = String(answer[1] ?? '')
    if (EVENTS_WANTED.every((event) => events.includes(event))) return
    throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', 'Redis does not tell of changes, so they cannot be followed', [
      `${EVENTS_CURE}    lets it, and costs it a little`,
      `flotilla migrate redis ${this.#options.shown} --once    copies what is there now`,
    ])
  }
}

async function connected({ url, shown, tls }: RedisOptions): Promise<Redis> {
  const client = new Redis(url, {
    lazyConnect: true,
    connectTimeout: CONNECT_MS,
    connectionName: 'flotilla-migrate',
    ...(tls === undefined ? {} : { tls }),
  })
  let reason = 'no answer'
  // Without a listener an error of the connection would end the process; requests that fail for it tell as well.
  client.on('error', (error: Error) => {
    reason = error.message
  })
  try {
    await client.connect()
    await client.ping()
    return client
  } catch (error) {
    client.disconnect()
    if (!(error instanceof Error)) throw error
    const why = error.message.startsWith('Connection is closed') ? reason : error.message
    throw new CliError(EXIT.unavailable, 'UNAVAILABLE', `Redis does not answer at ${shown} (${why})`)
  }
}

/** So that a prefix means itself where Redis expects a pattern. */
function escapeGlob(prefix: Uint8Array): string {
  return Buffer.from(prefix)
    .toString('utf8')
    .replace(/[*?[\]\\^-]/g, '\\$&')
}
