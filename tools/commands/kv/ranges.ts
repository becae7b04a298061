/** `flotilla count` and `flotilla delete-range`. Both send a series of short requests, so a range can have any size. */
import type { Command } from 'commander'
import { confirmOnTerminal, parseResponse, type Session, UsageError } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { DeleteProgress } from './delete-progress.ts'
import { type ScanFlags, scanParameters, withRange } from './scan.ts'

export function addCount(parent: Command, registry: Registry): void {
  withRange(parent.command('count'), 'count')
    .description('count the keys in a range')
    .addHelpText('after', examples('flotilla count user:', 'flotilla count --start a --end b -o json'))
    .action((prefix: string | undefined, flags: ScanFlags, command: Command) => {
      const parameters = scanParameters(prefix, flags)
      return withSession(registry, command, async (session) =>
        print(session, 'count', await run(session, 'count', parameters)),
      )
    })
}

export function addDeleteRange(parent: Command, registry: Registry): void {
  withRange(parent.command('delete-range'), 'delete')
    .description('delete the keys in a range')
    .addHelpText(
      'after',
      `${examples('flotilla delete-range session:', 'flotilla delete-range --start log:2024 --end log:2025')}\n\nOn a terminal, the command counts the keys and asks first, unless you pass -y. The delete is not atomic. After a failure, run it again.`,
    )
    .action((prefix: string | undefined, flags: ScanFlags, command: Command) => {
      const bounds = [prefix, flags.start, flags.end].filter((bound) => bound !== undefined)
      // An empty bound is usually an unset shell variable, and would widen the range.
      if (bounds.length === 0 || bounds.includes(''))
        throw new UsageError('delete-range must have a prefix, --start or --end, and none of them may be empty')
      const parameters = scanParameters(prefix, flags)
      return withSession(registry, command, async (session) => {
        await confirmOnTerminal(
          session.context,
          command.optsWithGlobals<{ yes?: true }>().yes === true,
          async () => `delete ${keysText(await run(session, 'count', parameters))} from ${session.endpoints[0]}`,
        )
        const deleted = await run(session, 'deleted', parameters, new DeleteProgress(session, prefix, flags))
        await print(session, 'deleted', deleted)
      })
    })
}

async function run(
  session: Session,
  field: 'count' | 'deleted',
  parameters: readonly string[],
  progress?: DeleteProgress,
): Promise<number> {
  const isDelete = field === 'deleted'
  let total = 0
  for (let cursor = ''; ; ) {
    const path = `/kv?${parameters.join('&')}${isDelete ? '' : '&count=true'}&partial=true${cursor}`
    const { body } = await session.client.send({ method: isDelete ? 'DELETE' : 'GET', path })
    const page = parseResponse<Record<typeof field, number> & { next: string | null }>(body.toString())
    total += page[field]
    if (page.next === null) return total
    cursor = `&cursor=${encodeURIComponent(page.next)}`
    await progress?.show(total)
  }
}

function keysText(count: number): string {
  return `${count} ${count === 1 ? 'key' : 'keys'}`
}

async function print(session: Session, field: 'count' | 'deleted', total: number): Promise<void> {
  const document = { [field]: total }
  await session.print({
    document,
    items: [document],
    columns: [{ name: field, value: () => total }],
    table: () => (field === 'deleted' ? `deleted ${keysText(total)}` : `${total}`),
    raw: `${JSON.stringify(document)}\n`,
  })
}
