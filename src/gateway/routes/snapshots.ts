/**
 * `POST /snapshots` and `DELETE /snapshots/{id}`. The id encodes the snapshot's location, so it can be read with `GET
 * /kv?snapshot=` through any gateway.
 */
import { FlotillaError } from '../../protocol/index.ts'
import type { Snapshot } from '../../router/index.ts'
import { Fields } from '../document.ts'
import type { Exchange } from '../exchange.ts'
import { invalidArgument } from '../failures.ts'
import { percentEncode } from '../percent.ts'
import { readDocument } from '../validated-body.ts'
import { boundField } from '../values.ts'
import { isEmptyRange, rangeBetween } from './range.ts'

export async function takeSnapshot(exchange: Exchange): Promise<void> {
  const fields = new Fields(await readDocument(exchange), 'the body', [
    'prefix',
    'start',
    'end',
    'keyEncoding',
    'backup',
  ])
  const range = rangeBetween(
    boundField(fields, 'prefix') ?? '',
    boundField(fields, 'start') ?? '',
    boundField(fields, 'end'),
  )
  if (isEmptyRange(range)) throw invalidArgument('start must be less than end')
  exchange.grant?.requireRange(range.start, range.end)
  const isBackup = fields.asBoolean('backup', fields.all.backup)
  if (isBackup && (range.start !== '' || range.end !== undefined))
    throw invalidArgument('a snapshot with backup set must cover all keys')
  const { remainingMs: timeoutMs, signal, services } = exchange
  const snapshot = await services.router.snapshot(range, { timeoutMs, signal, isBackup })
  if (exchange.phase !== 'working') {
    // The client is gone, and would not close it.
    await snapshot.close()
    return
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
  const { remainingMs: timeoutMs, signal, services, grant } = exchange
  try {
    const snapshot = await services.router.findSnapshot(exchange.pathParameter('id'), { timeoutMs, signal })
    grant?.requireRange(snapshot.start, snapshot.end)
    await snapshot.close()
  } catch (error) {
    // Releasing an expired snapshot succeeds.
    if (!(error instanceof FlotillaError) || error.code !== 'SNAPSHOT_LOST') throw error
  }
  exchange.sendEmpty(204)
}
