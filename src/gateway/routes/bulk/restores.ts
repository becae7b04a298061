/** `POST /admin/restores`. A restore consists of ordinary writes, so the tool that runs it reports it for auditing. */
import { z } from 'zod'
import { callerOf } from '../../http/caller.ts'
import type { Exchange } from '../../http/exchange.ts'
import { dryRunParameter, operating } from '../../openapi/admin-definitions.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { validatedBody } from '../../openapi/validated-body.ts'
import { queryAuditLog } from '../diagnostics/audit-log.ts'
import { targetStores } from '../diagnostics/fan-out.ts'

const report = z.strictObject({
  phase: z.enum(['started', 'finished']),
  takenAt: z.string().max(64).describe('The time of the backup or restore point.'),
  mode: z.enum(['empty', 'if-absent', 'overwrite', 'replace']),
  keys: z.int().min(0).describe('Keys selected from the backup or, once finished, written.'),
  deleted: z.int().min(0).optional(),
  replaced: z
    .strictObject({
      id: z.string().min(1).max(64).describe('Unique to one run, and equal in both of its reports.'),
      elapsedMs: z.int().min(0).describe('The time since the first report.'),
      start: z.base64(),
      end: z.base64().nullable(),
    })
    .optional()
    .describe('The range that the mode `replace` affects, in base64, for the audit log.'),
})

export function restoreRoute(): RouteDefinition {
  return operating({
    method: 'POST',
    path: '/admin/restores',
    handler: reportRestore,
    operationId: 'reportRestore',
    summary: 'Record the start or end of a restore as an audit event',
    parameters: [dryRunParameter],
    body: { description: 'The restore', content: [{ type: 'application/json', schema: report }] },
    responses: [{ status: 204, description: 'The event was recorded, or would be with `dry_run`' }],
  })
}

async function reportRestore(exchange: Exchange): Promise<void> {
  const { deleted, replaced, ...fields } = await validatedBody(exchange, report)
  const data = { ...fields, ...(deleted === undefined ? {} : { deleted }), ...callerOf(exchange) }
  if (exchange.query.boolean('dry_run')) return exchange.sendEmpty(204)
  const { events, storeId } = exchange.services
  events.emit({ type: 'restore_reported', data })
  if (replaced !== undefined) {
    const [start, end] = [replaced.start, replaced.end].map(
      (bound) => bound && Buffer.from(bound, 'base64').toString('latin1'),
    )
    const restore = { ...replaced, start, end, phase: fields.phase, deleted: deleted ?? 0, ...callerOf(exchange) }
    const stores = (await targetStores(exchange, undefined)).sort(
      (a, b) => Number(b === storeId) - Number(a === storeId),
    )
    const { missing } = await queryAuditLog(exchange, stores, { restore })
    if (missing !== undefined)
      exchange.header('Flotilla-Warning', 'no upgraded store added the restore to the audit log')
  }
  exchange.sendEmpty(204)
}
