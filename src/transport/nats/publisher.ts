/**
 * Publishes change feeds to NATS subjects, on a connection of its own.
 *
 * A message counts as delivered when the broker has accepted it without a permission error. If a JetStream stream
 * captures its subject, the stream must acknowledge it too. A stream without a leader is silent, like no stream at all,
 * so the JetStream API decides which subjects are captured. Where that API is denied, a broker with JetStream must
 * acknowledge every message. On any other broker, an earlier acknowledgement decides.
 */
import type { Clock, Logger, Random } from '../../base/index.ts'
import {
  type BrokerConnectionOptions,
  type NatsServerOptions,
  shownServers,
  toConnectionOptions,
} from './nats-options.ts'
import { NatsWire } from './nats-wire.ts'
import { DeliveryError, type OutgoingMessage, ReplyInbox } from './reply-inbox.ts'

export interface PublisherOptions extends NatsServerOptions {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

/** The state of one feed's subjects. The feed persists `hasStream`, and the publisher updates it. */
export interface Destination {
  /** A wildcard that covers all of the feed's subjects. */
  readonly subjects: string
  hasStream: boolean
}

export interface Publisher {
  /** The largest payload that the broker accepts, including headers. */
  readonly payloadBytesMax: number
  /** Resolves when all messages are delivered. Rejects with `DeliveryError` if any may be lost. */
  deliver(destination: Destination, messages: readonly OutgoingMessage[]): Promise<void>
  close(): Promise<void>
}

interface ApiReply {
  readonly error?: { readonly err_code: number; readonly description: string }
  readonly streams?: readonly string[] | null
  readonly config?: { readonly subjects?: readonly string[]; readonly no_ack?: boolean }
}

const ACK_TIMEOUT_MS = 5_000
const API_TIMEOUT_MS = 2_000
const LOOKUP_MS = 1_000
/** The broker logs each denied request. */
const DENIED_LOOKUP_MS = 60_000
const JETSTREAM_NOT_ENABLED = [10039, 10076]

/** `name` appears in the broker's connection list. Replies arrive below the subject `inbox`. */
export async function openPublisher(options: PublisherOptions, name: string, inbox: string): Promise<Publisher> {
  return new NatsPublisher(options, await toConnectionOptions(options, name), inbox)
}

class NatsPublisher implements Publisher {
  readonly #clock: Clock
  readonly #wire: NatsWire
  readonly #inbox: ReplyInbox
  /** The subjects that streams capture; undefined where the API is not available. */
  readonly #lookups = new Map<
    Destination,
    { readonly filters: readonly string[] | undefined; readonly untilMs: number }
  >()

  constructor({ clock, logger, servers }: PublisherOptions, connection: BrokerConnectionOptions, inbox: string) {
    const onDenied = (subject: string): void => this.#inbox.denied(subject)
    this.#clock = clock
    this.#wire = new NatsWire({ connection, servers: shownServers(servers), clock, logger, onDenied })
    this.#inbox = new ReplyInbox(this.#wire, clock, inbox)
    void this.#wire.connect()
  }

  get payloadBytesMax(): number {
    return this.#wire.payloadBytesMax
  }

