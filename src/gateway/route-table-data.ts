/**
 * The data routes: single keys, ranges, batches.
 */
import { z } from 'zod'
import { LIMITS } from '../base/index.ts'
import * as schemas from './documents/schemas.ts'
import type { ParameterDefinition, ResponseDefinition, RouteDefinition } from './route-definition.ts'
import { runBatch } from './routes/batch.ts'
import { deleteKey, getKey, postKey, putKey } from './routes/key.ts'
import { deleteKeys, listKeys } from './routes/range.ts'
import { closeSnapshot, takeSnapshot } from './routes/snapshots.ts'
import { runTransaction } from './routes/txn.ts'
import { watchKeys } from './routes/watch.ts'

const SERVED_HEADERS = ['Flotilla-Shard', 'Flotilla-Epoch', 'Flotilla-Leader', 'Server-Timing'] as const
const RAW_TYPE = 'application/octet-stream'
const JSON_TYPE = 'application/json'
const LINES_TYPE = 'application/x-ndjson'
const MSGPACK_TYPE = 'application/vnd.msgpack'

const consistency: ParameterDefinition = {
  in: 'query',
  name: 'consistency',
  description: 'linearizable (default), or stale to read from a replica; see Flotilla-Staleness-Ms',
  schema: z.enum(['linearizable', 'stale']),
}
const timeout: ParameterDefinition = {
  in: 'header',
  name: 'Flotilla-Timeout-Ms',
  description: 'The deadline of the request',
  schema: z.int().min(1).max(LIMITS.requestTimeoutMsMax),
}
const ifMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-Match',
  description: '"<revision>" from the ETag, or * if the key must exist; "0" never matches',
}
const ifNoneMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-None-Match',
  description: '* when the key must not exist',
}
const flag = z.enum(['true', 'false'])
const keepTtl: ParameterDefinition = {
  in: 'query',
  name: 'keep_ttl',
  description: "Keep the key's existing TTL; cannot be combined with `ttl`",
  schema: flag,
}
const partial: ParameterDefinition = {
  in: 'query',
  name: 'partial',
  description: 'End a count or range delete after about a second, and return the cursor `next` if keys remain',
  schema: flag,
}
const cursor: ParameterDefinition = {
  in: 'query',
  name: 'cursor',
  description: '`next` from the previous response to the same query',
}
const ttl: ParameterDefinition = {
  in: 'query',
  name: 'ttl',
  description: 'The TTL in seconds; by default the key does not expire',
  schema: z.int().min(1).max(LIMITS.ttlSecondsMax),
}
const idempotencyKey: ParameterDefinition = {
  in: 'header',
  name: 'Idempotency-Key',
  description:
    'Makes the request idempotent: a retry with the same key within ten minutes returns the original response',
  schema: z.string().min(1).max(LIMITS.idempotencyKeyCharsMax),
}
const revisions: ParameterDefinition = {
  in: 'header',
  name: 'Flotilla-Revisions',
  description:
    'If `false`, a cross-shard transaction responds as soon as it commits, and writes outside the shard of its first key may report revision 0',
  schema: z.enum(['true', 'false']),
}
const keyReused: ResponseDefinition = {
  status: 422,
  description: 'The idempotency key belongs to another request',
}
const readIfMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-Match',
  description: 'Revisions in double quotes; the key must have one of them',
}
const readIfNoneMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-None-Match',
  description: 'Revisions in double quotes; the response is 304 if the key has one of them',
}
const notModified: ResponseDefinition = {
  status: 304,
  description: 'The revision matches If-None-Match',
  headers: ['ETag', 'Flotilla-Revision', 'Flotilla-Expires-In', ...SERVED_HEADERS],
}
const preconditionFailed: ResponseDefinition = {
  status: 412,
  description: 'The condition does not hold',
  headers: ['ETag', ...SERVED_HEADERS],
}
const keyTooLarge: ResponseDefinition = { status: 413, description: 'The key or the value is too large' }

/** The same five routes for both key encodings. */
export function keyRoutes(): RouteDefinition[] {
  return [
    ...keyRoutesAt(
      '/kv/{key}',
      '',
      'Everything after /kv/, percent-decoded to 1 to 4096 bytes; slashes need no escaping',
    ),
    ...keyRoutesAt('/kv64/{key}', '64', 'The key in base64url'),
  ]
}

