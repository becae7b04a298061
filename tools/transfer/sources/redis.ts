/** The strings of one Redis or Valkey database, or of a Redis Cluster. Changes arrive as keyspace notifications. */
import { type Redis, ReplyError } from 'ioredis'
import type { Key } from '../../../shard-map/index.ts'
import { type Clock, present } from '../../../src/base/index.ts'
import { CliError, EXIT, printable, shellWord } from '../../cli/index.ts'
import type { Identity } from '../identity.ts'
import { Changes, type Entry, type KeyPage, type Source } from '../source.ts'
import { type RedisAccess, RedisConnections } from './redis-connections.ts'

const SCAN_COUNT = 1_000
const DELETION_EVENTS = new Set(['del', 'expired', 'evicted', 'rename_from', 'move_from'])
/** These commands remove keys without notifications. */
const FLUSH_CALLS = /^cmdstat_(?:flushdb|flushall|swapdb):calls=(\d+)/gm
const TRANSIENT_REPLY = /^(LOADING|BUSY|CLUSTERDOWN|TRYAGAIN|MASTERDOWN|MOVED|ASK)/
const PTTL_NO_KEY = -2

export interface RedisSourceOptions extends RedisAccess {
  /** The URL without its password, for messages. */
  readonly shown: string
  readonly prefix: Uint8Array
  readonly clock: Clock
}

export class RedisSource implements Source {
  readonly name = 'Redis'
  readonly renewsSilently = false
  readonly unsupported = new Map<string, number>()
  readonly #options: RedisSourceOptions
  readonly #pattern: string
  #connections: RedisConnections | undefined
  /** The connections that carry the subscriptions. */
  #subscribed: RedisConnections | undefined
  #changes = new Changes()

