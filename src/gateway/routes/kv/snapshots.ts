/**
 * `POST /snapshots` and `DELETE /snapshots/{id}`. The id encodes the snapshot's location, so it can be read with `GET
 * /kv?snapshot=` through any gateway.
 */

import { isEmptyRange } from '../../../base/index.ts'
import { FlotillaError, type KeySpan, tokenListOutdated, tokenRevoked } from '../../../protocol/index.ts'
import type { Snapshot } from '../../../router/index.ts'
import { Fields } from '../../encoding/document.ts'
import { percentEncode } from '../../encoding/percent.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { TOKEN_LIST_WAIT_MS } from '../../limits.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { readDocument } from '../../openapi/validated-body.ts'
import { JSON_TYPE, timeout } from './parameters.ts'
import { rangeOfFields } from './range.ts'
import * as schemas from './schemas.ts'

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
        { status: 429, description: 'The snapshot limit of a store, or the share of the token, is in use' },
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

export const RANGE_FIELDS = ['prefix', 'start', 'end', 'keyEncoding'] as const

/** The range in a body, which must not be empty and which the token must cover. */
export function permittedRange(exchange: Exchange, fields: Fields): KeySpan {
  const range = rangeOfFields(fields)
  if (isEmptyRange(range)) throw invalidArgument('start must be less than end')
  exchange.grant?.requireRange(range.start, range.end)
  return range
}

export async function takeSnapshot(exchange: Exchange): Promise<void> {
  const fields = new Fields(await readDocument(exchange), 'the body', [...RANGE_FIELDS, 'backup'])
  const range = permittedRange(exchange, fields)
  const isBackup = fields.asBoolean('backup', fields.all.backup)
  if (isBackup && (range.start !== '' || range.end !== undefined))
    throw invalidArgument('a snapshot with backup set must cover all keys')
  const { signal, services, authority } = exchange
  const snapshot = await services.router.snapshot(range, exchange.callOptions({ signal, isBackup }))
  await authority?.settled(TOKEN_LIST_WAIT_MS)
  if (exchange.phase !== 'working' || (authority !== undefined && authority.state !== 'valid')) {
    // The client will not receive the id, and so would not close it.
    await snapshot.close()
    if (exchange.phase !== 'working') return
    throw new FlotillaError(authority?.state === 'revoked' ? tokenRevoked() : tokenListOutdated())
  }
  exchange.location(`/snapshots/${snapshot.id}`)
  exchange.sendJson(201, documentOf(snapshot))
}

function documentOf({ id, revision, parts }: Snapshot) {
  const shown = parts.map(({ start, end }) => ({
    start: percentEncode(start),
    end: end === undefined ? null : percentEncode(end),
  }))
  return { id, revision, parts: shown }
}

export async function closeSnapshot(exchange: Exchange): Promise<void> {
  const { signal, services, grant } = exchange
  try {
    const snapshot = await services.router.findSnapshot(exchange.pathParameter('id'), exchange.callOptions({ signal }))
    grant?.requireRange(snapshot.start, snapshot.end)
    await snapshot.close(exchange.callOptions({ signal }))
  } catch (error) {
    // Releasing an expired snapshot succeeds.
    if (!(error instanceof FlotillaError) || error.code !== 'SNAPSHOT_LOST') throw error
  }
  exchange.sendEmpty(204)
}
