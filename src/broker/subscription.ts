/** Subscription state, owned by the client connection. */
export interface Subscriber {
  /** Whether the subscriber understands HMSG; otherwise it gets the body of a message without its header. */
  readonly acceptsHeaders: boolean
  /** Whether it wants its own publications back. */
  readonly wantsEcho: boolean
  /**
   * Queues one message: a head line, then `bytes[start, end)` with the line end after the body. `bytes` must not change
   * afterwards.
   */
  deliver(head: string, bytes: Buffer, start: number, end: number): void
  /** Called when a subscription has received all the messages it asked for. */
  finish(subscription: Subscription): void
}

export interface Subscription {
  readonly subscriber: Subscriber
  /** The client-assigned id, unique per connection. */
  readonly sid: string
  readonly subject: string
  readonly queue: string | undefined
  delivered: number
  /** Auto-unsubscribe after this many messages. Zero means no limit. */
  deliveredMax: number
  closed: boolean
}
