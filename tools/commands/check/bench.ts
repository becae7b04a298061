/**
 * `flotilla bench`: runs the bundled benchmark in a child process, so that nothing shares the measuring thread. All
 * arguments after `bench`, including `--help`, are passed on, and its output and exit code are passed back.
 */
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import { type Context, EXIT, type ExitCode, UsageError } from '../../cli/index.ts'
import { examples, type Registry } from '../registry.ts'
import { BENCH_COMMANDS } from './bench-options.ts'

const NAME = 'bench'
const MAIN = fileURLToPath(
  new URL(`../../../bench/main.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url),
)
/** Global options that do not apply to the benchmark. The endpoint, the token and `--yes` are forwarded. */
const UNSUPPORTED_OPTIONS = ['ca', 'cert', 'key', 'output', 'timeout'] as const

export function addBench(parent: Command, registry: Registry): void {
  const start = async (words: readonly string[], command: Command): Promise<void> => {
    registry.exitCode = await runBench(words, command, registry.context)
  }
  const bench = parent
    .command(NAME)
    .description('benchmark a cluster, or compare Flotilla with etcd and JetStream')
    .argument('[words...]')
    .helpCommand(false)
    .addHelpText(
      'after',
      examples(
        'flotilla bench run',
        'flotilla bench run --workload mix --rate 5000 --leaders',
        'flotilla bench clean',
        'flotilla bench compare --rounds 1 --duration 2s',
        'flotilla bench run --help',
      ),
    )
    .action((words: readonly string[], _flags: object, command: Command) => start(words, command))
  for (const { name, description, options } of BENCH_COMMANDS) {
    const command = bench.command(name).description(description).argument('[words...]')
    for (const [flags, meaning] of options) command.option(flags, meaning)
    command.action((words: readonly string[], _flags: object, own: Command) => start([name, ...words], own))
  }
}

/**
 * Inserts `--` after `bench`. Global options are otherwise accepted anywhere on the command line, and some have the
 * same names as benchmark options.
 */
export function isolateBenchArguments(words: readonly string[], program: Command): readonly string[] {
  for (let place = 0; place < words.length; place++) {
    const word = words[place] ?? ''
    if (word === '--') return words
    if (word.startsWith('-')) {
      const option = program.options.find(({ short, long }) => word === short || word === long)
      if (option?.required === true) place++
    } else {
      return word === NAME ? [...words.slice(0, place + 1), '--', ...words.slice(place + 1)] : words
    }
  }
  return words
}

async function runBench(words: readonly string[], command: Command, context: Context): Promise<ExitCode> {
  const flags = command.parent?.name() === NAME ? command.parent.parent?.opts() : command.parent?.opts()
  const { endpoint, token, yes, ...others } = (flags ?? {}) as Readonly<Record<string, string | undefined>>
  const meaningless = UNSUPPORTED_OPTIONS.find((name) => others[name] !== undefined)
  if (meaningless !== undefined)
    throw new UsageError(`the global option --${meaningless} does not apply; benchmark options must follow "bench"`)
  const forwarded = yes !== undefined && words[0] === 'run' ? ['run', '--yes', ...words.slice(1)] : words
  const { stdin, stdout, stderr } = context
  const child = spawn(process.execPath, [...process.execArgv, MAIN, ...forwarded], {
    // The IPC channel lets the child detect that this process has died, and stop its own servers.
    stdio: [terminalFd(stdin) ?? 'ignore', terminalFd(stdout) ?? 'pipe', terminalFd(stderr) ?? 'pipe', 'ipc'],
    env: {
      ...context.env,
      FLOTILLA_BENCH_COMMAND: `${context.self.command} ${NAME}`,
      ...(endpoint === undefined ? {} : { FLOTILLA_ENDPOINT: endpoint }),
      ...(token === undefined ? {} : { FLOTILLA_TOKEN: token }),
    },
  })
  context.onSignal((signal) => child.kill(signal))
  // A closed pipe must not block the child, so its further output is discarded.
  child.stdout?.pipe(stdout, { end: false }).once('error', () => child.stdout?.resume())
  child.stderr?.pipe(stderr, { end: false }).once('error', () => child.stderr?.resume())
  return await new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code) => resolve((code ?? EXIT.failed) as ExitCode))
  })
}

/** The benchmark inherits a terminal, so that it can ask for confirmation and show progress. */
function terminalFd(stream: { readonly isTTY?: boolean; readonly fd?: unknown }): number | undefined {
  return stream.isTTY === true && typeof stream.fd === 'number' ? stream.fd : undefined
}
