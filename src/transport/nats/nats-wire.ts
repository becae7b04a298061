/**
 * A NATS connection that reconnects until it is closed and logs why it is down. It hides two behaviours of the `nats`
 * client: throwing on a closed connection, and silently stopping its reader when a callback throws.
 */
import { ErrorCode, Events, type NatsConnection, NatsError, type Status } from 'nats'
import { type Clock, inThisRealm, LIMITS, type Logger } from '../../base/index.ts'
import { TransportError } from '../transport-error.ts'
import type { Wire } from '../wire.ts'
import { hostPort } from './broker-address.ts'
import type { Client } from './client-connection.ts'
import { ConnectionLog } from './connection-log.ts'
import { explainNatsError } from './nats-failure.ts'
import type { BrokerConnectionOptions } from './nats-options.ts'
import { type NatsSession, openSession } from './nats-session.ts'
import { type BrokerServer, ServerList } from './server-list.ts'
import { staggeredSearch } from './staggered-search.ts'

/** The retry delay per server: short to limit outages, with jitter because all stores retry together. */
const RETRY_MS = 200
const RETRY_JITTER_MS = 200
/** The delay before the next server is tried in parallel. A healthy server responds much sooner. */
const STAGGER_MS = 250
/** Servers in random order are raced this far apart, so a distant one loses against a near one. */
const RACE_MS = 25
/** The head start of a selected server. It covers a TLS handshake at the longest supported round trip. */
const WANTED_MS = 1_000
/** A load balancer may pass an attempt to the same frozen server, so a redial makes several, this far apart. */
const REDIAL_ATTEMPTS = 8
const REDIAL_STAGGER_MS = 100
/** The time allowed for the final flush. */
const CLOSE_GRACE_MS = 500
/** The wait for a no-responders status, which takes one round trip. */
const NO_RESPONDERS_MS = 500
/** A denied subscription is retried, because permissions can change without a reconnect. */
const RESUBSCRIBE_MS = 5_000

const AFTER_LOSS =
  'reconnecting; if it recurs, see the broker’s log: after “Slow Consumer” there, its max_pending is too small'

export interface NatsWireOptions {
  readonly connection: BrokerConnectionOptions
  /** The server list for log records. */
  readonly servers: string
  readonly clock: Clock
  readonly logger: Logger
  /** Shared by wires to the same servers, to avoid duplicate log records. */
  readonly connectionLog?: ConnectionLog
  /** Called with the reason each time all servers have failed. */
  readonly onAllFailed?: (reason: string) => void
  /** Receives the subject of each denied publish, which is then not logged. */
  readonly onDenied?: (subject: string) => void
  /** Called after each connect, before the wire opens. */
  readonly onConnected?: (server: BrokerServer) => void
  /** Restricts the wire to this server. */
  readonly only?: BrokerServer
}

export class NatsWire implements Wire {
  readonly #options: NatsWireOptions
  readonly #clock: Clock
  readonly #subscriptions = new Map<string, (bytes: Uint8Array) => void>()
  readonly #connectionLog: ConnectionLog
  readonly #servers: ServerList
  /** Aborts all connection attempts. */
  readonly #closing = new AbortController()
  readonly #flushes = new Set<(isFlushed: boolean) => void>()
  #client: Client | undefined
  #broker: string | undefined
  #allowsAnonymous = false
  /** The broker that `moveTo` has asked for. */
  #wanted: BrokerServer | undefined
  #isRedial = false
  #searching = new AbortController()
  #isOpen = false
  #payloadBytesMax: number = LIMITS.frameBytesMax
  #onChange: (() => void) | undefined
  #onFirst: ((outcome: TransportError | undefined) => void) | undefined
  /** Keeps the event loop alive while connecting, because `Clock` timers do not. */
  #keepAlivePort: InstanceType<typeof MessagePort> | undefined

  constructor(options: NatsWireOptions) {
    const { clock, connection, connectionLog } = options
    this.#options = options
    this.#clock = clock
    this.#servers = new ServerList(connection.servers, connection.random)
    this.#connectionLog = connectionLog ?? new ConnectionLog(clock, options.logger, options.servers)
  }

