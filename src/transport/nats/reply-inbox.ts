/** Publishes a batch of messages with reply subjects, and collects JetStream's replies and the broker's denials. */
import { type Msg, type NatsConnection, NatsError, headers as newHeaders } from 'nats'
import type { Clock } from '../../base/index.ts'
import { inThisRealm } from '../../base/index.ts'
import type { NatsWire } from './nats-wire.ts'

export interface OutgoingMessage {
  readonly subject: string
  readonly headers: Readonly<Record<string, string>>
  readonly payload: Uint8Array
}

/** A JetStream document, a rejection by the broker, or undefined if nothing arrived. */
type Reply = object | 'denied' | 'no-responders' | undefined

export class DeliveryError extends Error {
  readonly code: 'PERMISSION_DENIED' | 'UNAVAILABLE' | 'TIMEOUT'

  constructor(code: DeliveryError['code'], message: string) {
    super(message)
    this.code = code
  }
}

interface Batch {
  readonly messages: readonly OutgoingMessage[]
  readonly replies: Reply[]
  /** The indexes of the messages whose replies are awaited. */
  readonly awaited: Set<number>
  wake: () => void
}

const NO_RESPONDERS = 503

export class ReplyInbox {
  readonly #wire: NatsWire
  readonly #clock: Clock
  readonly #prefix: string
  readonly #batches = new Map<number, Batch>()
  #subscribed: NatsConnection | undefined
  #nextId = 0

  constructor(wire: NatsWire, clock: Clock, prefix: string) {
    this.#wire = wire
    this.#clock = clock
    this.#prefix = prefix
  }

  /** Resolves when the broker has processed the messages, and the awaited replies have arrived or timed out. */
  async send(
    messages: readonly OutgoingMessage[],
    awaits: (subject: string) => boolean,
    timeoutMs: number,
  ): Promise<readonly Reply[]> {
    const id = this.#nextId++
    const awaited = new Set(messages.flatMap(({ subject }, index) => (awaits(subject) ? [index] : [])))
    const batch: Batch = { messages, replies: [], awaited, wake: () => {} }
    this.#batches.set(id, batch)
    try {
      this.#publish(id, messages)
      if (!(await this.#wire.flush())) throw new DeliveryError('UNAVAILABLE', 'the connection to the broker was lost')
      await new Promise<void>((resolve) => {
        const timer = this.#clock.after(timeoutMs, resolve)
        batch.wake = () => {
          timer.cancel()
          // Denials precede the flush on the socket, but the client reports them asynchronously.
          this.#clock.soon(resolve)
        }
        if (awaited.size === 0) batch.wake()
      })
      return batch.replies
    } catch (error) {
      throw error instanceof NatsError ? new DeliveryError('UNAVAILABLE', `cannot publish: ${error.message}`) : error
    } finally {
      this.#batches.delete(id)
    }
  }

  denied(subject: string): void {
    for (const batch of this.#batches.values())
      for (const [index, message] of batch.messages.entries())
        if (message.subject === subject) record(batch, index, 'denied')
  }

  #publish(id: number, messages: readonly OutgoingMessage[]): void {
    const { connection } = this.#wire
    if (connection === undefined) throw new DeliveryError('UNAVAILABLE', 'there is no connection to the broker')
    if (connection !== this.#subscribed) {
      this.#subscribed = connection
      connection.subscribe(`${this.#prefix}.>`, { callback: (error, message) => this.#receive(error, message) })
    }
    for (const [index, message] of messages.entries()) {
      const headers = newHeaders()
      for (const [name, value] of Object.entries(message.headers)) headers.set(name, value)
      connection.publish(message.subject, inThisRealm(message.payload), {
        headers,
        reply: `${this.#prefix}.${id}.${index}`,
      })
    }
  }

  #receive(error: NatsError | null, message: Msg): void {
    if (error?.isPermissionError() === true) this.#subscribed = undefined
    const [id = -1, index = -1] = message.subject?.split('.').slice(-2).map(Number) ?? []
    const batch = this.#batches.get(id)
    if (batch?.messages[index] === undefined) return
    const reply = message.headers?.code === NO_RESPONDERS ? 'no-responders' : jetStreamDocument(message)
    if (reply !== undefined) record(batch, index, reply)
  }
}

function record(batch: Batch, index: number, reply: Reply): void {
  batch.replies[index] ??= reply
  if (batch.awaited.delete(index) && batch.awaited.size === 0) batch.wake()
}

/** Returns undefined for the reply of an ordinary subscriber, which acknowledges nothing. */
function jetStreamDocument(message: Msg): object | undefined {
  try {
    const document = message.json<{ stream?: unknown; seq?: unknown; type?: unknown }>()
    const isAck = typeof document.stream === 'string' && typeof document.seq === 'number'
    return isAck || String(document.type).startsWith('io.nats.jetstream.') ? document : undefined
  } catch {
    return undefined
  }
}
