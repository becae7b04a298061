/** Reports the start and end of a restore to the cluster. A failure only warns, because it must not prevent a recovery. */
import { randomUUID } from 'node:crypto'
import { CliError, printable, type Session, write } from '../../cli/index.ts'
import { keyToBase64 } from '../../transfer/keys.ts'
import type { Plan } from './write-records.ts'

interface Report {
  readonly phase: 'started' | 'finished'
  readonly keys: number
  readonly deleted?: number
}

export function restoreReporter(
  session: Session,
  { source, mode, selection }: Plan,
): (report: Report) => Promise<void> {
  const { clock } = session.context
  const { start, end } = selection.target
  const run = { id: randomUUID(), start: keyToBase64(start), end: end === undefined ? null : keyToBase64(end) }
  const startedMs = clock.nowMs()
  return (report) => {
    const replaced = mode === 'replace' ? { ...run, elapsedMs: Math.ceil(clock.nowMs() - startedMs) } : undefined
    const fields = { ...report, takenAt: source.takenAt, mode }
    return send(session, fields, replaced)
  }
}

async function send(session: Session, report: Report, replaced?: object): Promise<void> {
  const warn = (text: string) => write(session.context.stderr, `warning: ${printable(text)}\n`)
  try {
    const { headers } = await session.client.send({
      method: 'POST',
      path: '/admin/restores',
      isIdempotent: true,
      headers: { 'Content-Type': 'application/json' },
      body: Buffer.from(JSON.stringify({ ...report, replaced })),
    })
    const warning = headers['flotilla-warning']
    if (typeof warning === 'string') await warn(warning)
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    // Gateways up to 0.5.0 reject `replaced`, and those before 0.4.0 lack the route.
    if (error.code === 'INVALID_ARGUMENT' && replaced !== undefined) await send(session, report)
    else if (error.code !== 'ROUTE_NOT_FOUND')
      await warn(`no audit event records that the restore ${report.phase}: ${error.message}`)
  }
}
