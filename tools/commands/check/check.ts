/** Registers `flotilla check ranges|consistency|linearizable|perf`. Each check is implemented in its own file. */
import type { Command } from 'commander'
import { EXIT, formatTable, parseDuration, parseWhole, printable, type Session, UsageError } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { checkConsistency } from './check-consistency.ts'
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
  check
    .command('consistency')
    .description('compare keys, values and revisions on all stores with replicas')
    .option('--prefix <text>', 'check only keys with this prefix', '')
    .addHelpText(
      'after',
      `${examples('flotilla check consistency', 'flotilla check consistency --prefix user:')}\n\nThe check works under load: ranges that differ are read again for up to 10 seconds.`,
    )
    .action((flags: { readonly prefix: string }, command: Command) =>
      runCheck(registry, command, 'consistency', (session) =>
        checkConsistency(session, Buffer.from(flags.prefix, 'utf8')),
      ),
    )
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
