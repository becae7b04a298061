/**
 * Limits of the embedded broker. Defaults match nats-server unless noted, so that clients see the same behaviour with
 * both.
 */
import { assert } from '../base/index.ts'

export interface BrokerLimits {
  /** Header and body of one message together. Announced as `max_payload`; a client that exceeds it is disconnected. */
  readonly payloadBytesMax: number
  /** The length of a control line, excluding its terminator. Bounds parser memory per connection. */
  readonly controlLineBytesMax: number
  /** Concurrent clients. Further clients receive an error and are disconnected. */
  readonly connectionsMax: number
  /** Subscriptions per client. nats-server has no default limit, but this broker shares its process with a store. */
  readonly subscriptionsMax: number
  /** Buffered bytes per client, above which it is disconnected as a slow consumer. */
  readonly pendingBytesMax: number
  /** The liveness check interval. A client that is idle for a whole interval is sent a PING. */
  readonly pingIntervalMs: number
  /** Unanswered PINGs after which a connection is stale. */
  readonly pingsOutMax: number
  /** Time from the connection to a valid CONNECT, where credentials are required. */
  readonly authTimeoutMs: number
  /** How long a closing connection may take to read its remaining output. */
  readonly closeGraceMs: number
  /** The size of the route cache. Bounds the memory used by one-time reply subjects. */
  readonly routeCacheSubjectsMax: number
}

export const DEFAULT_BROKER_LIMITS: BrokerLimits = {
  payloadBytesMax: 1024 * 1024,
  controlLineBytesMax: 4096,
  connectionsMax: 65_536,
  subscriptionsMax: 65_536,
  pendingBytesMax: 64 * 1024 * 1024,
  pingIntervalMs: 120_000,
  pingsOutMax: 2,
  authTimeoutMs: 2_000,
  closeGraceMs: 2_000,
  routeCacheSubjectsMax: 8_192,
}

/** A fixed-size output chunk must hold two control lines and a small payload. */
const CONTROL_LINE_BYTES_CEILING = 16 * 1024

/** Applies the defaults and asserts that every limit is a positive integer. */
export function resolveBrokerLimits(overrides: Partial<BrokerLimits> = {}): BrokerLimits {
  const limits: BrokerLimits = { ...DEFAULT_BROKER_LIMITS, ...overrides }
  for (const [name, value] of Object.entries(limits)) {
    assert(Number.isSafeInteger(value) && value > 0, `broker limit ${name} is ${value}, not a positive whole number`)
  }
  assert(
    limits.controlLineBytesMax <= CONTROL_LINE_BYTES_CEILING,
    `broker limit controlLineBytesMax is ${limits.controlLineBytesMax}, above ${CONTROL_LINE_BYTES_CEILING}`,
  )
  return limits
}
