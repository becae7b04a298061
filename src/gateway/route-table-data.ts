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
  description: 'linearizable (default), or stale: what this store has, with Flotilla-Staleness-Ms',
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
  description: '"<revision>" as ETag has it, or * when the key must exist; "0" never holds',
}
const ifNoneMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-None-Match',
  description: '* when the key must not exist',
}
const ttl: ParameterDefinition = {
  in: 'query',
  name: 'ttl',
  description: 'Seconds after which the key goes by itself; without it the key stays',
  schema: z.int().min(1).max(LIMITS.ttlSecondsMax),
}
const idempotencyKey: ParameterDefinition = {
  in: 'header',
  name: 'Idempotency-Key',
  description:
    'A name for this request: sent again with the same one within ten minutes, it happens once and is answered like the first time',
  schema: z.string().min(1).max(LIMITS.idempotencyKeyCharsMax),
}
const revisions: ParameterDefinition = {
  in: 'header',
  name: 'Flotilla-Revisions',
  description:
    '`false`: a transaction over several shards is answered as soon as it is decided, and writes in other shards than that of its first key may have revision 0',
  schema: z.enum(['true', 'false']),
}
const keyReused: ResponseDefinition = {
  status: 422,
  description: 'The idempotency key belongs to another request',
}
const readIfMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-Match',
  description: 'Revisions in double quotes, of which the key must have one',
}
const readIfNoneMatch: ParameterDefinition = {
  in: 'header',
  name: 'If-None-Match',
  description: 'Revisions in double quotes that need not be sent again: answered with 304',
}
const notModified: ResponseDefinition = {
  status: 304,
  description: 'The key has a revision that If-None-Match names',
  headers: ['ETag', 'Flotilla-Revision', 'Flotilla-Expires-In', ...SERVED_HEADERS],
}
const preconditionFailed: ResponseDefinition = {
  status: 412,
  description: 'The condition does not hold',
  headers: ['ETag', ...SERVED_HEADERS],
}
const keyTooLarge: ResponseDefinition = { status: 413, description: 'The key or the value is too large' }