function keyRoutesAt(path: string, suffix: string, description: string): RouteDefinition[] {
  const key: ParameterDefinition = { in: 'path', name: 'key', description, required: true }
  const common = { path, access: 'token', tag: 'data', checksKeys: true } as const
  const write = { ...common, parameters: [key, ifMatch, ifNoneMatch, idempotencyKey, timeout] }
  const written = ['ETag', 'Flotilla-Revision', 'Flotilla-Expires-In', ...SERVED_HEADERS]
  const absent: ResponseDefinition = { status: 404, description: 'The key does not exist', headers: SERVED_HEADERS }
  return [
    {
      ...write,
      parameters: [key, ttl, keepTtl, ifMatch, ifNoneMatch, idempotencyKey, timeout],
      method: 'PUT',
      handler: putKey,
      operationId: `putKey${suffix}`,
      summary: 'Store the body under the key',
      body: { description: 'The value: 0 bytes to 1 MiB', content: [{ type: RAW_TYPE }] },
      responses: [{ status: 204, description: 'Stored', headers: written }, preconditionFailed, keyTooLarge, keyReused],
    },
    {
      ...write,
      parameters: [key, ttl, keepTtl, ifMatch, ifNoneMatch, idempotencyKey, timeout],
      method: 'POST',
      handler: postKey,
      operationId: `postKey${suffix}`,
      summary: 'Store a string under the key',
      body: { description: 'The value as JSON', content: [{ type: JSON_TYPE, schema: schemas.postRequest }] },
      responses: [
        {
          status: 200,
          description: 'Stored',
          headers: written,
          content: [{ type: JSON_TYPE, schema: schemas.postAnswer }],
        },
        preconditionFailed,
        keyTooLarge,
        keyReused,
      ],
    },
    {
      ...common,
      method: 'GET',
      handler: getKey,
      operationId: `getKey${suffix}`,
      summary: 'Get the value of the key',
      parameters: [key, readIfMatch, readIfNoneMatch, consistency, timeout],
      responses: [
        {
          status: 200,
          description: 'The stored value, or JSON if Accept prefers it',
          headers: [...written, 'Flotilla-Staleness-Ms'],
          content: [{ type: RAW_TYPE }, { type: JSON_TYPE, schema: schemas.entry }],
        },
        notModified,
        absent,
        preconditionFailed,
      ],
    },
    {
      ...common,
      method: 'HEAD',
      handler: getKey,
      operationId: `headKey${suffix}`,
      summary: 'Check whether the key exists, and get its revision',
      parameters: [key, readIfMatch, readIfNoneMatch, consistency, timeout],
      responses: [
        { status: 200, description: 'The key exists', headers: [...written, 'Flotilla-Staleness-Ms'] },
        notModified,
        absent,
        preconditionFailed,
      ],
    },
    {
      ...write,
      method: 'DELETE',
      handler: deleteKey,
      operationId: `deleteKey${suffix}`,
      summary: 'Delete the key',
      responses: [
        {
          status: 204,
          description: 'The key is absent; Flotilla-Deleted reports whether it existed',
          headers: ['Flotilla-Deleted', 'Flotilla-Revision', ...SERVED_HEADERS],
        },
        preconditionFailed,
        { status: 413, description: 'The key is too large' },
        keyReused,
      ],
    },
  ]
}

const bounds: readonly ParameterDefinition[] = [
  { in: 'query', name: 'prefix', description: 'Keys that begin with these percent-encoded bytes' },
  { in: 'query', name: 'start', description: 'The start of the range (inclusive)' },
  { in: 'query', name: 'end', description: 'The end of the range (exclusive)' },
]

export function watchRoutes(): RouteDefinition[] {
  return [
    {
      method: 'GET',
      path: '/watch',
      handler: watchKeys,
      access: 'token',
      tag: 'data',
      checksKeys: true,
      operationId: 'watchKeys',
      summary: 'Watch keys for changes, as server-sent events',
      parameters: [
        { in: 'query', name: 'key', description: 'Only this key, percent-encoded' },
        ...bounds,
        { in: 'query', name: 'from', description: 'Resume after the event with this id; the range must be the same' },
        {
          in: 'query',
          name: 'initial',
          description: 'Send the existing keys first, followed by `synced`',
          schema: flag,
        },
        { in: 'query', name: 'previous', description: 'Include the previous value with each change', schema: flag },
        { in: 'query', name: 'keys_only', description: 'Omit values', schema: flag },
        { in: 'header', name: 'Last-Event-ID', description: 'Equivalent to `from`, and takes precedence' },
        timeout,
      ],
      responses: [
        {
          status: 200,
          description:
            'Events: `put` and `delete` for changes; `progress` once the watch is established and at least every 10 s while idle; `synced`; `restart`; and a final `failed` with a problem document',
          content: [{ type: 'text/event-stream', schema: schemas.watchEvent }],
        },
        { status: 410, description: 'The history after `from` is no longer available' },
      ],
    },
  ]
}

export function transactionRoutes(): RouteDefinition[] {
  return [
    {
      method: 'POST',
      path: '/txn',
      handler: runTransaction,
      access: 'token',
      tag: 'data',
      // The handler requires `write` if the request writes.
      role: 'read',
      checksKeys: true,
      operationId: 'runTransaction',
      summary: 'Run an atomic if/then/else transaction',
      parameters: [idempotencyKey, revisions, timeout],
      body: {
        description:
          'At most 1000 key conditions, 100 range conditions, 1000 operations per branch, and 4 MiB of keys and values',
        content: [{ type: JSON_TYPE, schema: schemas.txnRequest }, { type: MSGPACK_TYPE }],
      },
      responses: [
        {
          status: 200,
          description: 'Whether the conditions held, and one result for each operation of `then` or `else`',
          content: [{ type: JSON_TYPE, schema: schemas.txnAnswer }, { type: MSGPACK_TYPE }],
        },
        { status: 409, description: 'The transaction conflicted repeatedly; nothing was written' },
        { status: 412, description: 'The condition of operation `index` itself does not hold; nothing was written' },
        { status: 413, description: 'Too many conditions or operations, or too many bytes' },
        { status: 422, description: 'The idempotency key belongs to another request' },
      ],
    },
  ]
}

