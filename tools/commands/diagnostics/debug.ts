/**
 * `flotilla debug`. `log [SHARD]` shows each replica's Raft log bounds and its commit, applied and flushed indexes.
 * `profile` and `bundle` download files from a store.
 */

import { type Command, Option } from 'commander'
import { writePrivateFile } from '../../../src/storage/files/index.ts'
import {
  CliError,
  type ClientResponse,
  type Column,
  EXIT,
  fileError,
  formatDetails,
  formatTable,
  type HttpClient,
  parseResponse,
  parseWhole,
  percentEncode,
  printable,
  type Session,
  shortBytes,
  UsageError,
  write,
} from '../../cli/index.ts'
import { clusterMembers } from '../../cli/members.ts'
import { parseShardId } from '../../cli/shard-id.ts'
import { allShards } from '../../cli/shard-ranges.ts'
import { examples, type Registry, withSession } from '../registry.ts'

const SECONDS_MAX = 60
/** Time allowed for producing the file after sampling ends. */
const EXTRA_MS = 30_000

interface ReplicaLog {
  readonly shard: number
  readonly store: string
  /** This and the following measurements are null if the store did not report them. */
  readonly role: string | null
  readonly term: number | null
  readonly firstIndex: number | null
  readonly lastIndex: number | null
  readonly commitIndex: number | null
  readonly appliedIndex: number | null
  readonly flushedIndex: number | null
  readonly logBytes: number | null
  /** The shard's highest commit index minus this replica's applied index. */
  readonly lag: number | null
  readonly error: string | null
  /** The last entries, if they were requested. */
  readonly logTail?: readonly Entry[] | undefined
}

type Entry = Readonly<Record<'index' | 'term' | 'type' | 'bytes', string | number>>

interface LogFlags {
  readonly store?: string
  readonly entries?: string
  readonly shardOrEntries?: string
}

const ENTRY_COLUMNS = (['shard', 'store', 'index', 'term', 'type', 'bytes'] as const).map((name) => ({
  name,
  value: (entry: Entry & Pick<ReplicaLog, 'shard' | 'store'>) => entry[name],
}))

type Described = Omit<ReplicaLog, 'shard' | 'store' | 'lag' | 'error'>

const UNKNOWN: Described = {
  role: null,
  term: null,
  firstIndex: null,
  lastIndex: null,
  commitIndex: null,
  appliedIndex: null,
  flushedIndex: null,
  logBytes: null,
}

function numbers(
  ...names: readonly ('term' | 'firstIndex' | 'lastIndex' | 'commitIndex' | 'appliedIndex' | 'flushedIndex' | 'lag')[]
): Column<ReplicaLog>[] {
  return names.map((name) => ({ name, title: name.replace('Index', ''), value: (log) => log[name], align: 'right' }))
}

const COLUMNS: readonly Column<ReplicaLog>[] = [
  { name: 'shard', value: (log) => log.shard, align: 'right' },
  { name: 'store', value: (log) => printable(log.store) },
  { name: 'role', value: (log) => log.role },
  ...numbers('term', 'firstIndex', 'lastIndex', 'commitIndex', 'appliedIndex', 'flushedIndex'),
  {
    name: 'logBytes',
    title: 'size',
    value: (log) => log.logBytes,
    show: (log) => (log.logBytes === null ? '-' : shortBytes(log.logBytes)),
    align: 'right',
  },
  ...numbers('lag'),
  { name: 'error', value: (log) => log.error, show: (log) => printable(log.error ?? '') },
]

const PROFILE_KINDS = ['cpu', 'heap'] as const
const SECONDS_DEFAULT = { cpu: 10, heap: 5 } as const

interface FileFlags {
  readonly file?: string
}

interface Written {
  readonly file: string
  readonly bytes: number
}

