/**
 * The HTTP status, exit code, retry policy and documentation of every request error code. The gateway, `flotilla
 * explain` and the error reference read this table.
 */
import type { ErrorCode, ErrorValue } from './errors.ts'

export interface ErrorMeaning {
  readonly httpStatus: number
  /** Whether a retry of the same request may succeed. An individual error can override this. */
  readonly retryable: boolean
  /** The CLI exit code. An unknown outcome always exits with 6. */
  readonly exitCode: 1 | 2 | 3 | 4 | 5
  /** The title of the HTTP problem document, without a full stop. */
  readonly title: string
  /** The causes of the error. */
  readonly explanation: string
  /** The default hint: how to fix the error, or which command to run next. */
  readonly cure: string
}

function meaning(
  httpStatus: number,
  exitCode: ErrorMeaning['exitCode'],
  retry: 'retry' | 'final',
  title: string,
  explanation: string,
  cure: string,
): ErrorMeaning {
  return { httpStatus, exitCode, retryable: retry === 'retry', title, explanation, cure }
}

export const ERROR_TABLE: Readonly<Record<ErrorCode, ErrorMeaning>> = {
  INVALID_ARGUMENT: meaning(
    400,
    2,
    'final',
    'The request is not valid',
    'A parameter or field is malformed or out of range. The request had no effect.',
    'Correct the item named in the message; /openapi.json and `flotilla help` describe every parameter.',
  ),
  UNAUTHENTICATED: meaning(
    401,
    1,
    'final',
    'Authentication required',
    'The cluster requires a token, and the request had no valid one.',
    'Pass --token, set FLOTILLA_TOKEN, or send the header Authorization: Bearer <token>.',
  ),
  PERMISSION_DENIED: meaning(
    403,
    1,
    'final',
    'Permission denied',
    'The token is valid but does not permit this request.',
    'Use a token with the required role and prefix. Send requests for loopback-only routes from the same machine.',
  ),
  KEY_NOT_FOUND: meaning(
    404,
    3,
    'final',
    'No such key',
    'The key does not exist.',
    'List existing keys with `flotilla scan PREFIX`.',
  ),
  SHARD_NOT_FOUND: meaning(
    404,
    3,
    'final',
    'No such shard',
    'No shard has this id; it may have been merged into its neighbour.',
    'Try `flotilla shard ls`, or `flotilla shard lookup KEY` for the shard of a key.',
  ),
  STORE_NOT_FOUND: meaning(
    404,
    3,
    'final',
    'No such store',
    'No store with this id is registered.',
    'Try `flotilla store ls`.',
  ),
  OPERATOR_NOT_FOUND: meaning(
    404,
    3,
    'final',
    'No such operator',
    'No operator has this id, or it has been dropped from the history.',
    'Try `flotilla operator ls`.',
  ),
  TOKEN_NOT_FOUND: meaning(
    404,
    3,
    'final',
    'No such token',
    'The cluster stores no token with this name.',
    'Try `flotilla token ls`.',
  ),
  SCHEDULER_NOT_FOUND: meaning(
    404,
    3,
    'final',
    'No such scheduler',
    'No scheduler has this name.',
    'Try `flotilla scheduler ls`.',
  ),
  MACHINE_NOT_FOUND: meaning(
    404,
    3,
    'final',
    'No such machine',
    'No reachable store has an application state machine with this name.',
    'Check the name, and add the machine to the `machines` option or setting of at least one store.',
  ),
  COMMAND_REJECTED: meaning(
    422,
    4,
    'final',
    'The machine rejected the command',
    "The machine's `apply` function threw an error or exceeded its time limit. The command had no effect.",
    'See the message, which comes from the machine. To try again, use a new idempotency key.',
  ),
  INVALID_VALUE: meaning(
    422,
    1,
    'final',
    'The stored data does not match the view',
    'A JSON or text view read an entry or job that is not UTF-8, is not JSON, or fails the schema. Only clients report this.',
    'Read the key without the view, and correct or delete it. Cancel a job, or run a worker whose schema accepts it.',
  ),
  ROUTE_NOT_FOUND: meaning(
    404,
    1,
    'final',
    'No such route',
    'The gateway has no route for this path.',
    'See /docs for all routes, and check that client and cluster have the same version.',
  ),
  METHOD_NOT_ALLOWED: meaning(
    405,
    1,
    'final',
    'Method not allowed',
    'The route does not support this HTTP method.',
    'Use one of the methods in the Allow header.',
  ),
  REQUEST_TIMEOUT: meaning(
    408,
    1,
    'retry',
    'The request did not arrive in time',
    'The gateway timed out while receiving the request headers or body.',
    'Send the request without pauses, and check the network between client and gateway.',
  ),
  OPERATOR_CONFLICT: meaning(
    409,
    1,
    'final',
    'Conflict with a running operator or the state of a store',
    'Another operator is changing the same shard, or the state of the store does not allow this request.',
    'Try `flotilla operator ls`, then wait for it with `flotilla operator wait ID` or cancel it.',
  ),
  TRANSACTION_CONFLICT: meaning(
    409,
    5,
    'retry',
    'Transaction conflict',
    'A concurrent write changed data that the transaction had read. The transaction had no effect.',
    'Retry the whole transaction, including its reads, with backoff. Smaller transactions conflict less often.',
  ),
  PRECONDITION_FAILED: meaning(
    412,
    4,
    'final',
    'Precondition failed',
    'The key does not have the required revision or state, or an increment failed with the `reason` `not-an-integer` or `out-of-range`. Nothing was written.',
    'Read the key again with `flotilla get KEY`, then retry if the write is still needed.',
  ),
  KEY_TOO_LARGE: meaning(
    413,
    1,
    'final',
    'Key too large',
    'A key must have 1 to 4,096 bytes.',
    'Use a shorter key, such as a hash of the long one.',
  ),
  VALUE_TOO_LARGE: meaning(
    413,
    1,
    'final',
    'Value too large',
    'The value exceeds the limit, which is 1 MiB unless configured lower.',
    'Split the value across several keys; `flotilla config show` lists the limit under `gateway.limits`.',
  ),
  BATCH_TOO_LARGE: meaning(
    413,
    1,
    'final',
    'Batch too large',
    'A batch is limited to 1,000 operations (50,000 if it is atomic, of which 1,000 may be gets), 4 MiB of keys and values, and a 64 MiB response. An atomic batch or transaction may touch, increment or get 64 MiB of stored values per shard.',
    'Send several smaller batches.',
  ),
  CROSS_SHARD: meaning(
    422,
    1,
    'final',
    'Not possible across shards',
    'The code is reserved. Atomic batches and transactions may span shards, so no gateway returns it.',
    'Check that the address is that of a supported gateway: `flotilla version`.',
  ),
  IDEMPOTENCY_KEY_REUSED: meaning(
    422,
    1,
    'final',
    'Idempotency key used for another request',
    'This idempotency key belongs to a different request.',
    'Generate a new idempotency key for every request that is not a retry.',
  ),
  WATCH_COMPACTED: meaning(
    410,
    1,
    'final',
    'Watch history compacted',
    'The resume token is older than the retained change history.',
    'Read the current state again and start a new watch.',
  ),
  SNAPSHOT_LOST: meaning(
    410,
    1,
    'final',
    'Snapshot lost',
    'A store released its part of the snapshot, because it restarted, needed the disk space, or the snapshot was unused for a minute. With the reason `range-discarded`, only a discarded range is lost.',
    'Take a new snapshot, and read it from the beginning.',
  ),
  OVERLOADED: meaning(
    429,
    5,
    'retry',
    'Overloaded',
    'A queue or concurrency limit is full. The request had no effect, unless the outcome is `unknown`.',
    'Reduce concurrency and retry with backoff; `flotilla hot write` shows where the load is.',
  ),
  HEADERS_TOO_LARGE: meaning(
    431,
    1,
    'final',
    'Headers too large',
    'The request line and headers exceed 32 KiB.',
    'Send fewer or shorter headers and cookies.',
  ),
  INTERNAL: meaning(
    500,
    1,
    'final',
    'Internal error',
    'The request failed because of a bug in Flotilla.',
    'Please report it, with the output of `flotilla debug bundle`.',
  ),
  NO_LEADER: meaning(
    503,
    5,
    'retry',
    'The shard has no leader',
    'The shard is electing a leader, which usually takes at most a few seconds.',
    'Retry. If the error persists, `flotilla status` shows which stores are unreachable.',
  ),
  QUORUM_LOST: meaning(
    503,
    5,
    'retry',
    'The shard has no quorum',
    "A majority of the shard's replicas is unreachable, so writes and linearizable reads are unavailable.",
    'Start the missing stores; `flotilla status` lists them. If they are permanently lost, run `flotilla recover plan` and see docs/operations/recovery.md.',
  ),
  DRAINING: meaning(
    503,
    5,
    'retry',
    'This store is shutting down',
    'The store is stopping and accepts no new requests.',
    'Send the request to another store.',
  ),
  NOT_READY: meaning(
    503,
    5,
    'retry',
    'Not ready',
    'The request cannot be served in the current state. The message names the cause: the store is starting, stopping or failing its readiness check; the cluster is not bootstrapped; a store must be upgraded, or a format upgrade is pending; cluster time is not available yet; a key is locked by an unresolved transaction; a replica is corrupt, lagging or being replaced; a split, merge, election, leadership transfer or membership change is in progress; change history for a watch is not retained yet; another snapshot is being taken; or a maintenance or recovery step could not complete.',
    'Retry with backoff. If the error persists, check /readyz and `flotilla status`, and upgrade any store or client that the message names as outdated.',
  ),
  TIMEOUT: meaning(
    504,
    5,
    'retry',
    'Deadline exceeded',
    'The request did not complete before its deadline.',
    'If the outcome is unknown, read before you write again; otherwise retry, or raise --timeout.',
  ),
  DISK_FULL: meaning(
    507,
    1,
    'final',
    'Disk full',
    "Too many of the shard's disks are nearly full, so writes that add data are rejected. Reads and deletes still work.",
    'Free or add disk space on the stores named in the message, or move replicas with `flotilla shard move`. ' +
      'During heavy writes, retry first: a pending compaction may need the space only briefly.',
  ),
  ABORTED: meaning(
    499,
    1,
    'final',
    'Aborted',
    'The caller cancelled the request through its abort signal.',
    'Send the request again if you still need its result.',
  ),
  CLOSED: meaning(
    503,
    1,
    'final',
    'Closed',
    'The client or store was closed before the request completed. If an embedded store closed itself after a fatal error, `cause` is that error.',
    'Open a new client or store.',
  ),
  STORE_LOCKED: meaning(
    503,
    1,
    'final',
    'The store is in use by another process',
    'Another process, or another store in this process, has this data directory open.',
    'Stop that process or close that store, or choose another directory.',
  ),
  UNAVAILABLE: meaning(
    503,
    5,
    'retry',
    'Unavailable',
    'No store of the cluster could be reached.',
    'Check the endpoint with `flotilla ping`, and check that the broker and the stores are running.',
  ),
  NOT_LEADER: meaning(
    503,
    5,
    'retry',
    'Not the leader',
    'The store that received the request does not lead the shard.',
    'Send the request to the leader. Routers do this automatically.',
  ),
  STALE_EPOCH: meaning(
    503,
    5,
    'retry',
    'The shard has changed',
    'The request was routed by an outdated shard map.',
    'Route the request using the shards in the error. Routers do this automatically.',
  ),
}

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(ERROR_TABLE, text)
}

/** The CLI exit code for an error. */
export function exitCodeOf(error: Pick<ErrorValue, 'code' | 'outcome'>): 1 | 2 | 3 | 4 | 5 | 6 {
  return error.outcome === 'unknown' ? 6 : ERROR_TABLE[error.code].exitCode
}
