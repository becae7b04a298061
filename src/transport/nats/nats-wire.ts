/**
 * One connection to a NATS broker that is always wanted: found among the servers, opened, and found again when it ends. What is said over it is the `nats` client's work; this file
 * tells people why there is no connection, and keeps two of the client's habits from us: it throws on a closed connection, and an exception in a callback would silently end its
 * reader.
 */
import { ErrorCode, Events, type NatsConnection, NatsError, type Status } from 'nats'
import { type Clock, LIMITS, type Logger } from '../../base/index.ts'
import { TransportError } from '../transport-error.ts'
import type { Wire } from '../wire.ts'
import { hostPort } from './broker-address.ts'
import type { Client } from './client-connection.ts'
import { Complaints } from './complaints.ts'
import { explainNatsError } from './nats-failure.ts'
import type { BrokerConnectionOptions } from './nats-options.ts'
import { type NatsSession, openSession } from './nats-session.ts'
import { searchInTurn } from './search-in-turn.ts'
import { type BrokerServer, ServerList } from './server-list.ts'

/** Between two attempts to reach one server: short, because every store waits for it; with jitter, because all of them do. */
const RETRY_MS = 200
const RETRY_JITTER_MS = 200
/** A server that is there lets us in long before; then the next is tried beside it. */
const PATIENCE_MS = 250
/** Servers in random order are raced this far apart, so a distant one loses against a near one. */
const RACE_MS = 25
/** The head start of a selected server. It covers a TLS handshake at the longest supported round trip. */
const WANTED_MS = 1_000
/** What a closing connection gets to send its last bytes. */
const CLOSE_GRACE_MS = 500
/** The broker's word that nobody listens comes in a round trip. */
const NOBODY_MS = 500
/** A subscription that was refused is tried again: permissions change without a reconnect. */
const RESUBSCRIBE_MS = 5_000

const AFTER_LOSS =
  'reconnecting; if it recurs, see the broker’s log: after “Slow Consumer” there, its max_pending is too small'

export interface NatsWireOptions {
  readonly connection: BrokerConnectionOptions
  /** For people. */
  readonly servers: string
  readonly clock: Clock
  readonly logger: Logger
  /** Where several wires lead to the same servers: what is told of one needs no telling of the others. */
  readonly complaints?: Complaints
  /** Told each time that no server would have us, and why. */
  readonly onVain?: (why: string) => void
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
  readonly #complaints: Complaints
  readonly #servers: ServerList
  /** Ends the search for a server, and every attempt that is under way. */
  readonly #closing = new AbortController()
  readonly #flushes = new Set<(isFlushed: boolean) => void>()
  #client: Client | undefined
  #broker: string | undefined
  /** The broker that `moveTo` has asked for. */
  #wanted: BrokerServer | undefined
  #searching = new AbortController()
  #isOpen = false
  #payloadBytesMax: number = LIMITS.frameBytesMax
  #onChange: (() => void) | undefined
  #onFirst: ((outcome: TransportError | undefined) => void) | undefined
  /** Open while we look for a broker: the timers of `Clock` alone would let a process end that has nothing else to do yet. */
  #reasonToLive: InstanceType<typeof MessagePort> | undefined

  constructor(options: NatsWireOptions) {
    const { clock, connection, complaints } = options
    this.#options = options
    this.#clock = clock
    this.#servers = new ServerList(connection.servers, connection.random)
    this.#complaints = complaints ?? new Complaints(clock, options.logger, options.servers)
  }

