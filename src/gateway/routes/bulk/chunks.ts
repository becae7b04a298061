/**
 * Reads a snapshot as backup chunks or range checksums, and discards the ranges that have been copied. The gateway
 * forwards chunks without decoding them.
 */

import { z } from 'zod'
import type { Key } from '../../../../shard-map/index.ts'
import { isEmptyRange } from '../../../base/index.ts'
import { type ChunkEncoding, type ChunkHeader, ttlChecksumOf } from '../../../chunks/index.ts'
import { commonSpan } from '../../../protocol/index.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { ParameterDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import { rangeOf } from '../kv/range.ts'

const RAW_TYPE = 'application/octet-stream'

const rangeParameters: readonly ParameterDefinition[] = [
  { in: 'path', name: 'id', description: 'The snapshot id', required: true },
  { in: 'query', name: 'start', description: 'The first key of the range' },
  { in: 'query', name: 'end', description: 'The key after the range' },
]

const parameters: readonly ParameterDefinition[] = [
  ...rangeParameters,
  { in: 'query', name: 'unthrottled', description: 'Do not slow down for other requests', schema: z.boolean() },
]

const checksumDocument = z.object({
  keys: z.int(),
  checksum: z.int().describe('Covers keys and values without a TTL. Add the pages modulo 2^52.'),
  ttlChecksum: z.int().optional().describe('The same for keys with a TTL.'),
  next: z.string().nullable().describe('The start of the rest of the range in base64, or null at its end.'),
})

export function chunkRoutes(): RouteDefinition[] {
  const common = { method: 'GET', access: 'token', tag: 'data', checksKeys: true } as const
  const formats = z.enum(['ndjson', 'binary'])
  return [
    {
      ...common,
      path: '/snapshots/{id}/chunk',
      handler: sendChunk,
      operationId: 'readChunk',
      summary: 'Read the first records of a range as a compressed part of a backup file',
      parameters: [...parameters, { in: 'query', name: 'format', description: 'ndjson by default', schema: formats }],
      responses: [
        {
          status: 200,
          description:
            'A JSON line, then the chunk. The line has keys, rawBytes, the CRC-32 checksum, and first, last and next in base64',
          content: [{ type: RAW_TYPE }],
        },
      ],
    },
    {
      ...common,
      path: '/snapshots/{id}/checksum',
      handler: sendChecksum,
      operationId: 'readChecksum',
      summary: 'Compute the checksum of the first records of a range',
      parameters,
      responses: [
        { status: 200, description: 'One page', content: [{ type: 'application/json', schema: checksumDocument }] },
      ],
    },
    {
      ...common,
      method: 'DELETE',
      role: 'read',
      path: '/snapshots/{id}/range',
      handler: discardRange,
      operationId: 'discardSnapshotRange',
      summary: 'Give up a range of a snapshot, so that the stores need not keep its overwritten values',
      parameters: rangeParameters,
      responses: [
        {
          status: 204,
          description: 'Later reads that overlap the range fail with SNAPSHOT_LOST',
        },
      ],
    },
  ]
}

async function sendChunk(exchange: Exchange): Promise<void> {
  const format = exchange.query.text('format') ?? 'ndjson'
  if (format !== 'ndjson' && format !== 'binary') throw invalidArgument('format must be ndjson or binary')
  const { bytes, ...header } = await read(exchange, format)
  exchange.sendBytes(200, RAW_TYPE, Buffer.concat([Buffer.from(`${JSON.stringify(header)}\n`), bytes]))
}

async function sendChecksum(exchange: Exchange): Promise<void> {
  const { keys, checksum, bytes, next } = await read(exchange, 'checksum')
  exchange.sendJson(200, { keys, checksum, ttlChecksum: ttlChecksumOf({ bytes }), next })
}

async function discardRange(exchange: Exchange): Promise<void> {
  const { query, signal, services, grant } = exchange
  const range = rangeOf(query)
  if (isEmptyRange(range)) throw invalidArgument('start must be less than end')
  const snapshot = await services.router.findSnapshot(exchange.pathParameter('id'), exchange.callOptions({ signal }))
  // As for closing it, because this affects every reader of the snapshot.
  grant?.requireRange(snapshot.start, snapshot.end)
  await snapshot.discard(range, exchange.callOptions({ signal }))
  exchange.sendEmpty(204)
}

async function read(exchange: Exchange, encoding: ChunkEncoding): Promise<ChunkHeader & { bytes: Uint8Array }> {
  const { query, signal, services, grant } = exchange
  const range = rangeOf(query)
  const isPaced = !query.boolean('unthrottled')
  const options = () => ({ timeoutMs: exchange.remainingMs, signal, memory: exchange.memory })
  if (isEmptyRange(range)) throw invalidArgument('start must be less than end')
  const snapshot = await services.router.findSnapshot(exchange.pathParameter('id'), options())
  const readable = commonSpan(snapshot, range)
  if (readable === undefined) throw invalidArgument('the range must overlap the range of the snapshot')
  grant?.requireRange(readable.start, readable.end)
  const chunk = await snapshot.chunk({ ...range, encoding, isPaced }, options())
  const { keys, rawBytes, checksum, bytes } = chunk
  const next = chunk.next === undefined ? null : base64(chunk.next)
  return { keys, rawBytes, first: base64(chunk.first), last: base64(chunk.last), checksum, next, bytes }
}

function base64(key: Key): string {
  return Buffer.from(key, 'latin1').toString('base64')
}
