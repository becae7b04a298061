/** The options of `connect` in `flotilla/client`. */
export interface HttpConnectOptions {
  /** The gateway's bearer token. */
  readonly token?: string
  /** Added to every request, for example for the authentication of an application that has mounted the gateway. */
  readonly headers?: Readonly<Record<string, string>>
  /**
   * Generates an idempotency key for each write, and retries unknown outcomes until the deadline. Defaults to true,
   * because `fetch` may send a request twice.
   */
  readonly exactlyOnce?: boolean
  /** Limits concurrent data requests, each of which carries many calls. Watches and lease renewals do not count. */
  readonly maxConnections?: number
}