/** `flotilla debug profile|bundle`: downloads a profile or support bundle from the store at the endpoint. */
function addDebugFiles(debug: Command, registry: Registry): void {
  debug
    .command('profile')
    .description('record a CPU or heap allocation profile of a store')
    .argument('<kind>', PROFILE_KINDS.join(' or '))
    .option('--seconds <n>', `sampling time, from 1 to ${SECONDS_MAX}`)
    .option('--file <path>', 'output file, or - for standard output')
    .addHelpText(
      'after',
      `${examples(
        'flotilla debug profile cpu',
        'flotilla debug profile cpu --seconds 30 --file s1.cpuprofile',
        'flotilla debug profile heap -e http://127.0.0.1:8081',
      )}\n\nOpen the file in the developer tools of a browser: Performance, or Memory for heap.`,
    )
    .action((kind: string, flags: FileFlags & { readonly seconds?: string }, command: Command) => {
      const known = PROFILE_KINDS.find((each) => each === kind)
      if (known === undefined)
        throw new UsageError(`the profile kind must be ${PROFILE_KINDS.join(' or ')}, but is ${JSON.stringify(kind)}`)
      const seconds =
        flags.seconds === undefined ? SECONDS_DEFAULT[known] : parseWhole('--seconds', flags.seconds, 1, SECONDS_MAX)
      return withSession(registry, command, (session) =>
        fetchFile(session, `/debug/profile/${known}?seconds=${seconds}`, seconds * 1000, flags.file),
      )
    })
  debug
    .command('bundle')
    .description('download a support bundle: configuration, metrics, events and replica state')
    .option('--file <path>', 'output file, or - for standard output')
    .addHelpText(
      'after',
      `${examples(
        'flotilla debug bundle',
        'flotilla debug bundle -e http://127.0.0.1:8081 --file s2.tar.gz',
      )}\n\nThe bundle omits secrets, keys and values. It contains host names and addresses, so review it before sharing.`,
    )
    .action((flags: FileFlags, command: Command) =>
      withSession(registry, command, (session) => fetchFile(session, '/debug/bundle', 0, flags.file)),
    )
}

async function fetchFile(
  session: Session,
  path: string,
  samplingMs: number,
  wanted: string | undefined,
): Promise<void> {
  const response = await session.client.send({ method: 'GET', path, extraMs: samplingMs + EXTRA_MS })
  if (wanted === '-') {
    await write(session.context.stdout, response.body)
    return
  }
  const file = wanted ?? nameOf(response)
  try {
    // Overwrite only a file that the user named, because an earlier capture may still be needed.
    await writePrivateFile(file, response.body, wanted === undefined ? 'wx' : 'w')
  } catch (error) {
    throw fileError('written', file, error, ['--file PATH'])
  }
  const written: Written = { file, bytes: response.body.length }
  await session.print({
    document: written,
    items: [written],
    columns: [
      { name: 'file', value: ({ file }) => file },
      { name: 'bytes', value: ({ bytes }) => bytes, align: 'right' },
    ],
    table: () =>
      formatDetails([
        ['file', file],
        ['bytes', String(written.bytes)],
      ]),
    raw: `${file}\n`,
  })
}

/** Returns the file name suggested by the gateway. Only plain names are accepted, to prevent path traversal. */
function nameOf({ headers }: ClientResponse): string {
  const name = /filename="([A-Za-z0-9._-]{1,200})"/.exec(headers['content-disposition'] ?? '')?.[1]
  if (name === undefined || name.startsWith('.'))
    throw new CliError(EXIT.failed, 'UNAVAILABLE', 'the gateway did not return a valid file name', ['--file PATH'])
  return name
}