const snapshotLost: ResponseDefinition = {
  status: 410,
  description: 'The snapshot has expired: a store restarted, or it was idle for a minute',
}

export function snapshotRoutes(): RouteDefinition[] {
  const common = { access: 'token', tag: 'data', role: 'read', checksKeys: true } as const
  return [
    {
      ...common,
      method: 'POST',
      path: '/snapshots',
      handler: takeSnapshot,
      operationId: 'takeSnapshot',
      summary: 'Create a consistent cross-shard snapshot of a range, to read with GET /kv',
      parameters: [timeout],
      body: {
        description: 'The range; all keys by default',
        content: [{ type: JSON_TYPE, schema: schemas.keySnapshotRequest }],
      },
      responses: [
        { status: 201, description: 'Taken', content: [{ type: JSON_TYPE, schema: schemas.keySnapshot }] },
        { status: 429, description: 'A store has reached its snapshot limit' },
      ],
    },
    {
      ...common,
      method: 'DELETE',
      path: '/snapshots/{id}',
      handler: closeSnapshot,
      operationId: 'closeSnapshot',
      summary: 'Release a snapshot',
      parameters: [{ in: 'path', name: 'id', description: 'The snapshot id', required: true }, timeout],
      responses: [{ status: 204, description: 'The snapshot was released' }],
    },
  ]
}

export function rangeRoutes(): RouteDefinition[] {
  return [
    {
      method: 'GET',
      path: '/kv',
      handler: listKeys,
      access: 'token',
      tag: 'data',
      checksKeys: true,
      operationId: 'listKeys',
      summary: 'List keys and values in key order, paginated or as a stream of lines',
      parameters: [
        ...bounds,
        {
          in: 'query',
          name: 'limit',
          description: `The maximum number of keys; by default ${LIMITS.scanPageItemsDefault} for a page and unlimited for a stream`,
          schema: z.int().min(1).max(LIMITS.scanPageItemsMax),
        },
        { in: 'query', name: 'reverse', description: 'List in descending order', schema: flag },
        { in: 'query', name: 'keys_only', description: 'Omit values', schema: flag },
        { in: 'query', name: 'count', description: 'Return `{ count, next }` instead of the keys', schema: flag },
        partial,
        cursor,
        consistency,
        { in: 'query', name: 'snapshot', description: 'The id of a snapshot to read from' },
        timeout,
      ],
      responses: [
        snapshotLost,
        {
          status: 200,
          description: 'A page or a stream of lines; a failed stream ends with an error line',
          headers: ['Flotilla-Staleness-Ms', 'Flotilla-Warning'],
          content: [
            { type: JSON_TYPE, schema: z.union([schemas.page, schemas.countAnswer]) },
            { type: LINES_TYPE, schema: schemas.streamLine },
          ],
        },
      ],
    },
    {
      method: 'DELETE',
      path: '/kv',
      handler: deleteKeys,
      access: 'token',
      tag: 'data',
      checksKeys: true,
      operationId: 'deleteKeys',
      summary: 'Delete a range; requires at least one bound; not atomic across shards',
      parameters: [...bounds, partial, cursor, idempotencyKey, timeout],
      responses: [
        {
          status: 200,
          description: 'The number of deleted keys',
          content: [{ type: JSON_TYPE, schema: schemas.rangeDeleteAnswer }],
        },
        keyReused,
      ],
    },
    {
      method: 'POST',
      path: '/batch',
      handler: runBatch,
      access: 'token',
      tag: 'data',
      // The handler requires `write` if the request writes.
      role: 'read',
      checksKeys: true,
      operationId: 'runBatch',
      summary: 'Run a batch of operations, optionally atomic',
      parameters: [idempotencyKey, timeout],
      body: {
        description:
          'At most 1000 operations (50,000 if atomic) and 4 MiB of keys and values; in MessagePack, keys and values are bin or str',
        content: [{ type: JSON_TYPE, schema: schemas.batchRequest }, { type: MSGPACK_TYPE }],
      },
      responses: [
        {
          status: 200,
          description: 'One result for each operation, in order',
          content: [{ type: JSON_TYPE, schema: schemas.batchAnswer }, { type: MSGPACK_TYPE }],
        },
        { status: 409, description: 'Atomic: the batch conflicted repeatedly; nothing was written' },
        { status: 412, description: 'Atomic: the condition of operation `index` does not hold' },
        { status: 413, description: 'Too many operations, or too many bytes' },
        { status: 422, description: 'The idempotency key belongs to another request' },
      ],
    },
  ]
}