  /**
   * Starts connecting. Resolves with undefined after the first connect, or with the error if the configuration is
   * rejected; retries continue until `close`. Stays pending while no broker is reachable.
   */
  connect(): Promise<TransportError | undefined> {
    return new Promise((resolve) => {
      this.#onFirst = resolve
      void this.#run()
    })
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** The client's connection while the wire is open. */
  get connection(): NatsConnection | undefined {
    return this.#isOpen ? this.#client?.connection : undefined
  }

  get servers(): readonly BrokerServer[] {
    return this.#servers.inTurn()
  }

  /** The `host:port` of the broker while the wire is open. */
  get broker(): string | undefined {
    return this.#isOpen ? this.#broker : undefined
  }

  /** Like `broker`, but only if that broker accepts clients without credentials. */
  get anonymousBroker(): string | undefined {
    return this.#allowsAnonymous ? this.broker : undefined
  }

  get bytesRead(): number {
    return this.#client?.socket.bytesRead ?? 0
  }

  /** Reconnects to this server, or to any other if it does not respond. */
  moveTo(server: BrokerServer): void {
    if (this.#client === undefined || this.#broker !== hostPort(server)) this.#reconnect(server, false)
  }

  /** Replaces the connection with a new one to the same address, which may lead to another server. */
  redial(server: BrokerServer): void {
    this.#reconnect(server, true)
  }

  #reconnect(server: BrokerServer, isRedial: boolean): void {
    this.#isRedial = isRedial
    this.#wanted = server
    this.#searching.abort()
    this.#client?.socket.destroy()
    this.#setOpen(false)
  }

  get payloadBytesMax(): number {
    return this.#payloadBytesMax
  }

  publish(subject: string, bytes: Uint8Array): boolean {
    const client = this.#client
    if (!this.#isOpen || client === undefined || client.socket.destroyed) return false
    try {
      // Copy, because the client retains the buffer until it writes.
      client.connection.publish(subject, inThisRealm(Buffer.from(bytes)))
      return true
    } catch (error) {
      // The client throws if the connection is closing or the payload exceeds the broker's limit. Nothing was sent.
      if (!(error instanceof NatsError)) throw error
      this.#report('warn', `a frame of ${bytes.length} bytes could not be sent`, explainNatsError(error))
      return false
    }
  }

  /** Resolves with whether the broker has received everything published on the current connection. */
  async flush(): Promise<boolean> {
    const client = this.#client
    if (!this.#isOpen || client === undefined) return false
    // The client leaves a flush pending if the connection closes first.
    return await new Promise((resolve) => {
      const settle = (isFlushed: boolean): void => {
        this.#flushes.delete(settle)
        resolve(isFlushed)
      }
      this.#flushes.add(settle)
      client.connection.flush().then(
        () => settle(true),
        () => settle(false),
      )
    })
  }

  async reaches(subject: string, bytes: Uint8Array, statusSubject: string): Promise<boolean | undefined> {
    // A broker with header support reports no responders immediately, so a timeout means that there is a subscriber.
    const connection = this.#client?.connection
    if (!this.#isOpen || connection?.info?.headers !== true) return undefined
    try {
      await connection.request(subject, inThisRealm(bytes), {
        timeout: NO_RESPONDERS_MS,
        noMux: true,
        reply: statusSubject,
      })
      return true
    } catch (error) {
      if (!(error instanceof NatsError)) throw error
      if (error.code === ErrorCode.NoResponders) return false
      return error.code === ErrorCode.Timeout ? true : undefined
    }
  }

  subscribe(subject: string, deliver: (bytes: Uint8Array) => void): void {
    this.#subscriptions.set(subject, deliver)
    if (this.#client !== undefined) this.#subscribeOn(this.#client, subject)
  }

  watch(onChange: () => void): void {
    this.#onChange = onChange
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#searching.abort()
    this.#releaseKeepAlive()
    const connection = this.#client?.connection
    this.#client = undefined
    this.#settleFirst(undefined)
    if (connection === undefined) return
    if (this.#isOpen) await this.#lastFlush(connection)
    this.#isOpen = false
    await connection.close()
  }

  get #isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    while (!this.#isClosed) {
      this.#keepProcess()
      const session = await this.#search()
      if (session === undefined) continue
      const sinceMs = this.#clock.nowMs()
      await this.#use(session)
      // Back off if the server closed the connection right after accepting it.
      if (this.#wanted === undefined && this.#clock.nowMs() - sinceMs < RETRY_MS) await this.#pause()
    }
  }

  /** Resolves when a server accepts the connection or the search is aborted. */
  async #search(): Promise<NatsSession | undefined> {
    const { connection, only } = this.#options
    const wanted = this.#wanted
    const servers = only === undefined ? this.#servers.inTurn(wanted) : [only]
    const staggerMs = connection.random === undefined ? STAGGER_MS : RACE_MS
    if (wanted !== undefined && this.#isRedial) servers.unshift(...Array(REDIAL_ATTEMPTS - 1).fill(wanted))
    const wantedMs = this.#isRedial ? REDIAL_STAGGER_MS : WANTED_MS
    this.#wanted = undefined
    this.#searching = new AbortController()
    const { signal } = this.#searching
    const session = await staggeredSearch(
      servers,
      (server, signal) => openSession(server, connection, this.#clock, signal),
      {
        clock: this.#clock,
        staggerMs: wanted === undefined ? staggerMs : wantedMs,
        retryMs: () => this.#retryMs(),
        onAllFailed: (failures) => this.#onAllFailed(explainAll(servers, failures)),
        signal,
        discard: (late) => void late.client.connection.close(),
      },
    )
    if (!signal.aborted) return session
    await session?.client.connection.close()
    return undefined
  }

  #onAllFailed(reason: TransportError | string): void {
    this.#report('warn', 'no connection to the broker', reason)
    if (reason instanceof TransportError) this.#settleFirst(reason)
    else this.#options.onAllFailed?.(reason)
  }

  /** Resolves when the connection closes. */
  async #use({ client, server, mayIntroduce, allowsAnonymous }: NatsSession): Promise<void> {
    const { connection } = client
    this.#client = client
    this.#broker = hostPort(server)
    this.#allowsAnonymous = allowsAnonymous
    this.#options.onConnected?.(server)
    this.#releaseKeepAlive()
    this.#servers.rotatePast(server)
    for (const subject of this.#subscriptions.keys()) this.#subscribeOn(client, subject)
    void this.#followStatus(connection, mayIntroduce)
    this.#learnFrom(connection, mayIntroduce)
    // The subscriptions are active once this flush completes.
    connection.flush().then(
      () => this.#onFlushed(connection, server),
      () => {
        // The closed connection is reported below.
      },
    )
    const error = await connection.closed()
    for (const settle of this.#flushes) settle(false)
    if (this.#isClosed) return
    this.#client = undefined
    this.#setOpen(false)
    if (this.#wanted !== undefined) return
    const reason = error === undefined ? undefined : explainNatsError(error)
    this.#report('warn', 'lost the connection to the broker', reason instanceof TransportError ? reason : AFTER_LOSS)
  }

  /** Never rejects: the status iterator ends with the connection. */
  async #followStatus(connection: NatsConnection, mayIntroduce: boolean): Promise<void> {
    for await (const status of connection.status()) {
      if (connection !== this.#client?.connection) continue
      const { onDenied } = this.#options
      if (onDenied !== undefined && status.permissionContext?.operation === 'publish')
        onDenied(status.permissionContext.subject)
      else if (status.type === Events.Error)
        this.#report('error', 'the broker reported an error', explainStatus(status))
      // Servers joined or left, or the limits have changed.
      if (status.type === Events.Update) this.#learnFrom(connection, mayIntroduce)
    }
  }

  #learnFrom({ info }: NatsConnection, mayIntroduce: boolean): void {
    if (info === undefined) return
    this.#payloadBytesMax = info.max_payload
    if (mayIntroduce) this.#servers.learn(info.connect_urls ?? [])
  }

  #onFlushed(connection: NatsConnection, server: BrokerServer): void {
    if (connection !== this.#client?.connection) return
    this.#options.logger.log('info', 'connected to the broker', { server: hostPort(server) })
    this.#settleFirst(undefined)
    this.#setOpen(true)
  }

  #setOpen(isOpen: boolean): void {
    if (isOpen === this.#isOpen) return
    this.#isOpen = isOpen
    this.#onChange?.()
  }

  #keepProcess(): void {
    if (this.#keepAlivePort !== undefined) return
    this.#keepAlivePort = new MessageChannel().port1
    this.#keepAlivePort.ref()
  }

  #releaseKeepAlive(): void {
    this.#keepAlivePort?.close()
    this.#keepAlivePort = undefined
  }

  #retryMs(): number {
    return RETRY_MS + (this.#options.connection.random?.below(RETRY_JITTER_MS) ?? 0)
  }

  #pause(): Promise<void> {
    const { signal } = this.#closing
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel()
        signal.removeEventListener('abort', end)
        resolve()
      }
      const timer = this.#clock.after(this.#retryMs(), end)
      signal.addEventListener('abort', end)
      if (signal.aborted) end()
    })
  }

  #settleFirst(outcome: TransportError | undefined): void {
    const onFirst = this.#onFirst
    this.#onFirst = undefined
    onFirst?.(outcome)
  }

  #subscribeOn(client: Client, subject: string): void {
    const deliver = this.#subscriptions.get(subject)
    if (deliver === undefined) return
    const crashOnError = (bytes: Uint8Array): void => {
      try {
        deliver(bytes)
      } catch (error) {
        // The client swallows exceptions from callbacks, but a failed assertion must terminate the process.
        queueMicrotask(() => {
          throw error
        })
      }
    }
    client.connection.subscribe(subject, {
      callback: (error, message) => {
        if (error === null) crashOnError(message.data)
        else this.#onSubscriptionRefused(client, subject, error)
      },
    })
  }

