/**
 * The gateway's own limits, with reasons; those that other layers share are in `base`.
 */
import { DEFAULTS, LIMITS } from '../base/index.ts'
import type { GatewayLimits } from './options.ts'

export const GATEWAY_LIMITS: GatewayLimits = {
  ...DEFAULTS.gateway,
  valueBytesMax: LIMITS.valueBytesMax,
  /** A few kilobytes each while idle; the process needs as many file descriptors. */
  connectionsMax: 20_000,
  /** Half of the connection limit, since each watch holds a connection. */
  watchesMax: 10_000,
  /** Slightly below the 10 s request deadline, so that the response arrives within it. */
  requestTimeoutMs: LIMITS.requestTimeoutMsDefault - 500,
  stallMsMax: LIMITS.httpStallMsMax,
  streamStallMsMax: 60_000,
  drainMsMax: 10_000,
  /**
   * Longer than busy clients pause between two requests, and a small part of the 30 s that an orderly stop may take.
   */
  drainIdleMs: 1_000,
  /** Clients that pause for longer than this between two requests will have to try again. */
  drainIdleMsMax: 5_000,
}

/** JSON may escape a byte as six characters, and each operation adds field names. */
export const JSON_BYTES_PER_BYTE = 6
const BATCH_OVERHEAD_BYTES = LIMITS.batchOpsMax * 256
export const BATCH_BODY_BYTES_MAX = LIMITS.batchBytesMax * JSON_BYTES_PER_BYTE + BATCH_OVERHEAD_BYTES
/** Bodies of the operating routes are a few names and numbers. */
export const ADMIN_BODY_BYTES_MAX = 64 * 1024

/** How long a client that holds memory may stall while other requests wait for it. */
export const CONTENDED_STALL_MS = 2_000
/** The precision of deadlines that the router does not enforce. */
export const SWEEP_INTERVAL_MS = 100
/** How late the router may be before the gateway sends a timeout itself. */
export const DEADLINE_GRACE_MS = 200
/** The reconnect delay for event stream clients. */
export const RETRY_MS = 1_000
/** The maximum for `?wait=`. */
export const WAIT_MS_MAX = 10 * 60_000

/** The most that a gateway caches of encoded watch events, which is enough for the largest change in JSON. */
export const ENCODED_CHANGES_BYTES_MAX = 32 * 1024 * 1024

/** How long a request or a response waits for the current list of stored tokens. */
export const TOKEN_LIST_WAIT_MS = 1_000
