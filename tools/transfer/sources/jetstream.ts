/**
 * A NATS JetStream KV bucket. The adapter reads the bucket's stream directly, because the client's KV view hides the
 * headers that carry per-key TTLs and expiry markers, and does not find the keys of a mirror.
 */
import {
  AckPolicy,
  type ConnectionOptions,
  connect,
  credsAuthenticator,
  DeliverPolicy,
  type JetStreamManager,
  type MsgHdrs,
  millis,
  type NatsConnection,
  NatsError,
  nanos,
  type StoredMsg,
  type StreamInfo,
} from 'nats'
import type { Key } from '../../../shard-map/index.ts'
import { bytesToLatin1, type Clock } from '../../../src/base/index.ts'
import { CliError, EXIT, keyOf } from '../../cli/index.ts'
import type { Identity } from '../identity.ts'
import { Changes, type Entry, type KeyPage, type Source, type SourceTls } from '../source.ts'

const TIMEOUT_MS = 5_000
const PAGE_MESSAGES = 5_000
/** The server drops API requests when too many are queued. */
const READS_AT_ONCE = 100
const NO_MESSAGE_FOUND = 10037
const STREAM_NOT_FOUND = 10059
/** Dot-separated tokens without wildcards or white space. No other key can exist in a bucket. */
const VALID_KEY = /^[^\s.*>]+(?:\.[^\s.*>]+)*$/
const UNIT_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, '': 1_000, ms: 1 }

export interface JetStreamOptions {
  readonly servers: string
  readonly user: string
  readonly password: string
  /** The text of a credentials file. */
  readonly credentials: string | undefined
  readonly isTls: boolean
  readonly tls: SourceTls
  readonly bucket: string
  readonly prefix: Uint8Array
  readonly clock: Clock
  readonly connectTimeoutMs: number | undefined
}

export class JetStreamSource implements Source {
  readonly name: string
  readonly renewsSilently = false
  readonly #options: JetStreamOptions
  readonly #connection: NatsConnection
  readonly #manager: JetStreamManager
  readonly #stream: string
  /** The stream sequence up to which changes were returned. */
  #sequence: number | undefined

  static async open(options: JetStreamOptions): Promise<JetStreamSource> {
    const connection = await connect(connectionOptions(options)).catch(({ message }: Error) => {
      throw new CliError(EXIT.unavailable, 'UNAVAILABLE', `cannot connect to NATS at ${options.servers} (${message})`)
    })
    return new JetStreamSource(options, connection, await connection.jetstreamManager({ checkAPI: false }))
  }

  private constructor(options: JetStreamOptions, connection: NatsConnection, manager: JetStreamManager) {
    this.name = `the bucket ${options.bucket}`
    this.#options = options
    this.#connection = connection
    this.#manager = manager
    this.#stream = `KV_${options.bucket}`
  }

  async identify(): Promise<Identity> {
    const { created, state } = await this.#info()
    return { ids: [created], revision: state.last_seq }
  }