  #onSubscriptionRefused(client: Client, subject: string, error: NatsError): void {
    this.#report('error', `cannot listen on ${subject}`, explainNatsError(error))
    this.#clock.after(RESUBSCRIBE_MS, () => {
      if (client === this.#client && !client.connection.isClosed()) this.#subscribeOn(client, subject)
    })
  }

  async #lastFlush(connection: NatsConnection): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = this.#clock.after(CLOSE_GRACE_MS, resolve)
      const settle = (): void => {
        timer.cancel()
        resolve()
      }
      // A failed flush also means that nothing more can be sent.
      connection.flush().then(settle, settle)
    })
  }

  #report(level: 'warn' | 'error', description: string, reason: TransportError | string): void {
    this.#connectionLog.report(level, description, reason)
  }
}

/** Combines the failures of all servers. Returns a TransportError if any is a configuration error. */
function explainAll(servers: readonly BrokerServer[], failures: readonly unknown[]): TransportError | string {
  const reasons = failures.map(explainNatsError)
  const [first = ''] = reasons
  if (reasons.every((reason) => String(reason) === String(first))) return first
  // Sort, so that the messages of several connections are identical and logged once.
  const each = servers.map((server, index) => `${hostPort(server)}: ${messageOf(reasons[index])}`).sort()
  const permanent = reasons.find((reason) => reason instanceof TransportError)
  return permanent === undefined ? each.join('; ') : new TransportError(permanent.code, each.join('; '))
}

function messageOf(reason: TransportError | string | undefined): string {
  return reason instanceof TransportError ? reason.message : (reason ?? '')
}

function explainStatus(status: Status): string {
  const context = status.permissionContext
  if (status.data === ErrorCode.PermissionsViolation && context !== undefined) {
    return `it forbids ${context.operation} on ${context.subject}: allow publish and subscribe on flotilla.>`
  }
  return String(status.data)
}