  constructor(options: RedisSourceOptions) {
    this.#options = options
    this.#pattern = `${Buffer.from(options.prefix)
      .toString('utf8')
      .replace(/[*?[\]\\^-]/g, '\\$&')}*`
  }

  /** `run_id` changes at every restart and failover, either of which can lose writes. INFO may be forbidden. */
  identify(): Promise<Identity> {
    return this.#use(async ({ primaries }) => {
      const sections = primaries.flatMap((node) =>
        ['server', 'replication', 'commandstats'].map((name) => node.info(name)),
      )
      const info = (await Promise.all(sections.map(unlessRejected))).join('\n')
      if (info.includes('master_link_status:down')) throw new Error('it is a replica that has lost its primary')
      const runIds = [...info.matchAll(/^run_id:(\w+)/gm)].map(([, id]) => id)
      const flushes = [...info.matchAll(FLUSH_CALLS)].reduce((sum, [, calls]) => sum + Number(calls), 0)
      return { ids: runIds.length === 0 ? [] : [runIds.sort().join()], flushes }
    })
  }

  changes(): Promise<Changes> {
    return this.#use(async (connections) => {
      if (this.#subscribed !== connections) {
        for (const node of connections.primaries) await this.#subscribe(connections, node)
        // Redis does not replay the notifications that a disconnected subscriber missed.
        this.#changes.hasGap = this.#subscribed !== undefined
        this.#subscribed = connections
      }
      const changes = this.#changes
      this.#changes = new Changes()
      return changes
    })
  }

  /** The cursor is the index of a primary and its SCAN cursor. */
  list(cursor: string | undefined): Promise<KeyPage> {
    return this.#use(async (connections) => {
      const { primaries } = connections
      if (cursor === undefined) this.unsupported.clear()
      const [index = '0', position = '0'] = cursor?.split(' ') ?? []
      const node = present(primaries[Number(index)], 'the primary of a cursor')
      const [following, names] = await node.scanBuffer(position, 'MATCH', this.#pattern, 'COUNT', SCAN_COUNT)
      for (const type of await Promise.all(names.map((name) => connections.send(name, (owner) => owner.type(name)))))
        if (type !== 'none' && type !== 'string') this.unsupported.set(type, (this.unsupported.get(type) ?? 0) + 1)
      const nextIndex = Number(index) + (following.toString() === '0' ? 1 : 0)
      const next = nextIndex < primaries.length ? `${nextIndex} ${following}` : undefined
      return { keys: names.map((name) => name.toString('latin1')), next }
    })
  }

  read(keys: readonly Key[]): Promise<readonly (Entry | undefined)[]> {
    return this.#use(async (connections) => {
      const names = keys.map((key) => Buffer.from(key, 'latin1'))
      // MGET returns null for other types, where GET fails. In a cluster, it cannot span hash slots.
      const groups = connections.isCluster ? names.map((name) => [name]) : [names]
      const replies = groups.map((group) =>
        connections.send(present(group[0], 'a key'), (node) => node.mgetBuffer(group)),
      )
      const values = (await Promise.all(replies)).flat()
      const ttls = await Promise.all(names.map((name) => connections.send(name, (node) => node.pttl(name))))
      const nowMs = this.#options.clock.nowMs()
      return values.map((value, index) => {
        const ttlMs = ttls[index] ?? PTTL_NO_KEY
        if (value === null || ttlMs === PTTL_NO_KEY) return undefined
        return { value, expiresAtMs: ttlMs < 0 ? undefined : nowMs + ttlMs }
      })
    })
  }

  async close(): Promise<void> {
    this.#connections?.close()
    this.#connections = undefined
  }

  async #subscribe(connections: RedisConnections, node: Redis): Promise<void> {
    const { shown, database } = this.#options
    // Managed services often forbid CONFIG. If they send no notifications, the final comparison finds the changes.
    const setting = await unlessRejected(node.config('GET', 'notify-keyspace-events'))
    if (Array.isArray(setting) && !['K', 'A'].every((flag) => String(setting[1]).includes(flag)))
      throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', 'Redis must send keyspace notifications to be followed', [
        'redis-cli config set notify-keyspace-events KA    on every primary',
        `flotilla migrate redis ${shellWord(shown)} --once    copy without following`,
      ])
    const subscriber = await connections.connect(node.options)
    const channel = `__keyspace@${database}__:`
    subscriber.on('pmessageBuffer', (_pattern: string, name: Buffer, event: Buffer) =>
      this.#changes.add(name.toString('latin1', channel.length), DELETION_EVENTS.has(event.toString())),
    )
    await subscriber.psubscribe(channel + this.#pattern)
  }

  /** Connects if necessary. Any failure closes all connections, so that a retry starts from a known state. */
  async #use<Result>(work: (connections: RedisConnections) => Promise<Result>): Promise<Result> {
    try {
      if (this.#connections?.isBroken === true) await this.close()
      if (this.#connections === undefined) {
        this.#connections = new RedisConnections(this.#options)
        await this.#connections.open()
      }
      return await work(this.#connections)
    } catch (error) {
      await this.close()
      throw error instanceof Error && !(error instanceof CliError) ? explain(error, this.#options.shown) : error
    }
  }
}

function isRejection(error: Error): boolean {
  return error instanceof ReplyError && !TRANSIENT_REPLY.test(error.message)
}

function unlessRejected<Reply>(command: Promise<Reply>): Promise<Reply | undefined> {
  return command.catch((error: Error) => (isRejection(error) ? undefined : Promise.reject(error)))
}

function explain(error: Error & { readonly command?: { readonly name: string } }, shown: string): CliError {
  const reason = printable(error.message)
  if (!isRejection(error) || /^(NOAUTH|WRONGPASS)/.test(reason))
    return new CliError(EXIT.unavailable, 'UNAVAILABLE', `cannot read from Redis at ${shown} (${reason})`)
  const code = reason.startsWith('NOPERM') ? 'PERMISSION_DENIED' : 'INVALID_ARGUMENT'
  return new CliError(EXIT.failed, code, `Redis at ${shown} rejected ${error.command?.name.toUpperCase()}: ${reason}`)
}
