/** `flotilla store compact`. */

import type { Command } from 'commander'
import { sleep } from '../../../src/base/index.ts'
import type { StoreCompactionDocument as Compaction } from '../../../src/gateway/documents/index.ts'
import {
  CliError,
  type Column,
  EXIT,
  formatDetails,
  known,
  parseResponse,
  percentEncode,
  printable,
  type Session,
  shortBytes,
} from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { type OperatorFlags, operatorOptions, parseWait, withDryRun } from './operator-request.ts'

const POLL_MS = 250
const COLUMNS = (['store', 'state', 'startedAt', 'bytesBefore', 'bytes', 'reason'] as const).map(
  (name): Column<Compaction> => ({ name, value: (compaction) => compaction[name] }),
)

interface Response {
  readonly document: Compaction
  readonly text: string
}

export function addStoreCompact(store: Command, registry: Registry): void {
  operatorOptions(store.command('compact'))
    .description("free a store's unused log and engine space now")
    .argument('<store>', 'store id')
    .addHelpText('after', examples('flotilla store compact s1 --wait', 'flotilla store compact s1 --dry-run'))
    .action((id: string, flags: OperatorFlags, command: Command) => {
      const waitMs = parseWait(flags)
      const path = `/admin/stores/${percentEncode(Buffer.from(id, 'utf8'))}/compact`
      return withSession(registry, command, async (session) => {
        const started = await start(session, withDryRun(path, command))
        const { document, text } =
          waitMs === undefined || flags.dryRun === true ? started : await wait(session, path, started.document, waitMs)
        await session.print({ document, items: [document], columns: COLUMNS, table: () => table(document), raw: text })
      })
    })
}

async function start(session: Session, path: string): Promise<Response> {
  const text = (await session.client.send({ method: 'POST', path })).body.toString('utf8')
  return { document: parseResponse<Compaction>(text), text }
}

async function wait(session: Session, path: string, { store }: Compaction, waitMs: number): Promise<Response> {
  const { context } = session
  const untilMs = context.clock.nowMs() + waitMs
  const subject = `the compaction of store ${store}`
  const next = [`flotilla store compact ${store} --wait`]
  for (;;) {
    const response = await withRetries(session, () => session.getJson<Compaction>(path))
    const { state, reason } = response.document
    if (state === 'finished') return response
    if (state !== 'running')
      throw new CliError(
        EXIT.failed,
        'ABORTED',
        `${subject} is incomplete: ${reason ?? 'the store has restarted'}`,
        next,
      )
    const leftMs = untilMs - context.clock.nowMs()
    if (leftMs <= 0)
      throw new CliError(EXIT.unknownOutcome, 'TIMEOUT', `${subject} is still running after ${waitMs} ms`, next)
    await sleep(context.clock, Math.min(POLL_MS, leftMs))
  }
}

function table({ store, state, reason, bytesBefore, bytes }: Compaction): string {
  return formatDetails([
    ['store', printable(store)],
    ['compaction', printable(reason === null ? state : `${state}: ${reason}`)],
    ['size before', known(bytesBefore, shortBytes)],
    ['size now', shortBytes(bytes)],
  ])
}
