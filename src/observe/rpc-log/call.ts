/** Types of the RPC log. A call is an outgoing Raft message together with its result. */
export const CALL_TYPES = ['RequestVote', 'PreVote', 'AppendEntries', 'InstallSnapshot', 'TimeoutNow'] as const
export type CallType = (typeof CALL_TYPES)[number]

/**
 * The order defines the disk format, so only append.
 *
 * - `not-sent`: there was no connection, or the queue was full.
 * - `no-answer`: the call timed out.
 * - `rejected`: the follower's log did not match.
 * - `refused`: the vote was not granted.
 */
export const CALL_ERRORS = ['none', 'not-sent', 'no-answer', 'rejected', 'refused'] as const
export type CallError = (typeof CALL_ERRORS)[number]

export interface Call {
  /** Contains a sequence number that increases within its ring. */
  readonly id: string
  /** The send time, in ISO 8601. */
  readonly ts: string
  readonly from: string
  readonly to: string
  readonly type: CallType
  readonly group: number
  readonly term: number
  readonly entries: number
  /** The encoded size. For a snapshot, it excludes the data. */
  readonly bytes: number
  /** Null if no response arrived or none was expected. */
  readonly latencyMs: number | null
  readonly heartbeat: boolean
  readonly error: string | null
}

/** A completed call before it is assigned an id. One instance is reused to avoid allocation. */
export interface CompletedCall {
  /** Index into CALL_TYPES. */
  type: number
  heartbeat: boolean
  peer: number
  group: number
  term: number
  entries: number
  bytes: number
  sentMs: number
  /** NaN if there was no response. */
  latencyMs: number
  /** Index into CALL_ERRORS. */
  error: number
}

export function newCompletedCall(): CompletedCall {
  return {
    type: 0,
    heartbeat: false,
    peer: 0,
    group: 0,
    term: 0,
    entries: 0,
    bytes: 0,
    sentMs: Number.NaN,
    latencyMs: Number.NaN,
    error: 0,
  }
}

export interface CallFilter {
  readonly types?: readonly string[]
  readonly group?: number
  readonly peer?: string
  /** Unix milliseconds. */
  readonly sinceMs?: number
  /** Includes heartbeats. */
  readonly heartbeats?: boolean
  /** Selects the rows in (after, upTo]. */
  readonly between?: { readonly after: CallPosition; readonly upTo: CallPosition }
}

/** A position in the log: the last sequence number of each ring. */
export interface CallPosition {
  readonly calls: number
  readonly heartbeats: number
}
