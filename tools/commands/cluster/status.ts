/** `flotilla status`: the cluster at a glance. */
import type { Command } from 'commander'
import type { StatusDocument } from '../../../src/gateway/documents/index.ts'
import { type Column, EXIT, formatDetails, known, printable, wrapFor } from '../../cli/index.ts'
import type { Older } from '../../cli/older.ts'
import { examples, type Registry, withSession } from '../registry.ts'

/** Stores of 0.1.0 do not say what to do, nor who is missing. */
type Status = Older<Omit<StatusDocument, 'stores'>, 'next'> & {
  readonly stores: Older<StatusDocument['stores'], 'missing'>
}

const COLUMNS: readonly Column<Status>[] = [
  { name: 'ok', value: (status) => status.ok },
  { name: 'health', value: (status) => status.health },
  { name: 'version', value: (status) => status.version },
  { name: 'storesTotal', value: (status) => status.stores.total },
  { name: 'storesUp', value: (status) => status.stores.up },
  { name: 'shardsTotal', value: (status) => status.shards.total },
  { name: 'shardsLeaderless', value: (status) => status.shards.leaderless.length },
  { name: 'shardsUnderReplicated', value: (status) => status.shards.underReplicated.length },
  { name: 'operatorsRunning', value: (status) => status.operators.running },
  { name: 'placementLeader', value: (status) => status.placement.leader },
  { name: 'placementTerm', value: (status) => status.placement.term },
  { name: 'storesMissing', value: (status) => status.stores.missing?.join(' ') },
  { name: 'next', value: (status) => status.next },
]

export function addStatus(parent: Command, registry: Registry): void {
  parent
    .command('status')
    .description('show the cluster at a glance: what is missing, and what to do; exit code 5 when it is not whole')
    .addHelpText(
      'after',
      examples('flotilla status', 'flotilla status -e http://127.0.0.1:8081', 'flotilla status -o json | jq .ok'),
    )
    .action((_flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await session.getJson<Status>('/admin/status')
        await session.print({
          document,
          items: [document],
          columns: COLUMNS,
          table: () => wrapFor(session.context.stdout, statusTable(document)),
          raw: text,
        })
        if (!document.ok) registry.exitCode = EXIT.unavailable
      }),
    )
}

function statusTable(status: Status): string {
  const { stores, shards, placement, operators } = status
  const missing = (stores.missing ?? []).map((store) => printable(store))
  const leaders = Object.entries(status.leaders).map(([store, count]) => `${store} ${count}`)
  const details = formatDetails([
    ['stores', `${stores.up} of ${stores.total} up${missing.length === 0 ? '' : `, missing: ${missing.join(', ')}`}`],
    ['shards', String(shards.total)],
    ['leaderless', listed(shards.leaderless)],
    ['under-replicated', listed(shards.underReplicated)],
    ['leaders', printable(leaders.join(', ')) || 'none'],
    [
      'placement driver',
      placement.leader === null ? 'no answer' : `led by ${placement.leader}, term ${placement.term}`,
    ],
    ['operators', known(operators.running, (running) => `${running} running`)],
    ...(status.feeds ?? []).map(({ name, error, lagSeconds }): [string, string] => [
      `feed ${printable(name)}`,
      `${error === null ? 'ok' : printable(error.code)}, lag ${lagSeconds} s`,
    ]),
    ['version', printable(status.version)],
  ])
  const next = status.next ? `\n${printable(status.next)}` : ''
  return `${printable(status.health)}${next}\n\n${details}`
}

const LISTED_MAX = 20

function listed(shards: readonly number[]): string {
  if (shards.length === 0) return 'none'
  const rest = shards.length > LISTED_MAX ? ` and ${shards.length - LISTED_MAX} more` : ''
  return `${shards.slice(0, LISTED_MAX).join(', ')}${rest}`
}
