/** `POST /admin/restores`. A restore consists of ordinary writes, so the tool that runs it reports it for auditing. */
import { z } from 'zod'
import { callerOf } from '../../http/caller.ts'
import type { Exchange } from '../../http/exchange.ts'
import { dryRunParameter, operating } from '../../openapi/admin-definitions.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { validatedBody } from '../../openapi/validated-body.ts'

const report = z.strictObject({
  phase: z.enum(['started', 'finished']),
  takenAt: z.string().max(64).describe('The time of the backup or restore point.'),
  mode: z.enum(['empty', 'if-absent', 'overwrite', 'replace']),
  keys: z.int().min(0).describe('Keys selected from the backup or, once finished, written.'),
  deleted: z.int().min(0).optional(),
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
  const { deleted, ...fields } = await validatedBody(exchange, report)
  const data = { ...fields, ...(deleted === undefined ? {} : { deleted }), ...callerOf(exchange) }
  if (!exchange.query.boolean('dry_run')) exchange.services.events.emit({ type: 'restore_reported', data })
  exchange.sendEmpty(204)
}
