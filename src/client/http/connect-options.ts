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
  /**
   * Limits concurrent data requests, except watches and lease renewals. A request carries many calls, and the default
   * is 512, or 5 in a browser. If the gateway lacks `POST /calls`, a request carries one call, and the default is 64.
   */
  readonly maxConnections?: number
}