/** The same five for both spellings of a key. */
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
      parameters: [key, ttl, ifMatch, ifNoneMatch, idempotencyKey, timeout],
      method: 'PUT',
      handler: putKey,
      operationId: `putKey${suffix}`,
      summary: 'Store the body under the key',
      body: { description: 'The value: 0 bytes to 1 MiB', content: [{ type: RAW_TYPE }] },
      responses: [{ status: 204, description: 'Stored', headers: written }, preconditionFailed, keyTooLarge, keyReused],
    },
    {
      ...write,
      parameters: [key, ttl, ifMatch, ifNoneMatch, idempotencyKey, timeout],
      method: 'POST',
      handler: postKey,
      operationId: `postKey${suffix}`,
      summary: 'Store a text under the key',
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
      summary: 'The value of the key',
      parameters: [key, readIfMatch, readIfNoneMatch, consistency, timeout],
      responses: [
        {
          status: 200,
          description: 'The value as it was stored, or as JSON where Accept prefers that',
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
      summary: 'Whether the key exists, and its revision',
      parameters: [key, readIfMatch, readIfNoneMatch, consistency, timeout],
      responses: [
        { status: 200, description: 'It exists', headers: [...written, 'Flotilla-Staleness-Ms'] },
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
          description: 'The key does not exist any more; Flotilla-Deleted says whether it did',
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
  { in: 'query', name: 'start', description: 'Keys from this one on (inclusive)' },
  { in: 'query', name: 'end', description: 'Keys below this one (exclusive)' },
]
const flag = z.enum(['true', 'false'])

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
      summary: 'Each change of some keys as it happens, as server-sent events',
      parameters: [
        { in: 'query', name: 'key', description: 'Only this key, percent-encoded' },
        ...bounds,
        { in: 'query', name: 'from', description: 'Go on behind the event with this id; the keys must be the same' },
        { in: 'query', name: 'initial', description: 'First what is there, then `synced`', schema: flag },
        { in: 'query', name: 'previous', description: 'Also what was there before each change', schema: flag },
        { in: 'query', name: 'keys_only', description: 'Without values', schema: flag },
        { in: 'header', name: 'Last-Event-ID', description: 'The same as `from`, and before it' },
        timeout,
      ],
      responses: [
        {
          status: 200,
          description:
            'Events `put` and `delete` for changes, `progress` when it hears of everything and at least every 10 s without a change, `synced`, `restart`; `failed` with a problem before the end',
          content: [{ type: 'text/event-stream', schema: schemas.watchEvent }],
        },
        { status: 410, description: 'The history after `from` is gone' },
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
      // The handler asks for more where it writes.
      role: 'read',
      checksKeys: true,
      operationId: 'runTransaction',
      summary: 'If, then, else in one step: conditions, reads and writes are of one moment',
      parameters: [idempotencyKey, revisions, timeout],
      body: {
        description:
          'At most 1000 keys and 100 ranges that are compared, 1000 operations in each list, and 4 MiB of keys and values',
        content: [{ type: JSON_TYPE, schema: schemas.txnRequest }, { type: MSGPACK_TYPE }],
      },
      responses: [
        {
          status: 200,
          description: 'Whether the conditions held, and one result for each operation of `then` or `else`',
          content: [{ type: JSON_TYPE, schema: schemas.txnAnswer }, { type: MSGPACK_TYPE }],
        },
        { status: 409, description: 'Others were faster again and again; nothing was written' },
        { status: 412, description: 'The condition of operation `index` itself does not hold; nothing was written' },
        { status: 413, description: 'Too many conditions or operations, or too many bytes' },
        { status: 422, description: 'The idempotency key belongs to another request' },
      ],
    },
  ]
}

const snapshotLost: ResponseDefinition = {
  status: 410,
  description: 'The snapshot is gone: a store was restarted, or nobody had read it for a minute',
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
      summary: 'All keys of a range at one moment, across shards, to be read with GET /kv',
      parameters: [timeout],
      body: {
        description: 'The range; without a body all keys',
        content: [{ type: JSON_TYPE, schema: schemas.keySnapshotRequest }],
      },
      responses: [
        { status: 201, description: 'Taken', content: [{ type: JSON_TYPE, schema: schemas.keySnapshot }] },
        { status: 429, description: 'A store keeps as many snapshots as it may' },
      ],
    },
    {
      ...common,
      method: 'DELETE',
      path: '/snapshots/{id}',
      handler: closeSnapshot,
      operationId: 'closeSnapshot',
      summary: 'Nobody needs the snapshot any more',
      parameters: [{ in: 'path', name: 'id', description: 'Of the snapshot', required: true }, timeout],
      responses: [{ status: 204, description: 'It is gone' }],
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
      summary: 'Keys and values in key order, page by page or as a stream of lines',
      parameters: [
        ...bounds,
        {
          in: 'query',
          name: 'limit',
          description: `At most this many; ${LIMITS.scanPageItemsDefault} on a page, and no limit on a stream, by default`,
          schema: z.int().min(1).max(LIMITS.scanPageItemsMax),
        },
        { in: 'query', name: 'reverse', description: 'From the highest key down', schema: flag },
        { in: 'query', name: 'keys_only', description: 'Without values', schema: flag },
        { in: 'query', name: 'cursor', description: '`next` of the page before, with the same query' },
        consistency,
        { in: 'query', name: 'snapshot', description: 'Of the moment of this snapshot, by its id' },
        timeout,
      ],
      responses: [
        snapshotLost,
        {
          status: 200,
          description: 'A page, or lines; a stream that fails ends with a line that holds an error',
          headers: ['Flotilla-Staleness-Ms', 'Flotilla-Warning'],
          content: [
            { type: JSON_TYPE, schema: schemas.page },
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
      summary: 'Delete a range; at least one bound is needed; not atomic across shards',
      parameters: [...bounds, idempotencyKey, timeout],
      responses: [
        {
          status: 200,
          description: 'How many there were',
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
      // The handler asks for more where it writes.
      role: 'read',
      checksKeys: true,
      operationId: 'runBatch',
      summary: 'Many operations at once; all or nothing where atomic',
      parameters: [idempotencyKey, timeout],
      body: {
        description:
          'At most 1000 operations and 4 MiB of keys and values; in MessagePack, keys and values are bin or str',
        content: [{ type: JSON_TYPE, schema: schemas.batchRequest }, { type: MSGPACK_TYPE }],
      },
      responses: [
        {
          status: 200,
          description: 'One result for each operation, in order',
          content: [{ type: JSON_TYPE, schema: schemas.batchAnswer }, { type: MSGPACK_TYPE }],
        },
        { status: 409, description: 'Atomic: others wanted the same keys again and again; nothing was written' },
        { status: 412, description: 'Atomic: the condition of operation `index` does not hold' },
        { status: 413, description: 'Too many operations, or too many bytes' },
        { status: 422, description: 'The idempotency key belongs to another request' },
      ],
    },
  ]
}
