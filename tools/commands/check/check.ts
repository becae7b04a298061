/** Registers `flotilla check ranges|consistency|linearizable|perf`. Each check is implemented in its own file. */
import type { Command } from 'commander'
import {
  EXIT,
  formatTable,
  parseDuration,
  parseWhole,
  printable,
  rejectShellPath,
  type Session,
  UsageError,
} from '../../cli/index.ts'
import { parseShardId } from '../../cli/shard-id.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { type ConsistencyOptions, checkConsistency } from './check-consistency.ts'
import type { Finding } from './check-finding.ts'
import { checkLinearizable } from './check-linearizable.ts'
import { checkPerformance, LOADS } from './check-perf.ts'
import { checkRanges } from './check-ranges.ts'

const SECONDS_MAX = 3600
const DURATION_MS_MAX = SECONDS_MAX * 1000
const CLIENTS_MAX = 100

export function addCheck(parent: Command, registry: Registry): void {
  const check = parent.command('check').description('verify a running cluster; exit code 1 if a check fails')
  check
    .command('ranges')
    .description('check that shards cover all keys and match on all stores, and that the cluster is healthy')
    .addHelpText('after', examples('flotilla check ranges'))
    .action((_flags: object, command: Command) => runCheck(registry, command, 'ranges', checkRanges))
  addConsistency(check, registry)
  check
    .command('linearizable')
    .description('run concurrent reads and writes, and check the history for linearizability')
    .option('--duration <duration>', 'how long to run', '5s')
    .option('--clients <n>', 'number of concurrent clients', '6')
    .option('--prefix <text>', 'prefix of the test keys, which are deleted afterwards', 'flotilla-check/')
    .addHelpText(
      'after',
      examples('flotilla check linearizable', 'flotilla check linearizable --duration 1m --clients 20'),
    )
    .action(
      (flags: { readonly duration: string; readonly clients: string; readonly prefix: string }, command: Command) => {
        const durationMs = parseDuration('--duration', flags.duration, DURATION_MS_MAX)
        const clients = parseWhole('--clients', flags.clients, 1, CLIENTS_MAX)
        if (flags.prefix === '') throw new UsageError('--prefix must not be empty')
        return runCheck(registry, command, 'linearizable', (session) =>
          checkLinearizable(session, { durationMs, clients, prefix: flags.prefix }),
        )
      },
    )
  check
    .command('perf')
    .description('check that the cluster sustains a fixed write rate')
    .option('--load <size>', `${LOADS.map(({ name, perSecond }) => `${name} (${perSecond}/s)`).join(', ')}`, 's')
    .option('--duration <duration>', 'how long to run', '10s')
    .option('--prefix <text>', 'prefix of the test keys, which are deleted afterwards', 'flotilla-check/')
    .addHelpText('after', examples('flotilla check perf', 'flotilla check perf --load m --duration 1m'))
    .action(
      (flags: { readonly load: string; readonly duration: string; readonly prefix: string }, command: Command) => {
        const load = LOADS.find(({ name }) => name === flags.load)
        if (load === undefined) {
          const names = LOADS.map(({ name }) => name)
          throw new UsageError(
            `--load must be one of ${names.join(', ')}, but is ${JSON.stringify(flags.load)}`,
            flags.load,
            names,
          )
        }
        const durationMs = parseDuration('--duration', flags.duration, DURATION_MS_MAX)
        if (flags.prefix === '') throw new UsageError('--prefix must not be empty')
        return runCheck(registry, command, 'perf', (session) =>
          checkPerformance(session, { ...load, durationMs, prefix: flags.prefix }),
        )
      },
    )
}

interface ConsistencyFlags {
  readonly prefix: string
  readonly shard?: string
  readonly repair?: true
  readonly keep?: string
  readonly save?: string
}

function addConsistency(check: Command, registry: Registry): void {
  check
    .command('consistency')
    .description('compare keys, values and revisions on all stores with replicas, and optionally repair them')
    .option('--prefix <text>', 'check only keys with this prefix', '')
    .option('--shard <id>', 'check or repair only this shard')
    .option('--repair', 'save the differing records, then overwrite the replicas that differ from the kept one')
    .option('--keep <store>', 'with --repair: the store whose data is right, which need not be the majority')
    .option('--save <file>', 'with --repair: a new file for the differing records; by default, one in this directory')
    .addHelpText(
      'after',
      `${examples('flotilla check consistency', 'flotilla check consistency --prefix user:', 'flotilla check consistency --repair --keep s3 --shard 4')}\n\nThe check and the repair work under load. The exit code is 5 if a replica could not be compared.`,
    )
    .action(async (flags: ConsistencyFlags, command: Command) => {
      let isInconclusive = false
      await runCheck(registry, command, 'consistency', async (session) => {
        const result = await checkConsistency(session, {
          prefix: Buffer.from(flags.prefix, 'utf8'),
          shard: flags.shard === undefined ? undefined : parseShardId(flags.shard),
          repair: repairOf(flags, session.context.clock.wallMs()),
        })
        isInconclusive = result.isInconclusive
        return result.findings
      })
      if (isInconclusive) registry.exitCode = EXIT.unavailable
    })
}

function repairOf({ repair, keep, save, prefix }: ConsistencyFlags, wallMs: number): ConsistencyOptions['repair'] {
  if (repair === undefined) {
    if (keep !== undefined || save !== undefined) throw new UsageError('--keep and --save must be used with --repair')
    return undefined
  }
  if (keep === undefined) throw new UsageError('--repair must be used with --keep STORE, the store whose data is right')
  if (prefix !== '') throw new UsageError('--repair rebuilds whole shards, so use --shard instead of --prefix')
  if (save === '' || save === '-') throw new UsageError('--save must be the name of a file')
  if (save !== undefined) rejectShellPath('--save', save)
  const time = new Date(wallMs).toISOString().replace(/[-:]|\.\d+/g, '')
  return { keep, fileName: save ?? `flotilla-differences-${time}-${process.pid}.ndjson` }
}

function runCheck(
  registry: Registry,
  command: Command,
  name: string,
  work: (session: Session) => Promise<readonly Finding[]>,
): Promise<void> {
  return withSession(registry, command, async (session) => {
    const findings = await work(session)
    const ok = findings.every((finding) => finding.ok)
    const columns = [
      {
        name: 'ok',
        title: '',
        value: (finding: Finding) => finding.ok,
        show: (finding: Finding) => (finding.ok ? 'ok' : 'FAILED'),
      },
      { name: 'what', value: (finding: Finding) => finding.what, show: (finding: Finding) => printable(finding.what) },
      {
        name: 'detail',
        value: (finding: Finding) => finding.detail,
        show: (finding: Finding) => printable(finding.detail),
      },
    ]
    await session.print({
      document: { check: name, ok, findings },
      items: findings,
      columns,
      table: () => `${formatTable(findings, columns)}\n\n${ok ? 'passed' : 'failed'}`,
      raw: findings.map((finding) => `${JSON.stringify(finding)}\n`).join(''),
    })
    if (!ok) registry.exitCode = EXIT.failed
  })
}
