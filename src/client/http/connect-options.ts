/** The options of `connect` in `flotilla/client`. */
export interface HttpConnectOptions {
  /** The gateway's bearer token. */
  readonly token?: string
  /** Generates an idempotency key for each write, and retries unknown outcomes until the deadline. */
  readonly exactlyOnce?: boolean
  /** Limits concurrent requests; further calls queue. Defaults to 64. Watches do not count. */
  readonly maxConnections?: number
}