export function addDebug(parent: Command, registry: Registry): void {
  const debug = parent.command('debug').description('collect profiles, support bundles and Raft state')
  addDebugFiles(debug, registry)
  debug
    .command('log')
    .description('show the Raft log indexes of every replica')
    .argument('[shard]', 'show only this shard')
    .option('--store <id>', 'show only this store')
    .option('--entries <n>', 'also show the last entries of each log, at most 16')
    // In the store shell, `log N` has both meanings.
    .addOption(new Option('--shard-or-entries <n>').hideHelp())
    .addHelpText(
      'after',
      examples('flotilla debug log', 'flotilla debug log 2', 'flotilla debug log --store s1 -o csv'),
    )
    .action((shard: string | undefined, flags: LogFlags, command: Command) => {
      const id = shard === undefined ? undefined : parseShardId(shard)
      const either = flags.shardOrEntries === undefined ? undefined : parseShardId(flags.shardOrEntries)
      const count = flags.entries === undefined ? either : parseWhole('--entries', flags.entries, 1, 16)
      return withSession(registry, command, async (session) => {
        const isShard = either !== undefined && (await allShards(session.client)).some((each) => each.id === either)
        const described = await describeLogs(session, isShard ? either : id, flags.store)
        const logs = described.map((log) => ({ ...log, logTail: count ? log.logTail?.slice(-count) : undefined }))
        const entries = logs.flatMap(({ shard, store, logTail = [] }) =>
          logTail.map((entry) => ({ shard, store, ...entry })),
        )
        await session.print({
          document: { logs },
          items: logs,
          columns: COLUMNS,
          table: () =>
            formatTable(logs, COLUMNS) + (entries.length === 0 ? '' : `\n\n${formatTable(entries, ENTRY_COLUMNS)}`),
          raw: logs.map((log) => `${JSON.stringify(log)}\n`).join(''),
        })
      })
    })
}

async function describeLogs(
  session: Session,
  id: number | undefined,
  store: string | undefined,
): Promise<ReplicaLog[]> {
  const members = await clusterMembers(session)
  if (store !== undefined && !members.some((member) => member.store === store))
    throw new CliError(EXIT.notFound, 'STORE_NOT_FOUND', `store ${printable(store)} does not exist`, [
      'flotilla store ls',
    ])
  const shards = (await allShards(session.client)).filter((shard) => id === undefined || shard.id === id)
  if (shards.length === 0)
    throw new CliError(EXIT.notFound, 'SHARD_NOT_FOUND', `shard ${id} does not exist`, ['flotilla shard ls'])
  const logs: ReplicaLog[] = []
  for (const shard of shards) {
    const described = await Promise.all(
      shard.replicas.map(async (replica) => ({
        store: replica.store,
        ...(await describe(session.client, shard.id, replica.store)),
      })),
    )
    const committed = Math.max(0, ...described.map(({ commitIndex }) => commitIndex ?? 0))
    for (const log of described) {
      const lag = log.appliedIndex === null ? null : Math.max(0, committed - log.appliedIndex)
      if (store === undefined || log.store === store) logs.push({ shard: shard.id, ...log, lag })
    }
  }
  return logs
}

/** Queries one replica. Any gateway forwards the request to the replica's store. */
async function describe(
  client: HttpClient,
  shard: number,
  store: string,
): Promise<Described & { readonly error: string | null }> {
  try {
    const { body } = await client.send({
      method: 'GET',
      path: `/debug/raft/${shard}?store=${percentEncode(Buffer.from(store, 'utf8'))}`,
    })
    const { replica } = parseResponse<{ readonly replica: Described }>(body.toString('utf8'))
    const { role, term, firstIndex, lastIndex, commitIndex, appliedIndex, flushedIndex, logBytes, logTail } = replica
    return {
      role,
      term,
      firstIndex,
      lastIndex,
      commitIndex,
      appliedIndex,
      flushedIndex,
      logBytes,
      logTail,
      error: null,
    }
  } catch (error) {
    // An unreachable store is a result to display, and must not fail the command.
    if (error instanceof CliError && error.exitCode !== EXIT.usage) return { ...UNKNOWN, error: error.message }
    throw error
  }
}
