/** The change stream of continuous backups and mirrors; see docs/internals/watches.md. */
import { z } from 'zod'
import { EMPTY_BYTES, LIMITS } from '../../../base/index.ts'
import { encodeChange } from '../../../protocol/index.ts'
import { Fields } from '../../encoding/document.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { readDocument } from '../../openapi/validated-body.ts'
import { JSON_TYPE, timeout } from '../kv/parameters.ts'
import { keySnapshotRequest } from '../kv/schemas.ts'
import { permittedRange, RANGE_FIELDS } from '../kv/snapshots.ts'

const BYTES_TYPE = 'application/octet-stream'
const CONSISTENCIES = ['stale', 'linearizable', 'snapshot'] as const
/** A full page with the polls that were in flight, and its encoding. */
const RESERVED_BYTES = 12 * LIMITS.changesBytesMax

export function changeRoutes(): RouteDefinition[] {
  const common = {
    method: 'POST',
    access: 'token',
    tag: 'data',
    role: 'read',
    checksKeys: true,
    parameters: [timeout],
  } as const
  const range = keySnapshotRequest.omit({ backup: true })
  const positionRequest = range.extend({
    consistency: z
      .enum(CONSISTENCIES)
      .optional()
      .describe('`linearizable` by default. `snapshot` takes a consistent cut.'),
  })
  const position = z.object({
    position: z.string(),
    clockMs: z.int().describe('The present, on the scale of expiry times.'),
  })
  const changesRequest = range.extend({ from: z.string(), to: z.string(), keysOnly: z.boolean().optional() })
  return [
    {
      ...common,
      path: '/changes/position',
      handler: sendPosition,
      operationId: 'getPosition',
      summary: 'Get the current position of a range, and retain its changes',
      body: { description: 'The range; all keys by default', content: [{ type: JSON_TYPE, schema: positionRequest }] },
      responses: [{ status: 200, description: 'The position', content: [{ type: JSON_TYPE, schema: position }] }],
    },
    {
      ...common,
      path: '/changes',
      handler: sendChanges,
      operationId: 'readChanges',
      summary: 'Read a page of the changes between two positions, including TTLs',
      body: { description: 'The range and its positions', content: [{ type: JSON_TYPE, schema: changesRequest }] },
      responses: [
        {
          status: 200,
          description: 'The position reached, a line feed, and the encoded changes',
          content: [{ type: BYTES_TYPE }],
        },
        { status: 410, description: 'The changes are no longer retained' },
      ],
    },
  ]
}

async function sendPosition(exchange: Exchange): Promise<void> {
  const fields = new Fields(await readDocument(exchange), 'the body', [...RANGE_FIELDS, 'consistency'])
  const range = permittedRange(exchange, fields)
  const consistency = CONSISTENCIES.find((each) => each === (fields.get('consistency') ?? 'linearizable'))
  if (consistency === undefined) throw fields.refuse('consistency', 'stale, linearizable or snapshot')
  const { signal, services } = exchange
  const options = exchange.callOptions({ signal })
  exchange.sendJson(200, await services.router.position(range, consistency, options))
}

async function sendChanges(exchange: Exchange): Promise<void> {
  const fields = new Fields(await readDocument(exchange), 'the body', [...RANGE_FIELDS, 'from', 'to', 'keysOnly'])
  const range = permittedRange(exchange, fields)
  const [from, to, keysOnly] = [fields.text('from'), fields.text('to'), fields.boolean('keysOnly')]
  await exchange.reserve(RESERVED_BYTES)
  const { remainingMs: timeoutMs, signal, services } = exchange
  const { position, changes } = await services.router.changes(range, from, to, { timeoutMs, signal })
  const pieces: Uint8Array[] = [Buffer.from(`${position}\n`)]
  for (const change of changes) {
    const isTrimmed = keysOnly || change.previous !== undefined
    const value = keysOnly ? change.value && EMPTY_BYTES : change.value
    pieces.push(encodeChange(isTrimmed ? { ...change, value, previous: undefined } : change))
  }
  exchange.sendBytes(200, BYTES_TYPE, Buffer.concat(pieces))
}
