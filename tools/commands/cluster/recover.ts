/** `flotilla recover plan|apply`: shards that have lost the majority of their replicas for good. docs/operations/recovery.md leads through it. */
import type { Command } from 'commander'
import type { RecoveryDocument } from '../../../src/gateway/documents/index.ts'
import type { DirectorySurvey } from '../../../src/server/index.ts'
import {
  CliError,
  type Column,
  confirm,
  EXIT,
  formatTable,
  parseAnswer,
  percentEncode,
  printable,
  type Session,
  UsageError,
  wrapFor,
  write,
} from '../../cli/index.ts'
import { pause } from '../../cli/retry.ts'
import { examples, type Registry, withSession } from '../registry.ts'

type LostShard = RecoveryDocument['lost'][number]

interface RecoverFlags {
  readonly lost?: string
  readonly beginEmpty?: true
  readonly dir?: readonly string[]
}

/** One call does as much as fits the time of a request. */
const ROUNDS_MAX = 600
const PAUSE_MS = 500
const NAMED_MAX = 8
/** The placement driver's own: it is made of what the others know. */
const PLACEMENT_SHARD = 1

const COLUMNS: readonly Column<LostShard>[] = [
  { name: 'shard', value: ({ shard }) => shard, align: 'right' },
  { name: 'state', value: ({ state }) => state },
  { name: 'start', value: ({ start }) => start },
  { name: 'end', value: ({ end }) => end },
  { name: 'missing', value: ({ missing }) => missing.join(' ') },
  { name: 'from', value: ({ from }) => from },
  { name: 'behind', title: 'others behind', value: othersText },
  { name: 'uncertain', value: ({ uncertain }) => uncertain, align: 'right' },
  { name: 'heardUntil', title: 'may lack what came after', value: ({ heardUntil }) => heardUntil },
]

export function addRecover(parent: Command, registry: Registry): void {
  const recover = parent
    .command('recover')
    .description('bring back shards that have lost the majority of their replicas for good')
  recover
    .command('plan')
    .description('show which shards have lost their majority, what is left of them, and what may be missing')
    .option('--lost <stores>', LOST_HELP)
    .option('--dir <paths...>', 'data directories on which no store runs: say what they have beyond that')
    .addHelpText('after', examples('flotilla recover plan', 'flotilla recover plan --dir /mnt/s2'))
    .action((flags: RecoverFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const shown = await look(session, storesOf(flags))
        await print(session, shown)
        for (const path of flags.dir ?? [])
          await write(session.context.stderr, `${await findingOf(path, shown.document)}\n`)
        if (!shown.document.ok) registry.exitCode = EXIT.unavailable
      }),
    )
  recover
    .command('apply')
    .description('begin those shards anew from what is left; the lost stores never come back')
    .option('--lost <stores>', LOST_HELP)
    .option('--begin-empty', 'shards of which nothing is left begin again, without data')
    .addHelpText('after', examples('flotilla recover apply --lost s2,s3', 'flotilla recover apply --lost s2,s3 -y'))
    .action((flags: RecoverFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const { yes } = command.optsWithGlobals<{ yes?: true }>()
        await apply(registry, session, flags, yes === true)
      }),
    )
}

const LOST_HELP = 'stores that are lost for good, separated by commas'

/** What a directory is good for, in a sentence. */
async function findingOf(path: string, { lost }: RecoveryDocument): Promise<string> {
  let found: DirectorySurvey
  try {
    // What a store is made of is only loaded where it is needed.
    const { surveyDirectory } = await import('../../../src/server/index.ts')
    found = await surveyDirectory(path)
  } catch (error) {
    throw new CliError(
      EXIT.failed,
      'UNAVAILABLE',
      `${path} cannot be read: ${error instanceof Error ? error.message : error}`,
    )
  }
  const more = found.replicas.flatMap(({ shard, lastTerm, lastIndex }) => {
    const wanted = lost.find((each) => each.shard === shard)
    const best = wanted?.replicas.find(({ store }) => store === wanted.from)
    if (wanted === undefined) return []
    if (best === undefined) return [`all that is left of shard ${shard}`]
    const isAhead = lastTerm > best.lastTerm || (lastTerm === best.lastTerm && lastIndex > best.lastIndex)
    if (!isAhead) return []
    return [
      lastIndex > best.lastIndex
        ? `${lastIndex - best.lastIndex} entries more of shard ${shard}`
        : `later entries of shard ${shard}`,
    ]
  })
  const whose = `${path}, of store ${found.store},`
  if (more.length === 0) return printable(`${whose} has nothing that the stores which answer lack`)
  const rest = more.length > NAMED_MAX ? ` and more of ${more.length - NAMED_MAX} other shards` : ''
  return printable(
    `${whose} has ${more.slice(0, NAMED_MAX).join(', ')}${rest}: start store ${found.store} with it before anything else`,
  )
}

