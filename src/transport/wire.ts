/**
 * One publish/subscribe connection, implemented in `nats/` and `memory/`. A wire does not buffer across reconnects. Its
 * only guarantee is that delivered messages arrive in publication order per subject.
 */
export interface Wire {
  readonly isOpen: boolean
  /** The broker's current payload limit. */
  readonly payloadBytesMax: number
  /**
   * Returns false if the message was not handed to an open connection; never throws. The caller may reuse `bytes`
   * afterwards.
   */
  publish(subject: string, bytes: Uint8Array): boolean
  /**
   * Publishes, and resolves with whether `subject` has a subscriber, or undefined if unknown. `statusSubject` must be a
   * unique reply subject.
   */
  reaches?(subject: string, bytes: Uint8Array, statusSubject: string): Promise<boolean | undefined>
  /**
   * Resolves after a round trip to the broker, or with false if the connection is lost first; never rejects. Without
   * it, `GrantGate` defers no grant.
   */
  readonly flush?: (() => Promise<boolean>) | undefined
  /** The bytes received on the current connection, including those of an incomplete message. See `InboundLag`. */
  readonly bytesRead?: number | undefined
  /** The subscription survives reconnects. `deliver` is never called synchronously. */
  subscribe(subject: string, deliver: (bytes: Uint8Array) => void): void
  /** Registers the single listener for changes of `isOpen`. */
  watch(onChange: () => void): void
  /** Flushes for a limited time, then disconnects. */
  close(): Promise<void>
}
