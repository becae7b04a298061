/** `flotilla operator ls|show|cancel|wait`: inspects and cancels the placement driver's operators. */
import type { Command } from 'commander'
import type { OperatorDocument } from '../../../src/gateway/documents/index.ts'
import { type Column, formatTable, parseResponse } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import {
  DRY_RUN_HELP,
  OPERATOR_COLUMNS,
  operatorPath,
  parseWait,
  printOperator,
  throwIfUnsuccessful,
  WAIT_DEFAULT,
  waitForOperator,
  withDryRun,
} from './operator-request.ts'

const TABLE_COLUMNS: readonly Column<OperatorDocument>[] = [
  { name: 'id', value: (operator) => operator.id, align: 'right' },
  { name: 'kind', value: (operator) => operator.kind },
  {
    name: 'subject',
    value: (operator) => operator.store ?? (operator.shard === 0 ? 'all shards' : `shard ${operator.shard}`),
  },
  { name: 'state', value: (operator) => operator.state },
  { name: 'steps', value: (operator) => progress(operator) },
  { name: 'by', value: (operator) => operator.scheduler },
  { name: 'reason', value: (operator) => operator.error ?? operator.waitsFor ?? operator.reason },
]

function progress({ steps }: OperatorDocument): string {
  return `${steps.filter(({ state }) => state === 'done').length} of ${steps.length}`
}

export function addOperator(parent: Command, registry: Registry): void {
  const operator = parent
    .command('operator')
    .description('inspect and cancel operators (moves, splits and other placement changes)')
  operator
    .command('ls')
    .description('list running and recently finished operators')
    .addHelpText('after', examples('flotilla operator ls', 'flotilla operator ls -o ndjson'))
    .action((_flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await session.getJson<{ operators: readonly OperatorDocument[] }>('/admin/operators')
        await session.print({
          document,
          items: document.operators,
          columns: OPERATOR_COLUMNS,
          table: () => formatTable(document.operators, TABLE_COLUMNS),
          raw: text,
        })
      }),
    )
  operator
    .command('show')
    .description('show one operator with its steps')
    .argument('<operator>', 'operator id')
    .addHelpText('after', examples('flotilla operator show 7'))
    .action((id: string, _flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await session.getJson<OperatorDocument>(operatorPath(id))
        await printOperator(session, document, text)
      }),
    )
  operator
    .command('cancel')
    .description('cancel a running operator and roll back its changes')
    .argument('<operator>', 'operator id')
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText('after', examples('flotilla operator cancel 7', 'flotilla operator cancel 7 --dry-run'))
    .action((id: string, _flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const response = await session.client.send({ method: 'DELETE', path: withDryRun(operatorPath(id), command) })
        const raw = response.body.toString('utf8')
        await printOperator(session, parseResponse<OperatorDocument>(raw), raw)
      }),
    )
  operator
    .command('wait')
    .description('wait for an operator to finish')
    .argument('<operator>', 'operator id')
    .option('--wait <duration>', 'maximum time to wait', WAIT_DEFAULT)
    .addHelpText('after', examples('flotilla operator wait 7', 'flotilla operator wait 7 --wait=5m'))
    .action((id: string, flags: { wait: string }, command: Command) => {
      const waitMs = parseWait(flags) ?? 0
      return withSession(registry, command, async (session) => {
        const { raw, operator: ended } = await waitForOperator(session, id, waitMs)
        throwIfUnsuccessful(ended, waitMs, 'flotilla operator ls')
        await printOperator(session, ended, raw)
      })
    })
}