  /**
   * Begins to connect. Resolves with undefined once it is connected for the first time, or with the reason when the broker turns us away
   * so that only a change of configuration helps; it goes on trying all the same until it is closed. Stays pending while there is no broker.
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

  get bytesRead(): number {
    return this.#client?.socket.socket?.bytesRead ?? 0
  }

  /** Reconnects to this server, or to any other if it does not respond. */
  moveTo(server: BrokerServer): void {
    if (this.#client !== undefined && this.#broker === hostPort(server)) return
    this.#wanted = server
    this.#searching.abort()
    this.#client?.socket.disconnect()
    this.#setOpen(false)
  }

  get payloadBytesMax(): number {
    return this.#payloadBytesMax
  }

  publish(subject: string, bytes: Uint8Array): boolean {
    const client = this.#client
    if (!this.#isOpen || client === undefined) return false
    if (bytes.length <= this.#payloadBytesMax) return client.socket.publish(subject, bytes)
    try {
      // The client keeps what it is given until it writes.
      client.connection.publish(subject, Buffer.from(bytes))
      return true
    } catch (error) {
      // The client throws on a connection that is closing and on a payload beyond what the broker now takes. Both mean: not sent.
      if (!(error instanceof NatsError)) throw error
      this.#complain('warn', `a frame of ${bytes.length} bytes could not be sent`, explainNatsError(error))
      return false
    }
  }

  /** Whether the broker has all that was published over the connection that there is now. */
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

  async reaches(subject: string, bytes: Uint8Array, note: string): Promise<boolean | undefined> {
    // A broker that knows headers says at once when nobody listens, and nothing when somebody does.
    const connection = this.#client?.connection
    if (!this.#isOpen || connection?.info?.headers !== true) return undefined
    try {
      await connection.request(subject, bytes, { timeout: NOBODY_MS, noMux: true, reply: note })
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
    this.#letProcessEnd()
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
      // Who is let in and thrown out again must not ask without a pause.
      if (this.#wanted === undefined && this.#clock.nowMs() - sinceMs < RETRY_MS) await this.#pause()
    }
  }

  /** Until a server lets us in, or we are closed. */
  async #search(): Promise<NatsSession | undefined> {
    const { connection, only } = this.#options
    const wanted = this.#wanted
    const servers = only === undefined ? this.#servers.inTurn(wanted) : [only]
    const staggerMs = connection.random === undefined ? PATIENCE_MS : RACE_MS
    this.#wanted = undefined
    this.#searching = new AbortController()
    const { signal } = this.#searching
    const session = await searchInTurn(
      servers,
      (server, signal) => openSession(server, connection, this.#clock, signal),
      {
        clock: this.#clock,
        patienceMs: wanted === undefined ? staggerMs : WANTED_MS,
        retryMs: () => this.#retryMs(),
        onVain: (failures) => this.#onVain(explainAll(servers, failures)),
        signal,
        discard: (late) => void late.client.connection.close(),
      },
    )
    if (!signal.aborted) return session
    await session?.client.connection.close()
    return undefined
  }

  #onVain(why: TransportError | string): void {
    this.#complain('warn', 'no connection to the broker', why)
    if (why instanceof TransportError) this.#settleFirst(why)
    else this.#options.onVain?.(why)
  }

  /** Until it ends. */
  async #use({ client, server, mayIntroduce }: NatsSession): Promise<void> {
    const { connection } = client
    this.#client = client
    this.#broker = hostPort(server)
    this.#options.onConnected?.(server)
    this.#letProcessEnd()
    this.#servers.passOn(server)
    for (const subject of this.#subscriptions.keys()) this.#subscribeOn(client, subject)
    void this.#followStatus(connection, mayIntroduce)
    this.#learnFrom(connection, mayIntroduce)
    // Once the broker has answered this, our subscriptions are in force.
    connection.flush().then(
      () => this.#onFlushed(connection, server),
      () => {
        // The connection ended, which is told below.
      },
    )
    const error = await connection.closed()
    for (const settle of this.#flushes) settle(false)
    if (this.#isClosed) return
    this.#client = undefined
    this.#setOpen(false)
    if (this.#wanted !== undefined) return
    const why = error === undefined ? undefined : explainNatsError(error)
    this.#complain('warn', 'lost the connection to the broker', why instanceof TransportError ? why : AFTER_LOSS)
  }

  /** Never rejects: the client's status ends with the connection. */
  async #followStatus(connection: NatsConnection, mayIntroduce: boolean): Promise<void> {
    for await (const status of connection.status()) {
      if (connection !== this.#client?.connection) continue
      const { onDenied } = this.#options
      if (onDenied !== undefined && status.permissionContext?.operation === 'publish')
        onDenied(status.permissionContext.subject)
      else if (status.type === Events.Error) this.#complain('error', 'the broker complains', explainStatus(status))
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
    if (this.#reasonToLive !== undefined) return
    this.#reasonToLive = new MessageChannel().port1
    this.#reasonToLive.ref()
  }

  #letProcessEnd(): void {
    this.#reasonToLive?.close()
    this.#reasonToLive = undefined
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
        // Where the client calls, it swallows what is thrown, but a failed assertion has to end the process.
        queueMicrotask(() => {
          throw error
        })
      }
    }
    const subscription = client.connection.subscribe(subject, {
      callback: (error, message) => {
        if (error === null) crashOnError(message.data)
        else this.#onSubscriptionRefused(client, subject, error)
      },
    })
    client.socket.subscribe(subscription.getID(), crashOnError)
  }

  #onSubscriptionRefused(client: Client, subject: string, error: NatsError): void {
    this.#complain('error', `cannot listen on ${subject}`, explainNatsError(error))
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
      // A connection that breaks now has nothing more to send either.
      connection.flush().then(settle, settle)
    })
  }

  #complain(level: 'warn' | 'error', what: string, why: TransportError | string): void {
    this.#complaints.tell(level, what, why)
  }
}

/** What to tell of a search in vain: what is in the way at each server. A TransportError when one of them would have us with another configuration. */
function explainAll(servers: readonly BrokerServer[], failures: readonly unknown[]): TransportError | string {
  const reasons = failures.map(explainNatsError)
  const [first = ''] = reasons
  if (reasons.every((reason) => String(reason) === String(first))) return first
  // In an order that does not depend on whose turn it was, so that it is told once for several connections.
  const each = servers.map((server, place) => `${hostPort(server)}: ${messageOf(reasons[place])}`).sort()
  const lasting = reasons.find((reason) => reason instanceof TransportError)
  return lasting === undefined ? each.join('; ') : new TransportError(lasting.code, each.join('; '))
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
