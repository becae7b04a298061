/** `flotilla status`: a summary of the cluster's health. */
import type { Command } from 'commander'
import { BACKUP_STATUS_TTL_SECONDS } from '../../../src/base/index.ts'
import type { StatusDocument, StoreNetworkDocument } from '../../../src/gateway/documents/index.ts'
import { callAdmin } from '../../cli/admin.ts'
import {
  CliError,
  type Column,
  EXIT,
  formatDetails,
  formatTable,
  known,
  printable,
  type Session,
  shortDuration,
  wrapFor,
  write,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { movementRows } from './movement-text.ts'

const COLUMNS: readonly Column<StatusDocument>[] = [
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
  { name: 'storesMissing', value: (status) => status.stores.missing.join(' ') },
  { name: 'next', value: (status) => status.next },
]

export function addStatus(parent: Command, registry: Registry): void {
  parent
    .command('status')
    .description('show the health of the cluster; the exit code is 5 if it is degraded')
    .addHelpText(
      'after',
      examples('flotilla status', 'flotilla status -e http://127.0.0.1:8081', 'flotilla status -o json | jq .ok'),
    )
    .action((_flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await fetchStatus(session)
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

/** An isolated store knows nothing about the cluster, so the other endpoints are tried too. */
async function fetchStatus(session: Session): Promise<{ readonly document: StatusDocument; readonly text: string }> {
  const first = await callAdmin(session.client, (admin) => admin.status())
  if (first.document.isolated !== true || session.endpoints.length === 1) return first
  const attempts = session.endpoints.map(async (endpoint) => {
    const { document, text } = await callAdmin(session.clientAt(endpoint), (admin) => admin.status())
    if (document.isolated === true) throw new CliError(EXIT.unavailable, 'UNAVAILABLE', document.health)
    return { endpoint, document, text }
  })
  const other = await Promise.any(attempts).catch(() => undefined)
  if (other === undefined) return first
  await write(
    session.context.stderr,
    `warning: ${printable(first.document.health)}; showing the status from ${other.endpoint}\n`,
  )
  return other
}

const NETWORK_COLUMNS: readonly Column<StoreNetworkDocument>[] = [
  { name: 'store', value: ({ store }) => store },
  {
    name: 'broker',
    value: ({ broker, brokerRttMs }) => (broker === null ? 'none' : `${broker} (${brokerRttMs ?? '?'} ms)`),
  },
  {
    name: 'peers',
    value: ({ peers }) =>
      peers.map(({ store, rttMs }) => `${store} ${rttMs === null ? 'unreachable' : `${rttMs} ms`}`).join(', '),
  },
]

function statusTable(status: StatusDocument): string {
  const { stores, shards, placement, operators } = status
  const missing = stores.missing.map((store) => printable(store))
  const leaders = Object.entries(status.leaders).map(([store, count]) => `${store} ${count}`)
  const details = formatDetails([
    ['stores', `${stores.up} of ${stores.total} up${missing.length === 0 ? '' : `, missing: ${missing.join(', ')}`}`],
    ...(status.tolerance === undefined
      ? []
      : [['fault tolerance', printable(status.tolerance.summary)] as [string, string]]),
    ['shards', String(shards.total)],
    ['leaderless', formatShardIds(shards.leaderless)],
    ['under-replicated', formatShardIds(shards.underReplicated)],
    ...consistencyRows(status),
    ['leaders', printable(leaders.join(', ')) || 'none'],
    [
      'placement driver',
      placement.leader === null ? 'no answer' : `led by ${placement.leader}, term ${placement.term}`,
    ],
    ['operators', known(operators.running, (running) => `${running} running`)],
    ...(status.movements ?? []).flatMap((movement) =>
      movementRows(`${movement.kind} ${movement.store ?? ''}`.trim(), movement),
    ),
    ...(status.feeds ?? []).map(({ name, error, lagSeconds }): [string, string] => [
      `feed ${printable(name)}`,
      `${error === null ? 'ok' : printable(error.code)}, lag ${lagSeconds} s`,
    ]),
    ...(status.backups ?? []).map(({ location, ageSeconds }): [string, string] => [
      'backup',
      `${printable(location)}, ${ageSeconds < BACKUP_STATUS_TTL_SECONDS ? `newest restore point ${ageSeconds} s old` : 'no recent restore point is known'}`,
    ]),
    ['version', printable(status.version)],
  ])
  const next = status.next ? `\n${printable(status.next)}` : ''
  const findings = (status.findings ?? []).map(
    ({ severity, code, message, advice }) =>
      `\n${printable(`${severity} ${code}: ${message}${advice === status.next ? '' : `. ${advice}`}`)}`,
  )
  const network = status.network?.length ? `\n\n${formatTable(status.network, NETWORK_COLUMNS)}` : ''
  return `${printable(status.health)}${next}${status.isolated === true ? '' : `\n\n${details}`}${findings.length === 0 ? '' : '\n'}${findings.join('')}${network}`
}

function consistencyRows({ consistency, shards }: StatusDocument): [string, string][] {
  if (consistency === undefined) return []
  const { findings, oldestCheckAgeSeconds, uncheckedShards, intervalSeconds } = consistency
  const parts = [
    findings.length > 0 && `differing shards: ${formatShardIds(findings.map(({ shard }) => shard))}`,
    oldestCheckAgeSeconds === null ? 'no check yet' : `oldest check ${shortDuration(oldestCheckAgeSeconds)} ago`,
    uncheckedShards > 0 && `${uncheckedShards} of ${shards.total} shards unchecked`,
    intervalSeconds === 0 && 'scheduled checks are disabled',
  ]
  return [['consistency', parts.filter(Boolean).join('; ')]]
}

const LISTED_MAX = 20

function formatShardIds(shards: readonly number[]): string {
  if (shards.length === 0) return 'none'
  const rest = shards.length > LISTED_MAX ? ` and ${shards.length - LISTED_MAX} more` : ''
  return `${shards.slice(0, LISTED_MAX).join(', ')}${rest}`
}
