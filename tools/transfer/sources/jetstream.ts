/** A bucket of NATS JetStream KV. Its stream remembers, so that a watch which lost its connection goes on behind what it has told. */
import {
  type ConnectionOptions,
  connect,
  credsAuthenticator,
  type KV,
  type KvEntry,
  KvWatchInclude,
  type NatsConnection,
  type QueuedIterator,
} from 'nats'
import type { Clock } from '../../../src/base/index.ts'
import { CliError, EXIT } from '../../cli/index.ts'
import { type Source, type SourceEntry, type SourceTls, startsWith } from '../source.ts'

const CONNECT_MS = 5_000
const RETRY_MS = 1_000
const ENTRIES_AT_A_TIME = 500
const MS_PER_NS = 1e-6
/** What JetStream takes as a key. */
const KEY = /^[-/=.\w]+$/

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
}

export class JetStreamSource implements Source {
  readonly name: string
  readonly leftOut = new Map<string, number>()
  readonly #options: JetStreamOptions
  readonly #connection: NatsConnection
  readonly #bucket: KV
  /** Of each key; 0 for ever. */
  readonly #ageMsMax: number
  #isClosed = false

  static async open(options: JetStreamOptions): Promise<JetStreamSource> {
    const { servers, bucket } = options
    let connection: NatsConnection
    try {
      connection = await connect(connectionOptions(options))
    } catch (error) {
      throw failure(`NATS does not answer at ${servers}`, error)
    }
    try {
      const kv = await connection.jetstream().views.kv(bucket, { bindOnly: true })
      const { streamInfo } = await kv.status()
      return new JetStreamSource(options, connection, kv, streamInfo.config.max_age * MS_PER_NS)
    } catch (error) {
      await connection.close()
      throw failure(`there is no bucket ${JSON.stringify(bucket)}`, error, ['nats kv ls    lists them'])
    }
  }

  private constructor(options: JetStreamOptions, connection: NatsConnection, bucket: KV, ageMsMax: number) {
    this.name = `the bucket ${options.bucket}`
    this.#options = options
    this.#connection = connection
    this.#bucket = bucket
    this.#ageMsMax = ageMsMax
  }

  async follow(onChanged: (key: Uint8Array) => void, onGap: () => void): Promise<void> {
    let changes = await this.#bucket.watch({ include: KvWatchInclude.UpdatesOnly })
    const goOn = async (): Promise<void> => {
      while (!this.#isClosed) {
        try {
          for await (const { key } of changes) onChanged(Buffer.from(key))
          if (this.#isClosed) return
          changes = await this.#bucket.watch({ include: KvWatchInclude.UpdatesOnly })
          onGap()
        } catch (error) {
          if (!(error instanceof Error)) throw error
          // The stream has no leader for now; the watch begins again, and what it missed is looked for.
          await new Promise<void>((resolve) => this.#options.clock.after(RETRY_MS, resolve))
        }
      }
    }
    void goOn()
  }

  async *entries(): AsyncGenerator<readonly SourceEntry[]> {
    let isAll = false
    let all: QueuedIterator<KvEntry> | undefined
    // It may be told before the iterator is here, and what has arrived by then is still delivered.
    const initializedFn = (): void => {
      isAll = true
      all?.stop()
    }
    all = await this.#bucket.watch({ initializedFn })
    if (isAll) all.stop()
    let entries: SourceEntry[] = []
    for await (const found of all) {
      const entry = this.#entryOf(found)
      if (entry === undefined || !startsWith(entry.key, this.#options.prefix)) continue
      if (entries.push(entry) < ENTRIES_AT_A_TIME) continue
      yield entries
      entries = []
    }
    if (entries.length > 0) yield entries
  }

  async read(keys: readonly Uint8Array[]): Promise<readonly (SourceEntry | undefined)[]> {
    const names = keys.map((key) => Buffer.from(key).toString('utf8'))
    try {
      const found = await Promise.all(names.map((name) => (KEY.test(name) ? this.#bucket.get(name) : null)))
      return found.map((entry) => this.#entryOf(entry))
    } catch (error) {
      throw failure('JetStream does not answer', error)
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#connection.close()
  }

  #entryOf(found: KvEntry | null): SourceEntry | undefined {
    if (found === null || found.operation !== 'PUT') return undefined
    const entry = { key: Buffer.from(found.key), value: found.value }
    if (this.#ageMsMax === 0) return entry
    const ageMs = this.#options.clock.wallMs() - found.created.getTime()
    return { ...entry, expiresInMs: Math.max(0, this.#ageMsMax - ageMs) }
  }
}

function connectionOptions({ servers, user, password, credentials, isTls, tls }: JetStreamOptions): ConnectionOptions {
  return {
    servers,
    name: 'flotilla migrate',
    timeout: CONNECT_MS,
    // A broker that restarts is waited for, as long as the migration runs.
    maxReconnectAttempts: -1,
    ...(user === '' ? {} : { user, pass: password }),
    ...(credentials === undefined ? {} : { authenticator: credsAuthenticator(Buffer.from(credentials)) }),
    ...(isTls ? { tls } : {}),
  }
}

function failure(sentence: string, error: unknown, next: readonly string[] = []): CliError {
  if (!(error instanceof Error)) throw error
  return new CliError(EXIT.unavailable, 'UNAVAILABLE', `${sentence} (${error.message})`, next)
}
