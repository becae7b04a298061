/**
 * `flotilla top`: a live, full-screen view of cluster health, stores and the busiest shards. When piped, it prints one
 * line of JSON per sample, and takes a single sample by default.
 */

import type { Command } from 'commander'
import { sleep } from '../../../src/base/index.ts'
import type { ShardDocument, StatusDocument, StoreDocument } from '../../../src/gateway/documents/index.ts'
import {
  CliError,
  displayBound,
  draw,
  EXIT,
  formatTable,
  forTerminal,
  known,
  knownOrLast,
  parseDuration,
  parseWhole,
  printable,
  type Session,
  shortBytes,
  shortDuration,
  UsageError,
  writeOrEnd,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface TopFlags {
  readonly interval: string
  readonly count?: string
  readonly sort: string
}

type Store = Pick<
  StoreDocument,
  'bytes' | 'load' | 'lastKnown' | 'id' | 'state' | 'replicas' | 'leaders' | 'uptimeSeconds'
>
type Shard = Pick<ShardDocument, 'bytes' | 'load' | 'lastKnown' | 'id' | 'kind' | 'leader' | 'start' | 'keys'>
type Loaded = Store | Shard

export interface Sample {
  readonly ts: string
  readonly status: Pick<StatusDocument, 'health' | 'ok' | 'next'>
  readonly stores: readonly Store[]
  readonly shards: readonly Shard[]
}

const SORTS: Readonly<Record<string, (shard: Shard) => number>> = {
  reads: ({ load }) => load.readsPerSecond ?? 0,
  writes: ({ load }) => load.writesPerSecond ?? 0,
  bytes: ({ bytes, lastKnown }) => bytes ?? lastKnown?.bytes ?? 0,
  keys: ({ keys, lastKnown }) => keys ?? lastKnown?.keys ?? 0,
}

const INTERVAL_MS_MAX = 60_000
const COUNT_MAX = 1_000_000_000
const ROWS_DEFAULT = 24
/** Switches to the alternate screen and hides the cursor. Leaving restores the terminal's content. */
const ENTER = '\u001b[?1049h\u001b[?25l'
const LEAVE = '\u001b[?25h\u001b[?1049l'
const QUIT_KEYS = ['q', 'Q', '\u0003']
const HOME = '\u001b[H'
const CLEAR_REST_OF_LINE = '\u001b[K'
const CLEAR_BELOW = '\u001b[J'

export function addTop(parent: Command, registry: Registry): void {
  parent
    .command('top')
    .description('monitor stores and the busiest shards; press q to quit')
    .option('--interval <duration>', 'refresh interval', '1s')
    .option('-n, --count <n>', 'number of samples (default: unlimited on a terminal, otherwise 1)')
    .option('--sort <by>', `sort shards by ${Object.keys(SORTS).join(', ')}`, 'writes')
    .addHelpText('after', examples('flotilla top', 'flotilla top --sort reads', 'flotilla top -n 60 | jq .status.ok'))
    .action((flags: TopFlags, command: Command) => {
      const intervalMs = parseDuration('--interval', flags.interval, INTERVAL_MS_MAX)
      const weight = SORTS[flags.sort]
      if (weight === undefined)
        throw new UsageError(
          `--sort must be one of ${Object.keys(SORTS).join(', ')}, but is ${JSON.stringify(flags.sort)}`,
          flags.sort,
          Object.keys(SORTS),
        )
      const count = flags.count === undefined ? undefined : parseWhole('--count', flags.count, 1, COUNT_MAX)
      return withSession(
        registry,
        command,
        (session) =>
          session.format === 'table'
            ? watchOnTerminal(session, intervalMs, count ?? Number.POSITIVE_INFINITY, weight)
            : printSamples(session, intervalMs, count ?? 1, weight),
        'ndjson',
      )
    })
}

async function printSamples(
  session: Session,
  intervalMs: number,
  count: number,
  weight: (shard: Shard) => number,
): Promise<void> {
  if (session.format === 'csv') throw new UsageError('top does not support csv output; use flotilla store ls -o csv')
  for (let number = 0; number < count; number++) {
    if (number > 0) await sleep(session.context.clock, intervalMs)
    await writeOrEnd(session.context.stdout, `${JSON.stringify(await takeSample(session, weight))}\n`)
  }
}

async function watchOnTerminal(
  session: Session,
  intervalMs: number,
  count: number,
  weight: (shard: Shard) => number,
): Promise<void> {
  const { stdout, stdin, onSignal } = session.context
  // Fetch before switching screens, so that a connection error stays visible.
  let page = screen(await takeSample(session, weight), rowsOf(stdout))
  const keys = stdin.isTTY === true && 'setRawMode' in stdin ? (stdin as typeof process.stdin) : undefined
  let isLeft = false
  let leave = (): void => {}
  const left = new Promise<void>((resolve) => {
    leave = () => {
      isLeft = true
      resolve()
    }
  })
  const onKey = (typed: Buffer): void => {
    // In raw mode, Ctrl-C arrives as input instead of as a signal.
    if ([...typed.toString('latin1')].some((key) => QUIT_KEYS.includes(key))) leave()
  }
  onSignal(leave)
  keys?.setRawMode(true)
  keys?.on('data', onKey)
  await draw(stdout, ENTER)
  try {
    for (let number = 0; number < count && !isLeft; number++) {
      if (number > 0) page = await refresh(session, weight)
      await draw(
        stdout,
        `${HOME}${forTerminal(page).split('\n').join(`${CLEAR_REST_OF_LINE}\n`)}${CLEAR_REST_OF_LINE}${CLEAR_BELOW}`,
      )
      if (number + 1 < count) await Promise.race([sleep(session.context.clock, intervalMs), left])
    }
  } finally {
    keys?.off('data', onKey)
    keys?.setRawMode(false)
    keys?.pause()
    await draw(stdout, LEAVE)
  }
}

/** Shows an outage on the screen instead of exiting, so that monitoring continues. */
async function refresh(session: Session, weight: (shard: Shard) => number): Promise<string> {
  try {
    return screen(await takeSample(session, weight), rowsOf(session.context.stdout))
  } catch (error) {
    if (!(error instanceof CliError) || error.exitCode !== EXIT.unavailable) throw error
    return `no response: ${error.message}\n\nretrying; press q to quit`
  }
}

async function takeSample(session: Session, weight: (shard: Shard) => number): Promise<Sample> {
  const [status, stores, shards] = [
    await session.getJson<Sample['status']>('/admin/status'),
    await session.getJson<Pick<Sample, 'stores'>>('/admin/stores'),
    await session.getJson<Pick<Sample, 'shards'>>('/admin/shards'),
  ]
  const sorted = [...shards.document.shards].sort((left, right) => weight(right) - weight(left) || left.id - right.id)
  return {
    ts: new Date(session.context.clock.wallMs()).toISOString(),
    status: status.document,
    stores: stores.document.stores,
    shards: sorted,
  }
}

function rowsOf(stdout: object): number {
  return 'rows' in stdout && typeof stdout.rows === 'number' ? stdout.rows : ROWS_DEFAULT
}

/** Renders a sample, truncated to the terminal's height. */
export function screen({ ts, status, stores, shards }: Sample, rows: number): string {
  const perSecond = (value: number | null): string => known(value, (number) => number.toFixed(number < 10 ? 1 : 0))
  const loadColumns = [
    {
      name: 'bytes',
      value: (item: Loaded) => item.bytes,
      show: ({ bytes, lastKnown }: Loaded) => knownOrLast(bytes, lastKnown?.bytes, shortBytes),
      align: 'right',
    },
    {
      name: 'reads/s',
      value: (item: Loaded) => perSecond(item.load.readsPerSecond),
      align: 'right',
    },
    {
      name: 'writes/s',
      value: (item: Loaded) => perSecond(item.load.writesPerSecond),
      align: 'right',
    },
  ] as const
  const storeTable = formatTable(stores, [
    { name: 'store', value: ({ id }) => printable(id) },
    { name: 'state', value: ({ state }) => state },
    { name: 'replicas', value: ({ replicas }) => replicas, align: 'right' },
    { name: 'leaders', value: ({ leaders }) => leaders, align: 'right' },
    ...loadColumns,
    { name: 'up', value: ({ uptimeSeconds }) => known(uptimeSeconds, shortDuration), align: 'right' },
  ])
  const shardTable = formatTable(shards, [
    { name: 'shard', value: ({ id }) => id, align: 'right' },
    { name: 'leader', value: ({ leader }) => leader },
    {
      name: '~keys',
      value: ({ keys }) => keys,
      show: ({ keys, lastKnown }) => knownOrLast(keys, lastKnown?.keys, String),
      align: 'right',
    },
    ...loadColumns,
    { name: 'start', value: ({ start, kind }) => (kind === 'placement' ? '(placement)' : displayBound(start)) },
  ])
  const next = status.next ? [printable(status.next)] : []
  const lines = [
    `${ts}  ${printable(status.health)}`,
    ...next,
    '',
    ...storeTable.split('\n'),
    '',
    ...shardTable.split('\n'),
  ]
  return lines.slice(0, Math.max(1, rows - 1)).join('\n')
}