function storesOf({ lost }: RecoverFlags): readonly string[] {
  const stores = (lost ?? '')
    .split(',')
    .map((store) => store.trim())
    .filter((store) => store !== '')
  if (lost !== undefined && stores.length === 0) throw new UsageError('--lost names no store')
  return [...new Set(stores)]
}

interface Shown {
  readonly document: RecoveryDocument
  readonly text: string
}

function look(session: Session, lost: readonly string[]): Promise<Shown> {
  return session.getJson<RecoveryDocument>(`/admin/recovery?lost=${percentEncode(Buffer.from(lost.join(','), 'utf8'))}`)
}

async function apply(registry: Registry, session: Session, flags: RecoverFlags, isSure: boolean): Promise<void> {
  const lost = storesOf(flags)
  const planned = await look(session, lost)
  const isWanted = ({ state }: LostShard): boolean => (flags.beginEmpty === true ? true : state !== 'gone')
  const count = planned.document.lost.filter(isWanted).length
  // Where stores may come back, the gateway says so.
  if (count > 0 && planned.document.stores.silent.length === 0) {
    if (session.context.stderr.isTTY === true)
      await write(session.context.stderr, `${tableOf(session, planned.document)}\n\n`)
    const without = lost.length === 0 ? '' : ` without ${lost.map((store) => printable(store)).join(', ')}, for good`
    await confirm(registry.context, isSure, `begin ${count} ${count === 1 ? 'shard' : 'shards'} anew${without}`)
  }
  const done = await repeat(session, lost, flags.beginEmpty === true)
  await print(session, done)
  if (!done.document.ok) registry.exitCode = EXIT.unavailable
}

/** Until nothing is left to do. Whatever interrupts it: the next call goes on. */
async function repeat(session: Session, lost: readonly string[], beginEmpty: boolean): Promise<Shown> {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const answer = await session.client.send({
      method: 'POST',
      path: '/admin/recovery',
      headers: { 'Content-Type': 'application/json' },
      body: Buffer.from(JSON.stringify({ lost, beginEmpty }), 'utf8'),
    })
    const text = answer.body.toString('utf8')
    const document = parseAnswer<RecoveryDocument>(text)
    const isUndone = ({ state, shard }: LostShard): boolean =>
      state === 'lost' || (state === 'gone' && (beginEmpty || shard === PLACEMENT_SHARD))
    if (!document.lost.some(isUndone)) return { document, text }
    await pause(session.context, PAUSE_MS)
  }
  throw new CliError(EXIT.unavailable, 'NOT_READY', 'some shards could not begin anew yet', [
    'flotilla recover plan    says which',
    'flotilla recover apply   goes on',
  ])
}

function print(session: Session, { document, text }: Shown): Promise<void> {
  return session.print({
    document,
    items: document.lost,
    columns: COLUMNS,
    table: () => tableOf(session, document),
    raw: text,
  })
}

function tableOf(session: Session, document: RecoveryDocument): string {
  const { summary, next, stores, lost, reports } = document
  const parts = [
    wrapFor(session.context.stdout, [printable(summary), ...(next === null ? [] : [printable(next)])].join('\n')),
    `stores that answer: ${printable(stores.living.join(', ')) || 'none'}`,
    ...(lost.length === 0 ? [] : [formatTable(lost, COLUMNS)]),
    ...(reports[0] === undefined ? [] : [`last recovery: ${printable(reports[0].at)}`]),
  ]
  return parts.join('\n\n')
}

function othersText({ replicas, from }: LostShard): string {
  return replicas
    .filter(({ store }) => store !== from)
    .map(({ store, behind }) => `${printable(store)} ${behind}`)
    .join(' ')
}
