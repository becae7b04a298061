/** `POST /ingest`: writes one block of sorted records. The whole block is validated before the first write. */
import { z } from 'zod'
import { LIMITS } from '../../../base/index.ts'
import { decodeBlock, RecordCursor } from '../../../chunks/index.ts'
import type { Router } from '../../../router/index.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { countOperations } from '../../middleware/admission.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { rejectConditions } from '../kv/conditions.ts'
import { idempotencyKeyOf } from '../kv/idempotency.ts'

/** However short a block is, it can expand to the largest batch, with an object for each record. */
const DECODED_BYTES = 8 * LIMITS.batchBytesMax
const RECORD_LIMITS =
  `a key of 1 to ${LIMITS.keyBytesMax} bytes, a value of at most ${LIMITS.valueBytesMax} bytes ` +
  `and a TTL of at most ${LIMITS.ttlSecondsMax} seconds`
const UNCONDITIONAL = { kind: 'none' } as const

export const ingestRoute: RouteDefinition = {
  method: 'POST',
  path: '/ingest',
  handler: ingest,
  access: 'token',
  tag: 'data',
  checksKeys: true,
  operationId: 'ingest',
  summary: 'Write a block of sorted records, yielding to other requests; not atomic',
  body: {
    description: 'One block of a binary backup, of at most 4 MiB before and after compression',
    content: [{ type: 'application/octet-stream' }],
  },
  responses: [
    {
      status: 200,
      description: 'All records are durable',
      content: [{ type: 'application/json', schema: z.object({ keys: z.int() }) }],
    },
  ],
}

async function ingest(exchange: Exchange): Promise<void> {
  rejectConditions(exchange, 'an ingest')
  if (idempotencyKeyOf(exchange) !== undefined) throw invalidArgument('an ingest must not have an Idempotency-Key')
  const block = await exchange.readBody(LIMITS.batchBytesMax, 'BATCH_TOO_LARGE')
  await exchange.reserve(DECODED_BYTES - exchange.memory.bytes)
  const records = await decodeBlock(block)
  if (records === undefined) throw invalidArgument('the body must be one intact block of a binary backup')
  const puts: Parameters<Router['ingest']>[0][number][] = []
  const cursor = new RecordCursor(records)
  let previous = ''
  while (cursor.next()) {
    const { key, value, ttlSeconds } = cursor
    if (key <= previous) throw invalidArgument(`keys must ascend, but record ${puts.length} is out of order`)
    exchange.grant?.requireKey(key)
    puts.push({ kind: 'put', key, value, condition: UNCONDITIONAL, ttlSeconds })
    previous = key
  }
  if (!cursor.isAtEnd) throw invalidArgument(`record ${puts.length} must be complete, with ${RECORD_LIMITS}`)
  countOperations(exchange, puts.length)
  exchange.mayHaveWritten = true
  const { signal, services } = exchange
  await services.router.ingest(puts, exchange.callOptions({ signal, witness: exchange }))
  exchange.sendJson(200, { keys: puts.length })
}