  async deliver(destination: Destination, messages: readonly OutgoingMessage[]): Promise<void> {
    let lookup = this.#lookups.get(destination)
    if (lookup === undefined || this.#clock.nowMs() >= lookup.untilMs) {
      const filters = await this.#capturedSubjects(destination.subjects)
      lookup = { filters, untilMs: this.#clock.nowMs() + (filters === undefined ? DENIED_LOOKUP_MS : LOOKUP_MS) }
      if (filters !== undefined) destination.hasStream = filters.length > 0
    }
    // A failure leaves no lookup behind, so that the retry sees changed streams and permissions.
    this.#lookups.delete(destination)
    for (let index = 0; index < messages.length;) {
      const mayHaveStream = destination.hasStream || (lookup.filters === undefined && this.#hasJetStream)
      const window = mayHaveStream ? distinctSubjects(messages, index) : messages.slice(index)
      await this.#deliverWindow(destination, window, lookup.filters, mayHaveStream)
      index += window.length
    }
    this.#lookups.set(destination, lookup)
  }

  close(): Promise<void> {
    return this.#wire.close()
  }

  get #hasJetStream(): boolean {
    return this.#wire.connection?.info?.jetstream === true
  }

  async #deliverWindow(
    destination: Destination,
    messages: readonly OutgoingMessage[],
    filters: readonly string[] | undefined,
    mayHaveStream: boolean,
  ): Promise<void> {
    const isCaptured = (subject: string): boolean =>
      filters?.some((filter) => matches(filter, subject)) ?? mayHaveStream
    const replies = await this.#inbox.send(messages, isCaptured, ACK_TIMEOUT_MS)
    if (replies.some((reply) => typeof reply === 'object')) destination.hasStream = true
    for (const [index, { subject }] of messages.entries()) {
      const reply = replies[index]
      // These messages name only the wildcard, because a subject contains a user key.
      if (reply === 'denied')
        throw new DeliveryError('PERMISSION_DENIED', `the broker denies publishing to ${destination.subjects}`)
      const error = typeof reply === 'object' ? (reply as ApiReply).error : undefined
      if (error !== undefined)
        throw new DeliveryError('UNAVAILABLE', `the stream rejected a change: ${error.description}`)
      if (typeof reply !== 'object' && isCaptured(subject)) throw unacknowledged(destination)
    }
  }

  async #capturedSubjects(subject: string): Promise<readonly string[] | undefined> {
    const names = await this.#request('STREAM.NAMES', { subject })
    if (names === undefined) return undefined
    const filters: string[] = []
    for (const stream of names.streams ?? []) {
      const { subjects = [subject], no_ack } = (await this.#request(`STREAM.INFO.${stream}`, {}))?.config ?? {}
      if (no_ack !== true) filters.push(...subjects)
    }
    return filters
  }

  /** Returns undefined if the request is denied, or the broker has no JetStream. */
  async #request(endpoint: string, body: object): Promise<ApiReply | undefined> {
    const message = { subject: `$JS.API.${endpoint}`, payload: Buffer.from(JSON.stringify(body)), headers: {} }
    const [reply] = await this.#inbox.send([message], () => true, API_TIMEOUT_MS)
    if (typeof reply !== 'object') {
      if (reply !== undefined || !this.#hasJetStream) return undefined
      throw new DeliveryError('TIMEOUT', 'the JetStream API did not respond')
    }
    const { error } = reply as ApiReply
    if (error === undefined || JETSTREAM_NOT_ENABLED.includes(error.err_code)) return reply
    throw new DeliveryError('UNAVAILABLE', `JetStream is unavailable: ${error.description}`)
  }
}

function unacknowledged({ subjects, hasStream }: Destination): DeliveryError {
  if (hasStream) return new DeliveryError('TIMEOUT', `the stream on ${subjects} did not acknowledge a change`)
  const advice = 'allow publishing to $JS.API.STREAM.NAMES and $JS.API.STREAM.INFO.*'
  return new DeliveryError('PERMISSION_DENIED', `cannot tell whether a stream captures ${subjects}; ${advice}`)
}

/** With two changes of one key in flight, a stream could lose the first and store its retry after the second. */
function distinctSubjects(messages: readonly OutgoingMessage[], from: number): readonly OutgoingMessage[] {
  const subjects = new Set<string>()
  for (
    let next = messages[from];
    next !== undefined && !subjects.has(next.subject);
    next = messages[from + subjects.size]
  )
    subjects.add(next.subject)
  return messages.slice(from, from + subjects.size)
}

function matches(filter: string, subject: string): boolean {
  const [wanted, tokens] = [filter.split('.'), subject.split('.')]
  const hasLength = wanted.at(-1) === '>' ? tokens.length >= wanted.length : tokens.length === wanted.length
  return hasLength && wanted.every((token, index) => token === '>' || token === '*' || token === tokens[index])
}
