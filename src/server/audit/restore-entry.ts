/**
 * The audit entry of `restore --replace`, which deletes keys one by one and therefore reports itself. It has the type of
 * a range delete, because release 0.5.0 rejects a log that contains any other.
 */
import { z } from 'zod'
import { ORIGIN_CHARS_MAX } from '../../protocol/index.ts'
import type { Entry } from './entry.ts'
import type { AuditTable } from './table.ts'

const text = z.string().transform((value) => value.slice(0, ORIGIN_CHARS_MAX))

export const restoreReportSchema = z.object({
  /** Equal in both reports of one run. */
  id: text,
  phase: z.enum(['started', 'finished']),
  elapsedMs: z.int().min(0),
  start: text,
  end: text.nullable(),
  deleted: z.int().min(0),
  address: text,
  requestId: text,
  token: text.nullable().default(null),
})

/** The second report supersedes the first, also if another store receives it. */
export function recordRestore(
  table: AuditTable,
  report: z.infer<typeof restoreReportSchema>,
  store: string,
  wallMs: number,
): void {
  const { phase, elapsedMs, ...fields } = report
  const id = `restore-${report.id}`
  const entry: Entry = {
    ...fields,
    type: 'range_deleted',
    isInferred: false,
    state: phase,
    id,
    version: phase === 'started' ? 1 : 2,
    store,
    startedMs: table.get(id)?.startedMs ?? Math.max(0, Math.floor(wallMs) - elapsedMs - 1),
    endedMs: Math.ceil(wallMs),
    // Keeps a restore listed that has only overwritten keys.
    unresolved: report.deleted === 0 ? 1 : 0,
  }
  table.put(entry)
}