  async changes(): Promise<Changes> {
    const { last_seq: last } = (await this.#info()).state
    this.#sequence = Math.min(this.#sequence ?? last, last)
    if (this.#sequence === last) return new Changes()
    const { changes, sequence, hasMore } = await this.#readHeaders(this.#sequence).catch(this.#fail)
    this.#sequence = hasMore ? sequence : Math.max(sequence, last)
    return changes
  }

  async list(cursor = '0'): Promise<KeyPage> {
    const { changes, sequence, hasMore } = await this.#readHeaders(Number(cursor)).catch(this.#fail)
    return { keys: [...changes.keys.keys()], next: hasMore ? String(sequence) : undefined }
  }

  async read(keys: readonly Key[]): Promise<readonly (Entry | undefined)[]> {
    const { clock, bucket } = this.#options
    const { config, ts } = await this.#info()
    // Messages carry the server's time, which servers report from version 2.10.
    const offsetMs = clock.nowMs() - (ts === undefined ? clock.wallMs() : Date.parse(ts))
    // Mirrored and sourced messages may keep the subject of their original bucket.
    const prefix = `$KV.${config.mirror === undefined && config.sources === undefined ? bucket : '*'}.`
    const messages: (StoredMsg | undefined)[] = []
    for (let index = 0; index < keys.length; index += READS_AT_ONCE) {
      const some = keys.slice(index, index + READS_AT_ONCE)
      messages.push(...(await Promise.all(some.map((key) => this.#lastMessage(prefix, key)))))
    }
    return messages.map((message) => {
      if (message === undefined || isTombstone(message.header)) return undefined
      const ttlMs = ttlMsOf(message.header.get('Nats-TTL'), millis(config.max_age))
      const expiresAtMs = ttlMs === undefined ? undefined : message.time.getTime() + ttlMs + offsetMs
      return { value: Buffer.from(message.data), expiresAtMs }
    })
  }

  async close(): Promise<void> {
    await this.#connection.close()
  }

  #info(): Promise<StreamInfo> {
    return this.#manager.streams.info(this.#stream).catch(this.#fail)
  }

  /** The stream's leader serves this request, whereas a direct get may be stale. */
  async #lastMessage(prefix: string, key: Key): Promise<StoredMsg | undefined> {
    const name = Buffer.from(key, 'latin1').toString('utf8')
    if (!VALID_KEY.test(name)) return undefined
    return await this.#manager.streams
      .getMessage(this.#stream, { last_by_subj: prefix + name })
      .catch((error: Error) => (apiCodeOf(error) === NO_MESSAGE_FOUND ? undefined : this.#fail(error)))
  }

  /** Reads one page after a stream sequence. Each page uses its own consumer, so a retry depends on no server state. */
  async #readHeaders(after: number): Promise<{ changes: Changes; sequence: number; hasMore: boolean }> {
    const info = await this.#manager.consumers.add(this.#stream, {
      deliver_policy: DeliverPolicy.StartSequence,
      opt_start_seq: after + 1,
      ack_policy: AckPolicy.None,
      headers_only: true,
      mem_storage: true,
      num_replicas: 1,
      inactive_threshold: nanos(TIMEOUT_MS),
    })
    const page = { changes: new Changes(), sequence: after, hasMore: info.num_pending > 0 }
    const prefix = bytesToLatin1(this.#options.prefix)
    const consumer = this.#connection.jetstream().consumers.getPullConsumerFor(info)
    const request = { max_messages: Math.min(info.num_pending, PAGE_MESSAGES), expires: 1_000 }
    let received = 0
    for await (const message of page.hasMore ? await consumer.fetch(request) : []) {
      // A reconnect lost messages. The next page starts at the first of them.
      if (message.info.deliverySequence !== ++received) break
      const key = keyOf({ key: message.subject.split('.').slice(2).join('.') })
      if (key.startsWith(prefix)) page.changes.add(key, isTombstone(message.headers))
      page.sequence = message.seq
      page.hasMore = received < info.num_pending
    }
    // If this fails, the server removes the consumer after its inactivity threshold.
    consumer.delete().catch(() => {})
    return page
  }

  readonly #fail = (error: Error): never => {
    if (apiCodeOf(error) === STREAM_NOT_FOUND)
      throw new CliError(EXIT.unavailable, 'UNAVAILABLE', `${this.name} does not exist`, ['nats kv ls'])
    const message = `cannot read ${this.name} from JetStream (${error.message})`
    if (error instanceof NatsError && error.isPermissionError())
      throw new CliError(EXIT.failed, 'PERMISSION_DENIED', message)
    throw new CliError(EXIT.unavailable, 'UNAVAILABLE', message)
  }
}

function apiCodeOf(error: Error): number | undefined {
  return error instanceof NatsError ? error.api_error?.err_code : undefined
}

/** Clients mark deletions with `KV-Operation`. The server marks expired and purged keys with `Nats-Marker-Reason`. */
function isTombstone(headers: MsgHdrs | undefined): boolean {
  if (headers === undefined) return false
  return headers.has('Nats-Marker-Reason') || ['DEL', 'PURGE'].includes(headers.get('KV-Operation'))
}

/** `header` is empty, `never`, a number of seconds, or a Go duration such as `1h30m`. Zero means no limit. */
function ttlMsOf(header: string, maxAgeMs: number): number | undefined {
  if (header.toLowerCase() === 'never') return undefined
  let ownMs = 0
  for (const [, number, unit = ''] of header.matchAll(/([\d.]+)([^\d.]*)/g))
    ownMs += Number(number) * (UNIT_MS[unit] ?? (unit === 'ns' ? 1e-6 : 1e-3))
  const limits = [ownMs, maxAgeMs].filter((ms) => ms > 0)
  return limits.length === 0 ? undefined : Math.min(...limits)
}

function connectionOptions(options: JetStreamOptions): ConnectionOptions {
  const { servers, user, password, credentials, isTls, tls, connectTimeoutMs = TIMEOUT_MS } = options
  return {
    servers,
    name: 'flotilla migrate',
    timeout: connectTimeoutMs,
    maxReconnectAttempts: -1,
    noAsyncTraces: true,
    ...(user === '' ? {} : { user, pass: password }),
    ...(credentials === undefined ? {} : { authenticator: credsAuthenticator(Buffer.from(credentials)) }),
    ...(isTls ? { tls } : {}),
  }
}
