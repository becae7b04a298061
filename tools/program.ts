/**
 * Assembles the CLI: global options, the command list and error reporting. All I/O goes through a `Context`, so tests
 * can run it in-process.
 */

import { Command, CommanderError } from 'commander'
import { RELEASE } from '../src/base/index.ts'
import {
  asFileError,
  CliError,
  type Context,
  EXIT,
  printable,
  ReaderFinished,
  rejectShellPath,
  UsageError,
  wrapFor,
  write,
} from './cli/index.ts'
import type { GlobalFlags } from './cli/session.ts'
import { withTarget } from './cli/suggestion.ts'
import {
  type AddCommand,
  addBackup,
  addBackupCat,
  addBackupDiff,
  addBackupList,
  addBackupVerify,
  addBench,
  addCheck,
  addCluster,
  addCollection,
  addCompletion,
  addConfig,
  addCount,
  addDebug,
  addDel,
  addDeleteRange,
  addDemo,
  addDu,
  addEvents,
  addExecute,
  addExplain,
  addExport,
  addGateway,
  addGet,
  addHistory,
  addHot,
  addImport,
  addIncrement,
  addInit,
  addKeys,
  addLatency,
  addManager,
  addMigrate,
  addMirror,
  addOperator,
  addPing,
  addPut,
  addQueue,
  addRebalance,
  addRecover,
  addRestore,
  addRpcLog,
  addScan,
  addScheduler,
  addShard,
  addShell,
  addSlow,
  addStart,
  addStatus,
  addStore,
  addToken,
  addTop,
  addTouch,
  addVersion,
  addWatch,
  completeWait,
  isolateBenchArguments,
  type Registry,
} from './commands/index.ts'

const COMMANDS: readonly AddCommand[] = [
  addDemo,
  addStart,
  addGateway,
  addInit,
  addCluster,
  addGet,
  addPut,
  addTouch,
  addIncrement,
  addExecute,
  addQueue,
  addCollection,
  addDel,
  addScan,
  addKeys,
  addCount,
  addDu,
  addDeleteRange,
  addWatch,
  addExport,
  addImport,
  addMigrate,
  addMirror,
  addBackup,
  addRestore,
  addBackupList,
  addBackupVerify,
  addBackupDiff,
  addBackupCat,
  addShell,
  addManager,
  addStatus,
  addTop,
  addPing,
  addLatency,
  addStore,
  addShard,
  addEvents,
  addSlow,
  addHistory,
  addBench,
  addCheck,
  addDebug,
  addOperator,
  addScheduler,
  addRebalance,
  addRecover,
  addExplain,
  addHot,
  addRpcLog,
  addConfig,
  addCompletion,
  addToken,
  addVersion,
]

/** Help width when the output is not a terminal. */
const HELP_COLUMNS = 80
/** Descriptions are not wrapped if fewer columns than this are available. */
const HELP_COLUMNS_MIN = 20

const HELP = `
Examples:
  flotilla demo                          three stores on this machine
  flotilla put greeting hello
  flotilla get greeting
  flotilla scan --limit 10
  flotilla status -e http://127.0.0.1:8081

Environment: FLOTILLA_ENDPOINT, FLOTILLA_TOKEN, FLOTILLA_CA, FLOTILLA_CERT, FLOTILLA_KEY, NO_COLOR.
Exit codes: 0 ok, 1 failed, 2 usage or bad configuration, 3 not found, 4 condition failed,
5 unavailable, 6 write outcome unknown, 130 interrupted.`

/** Runs a command line, given without the program name, and returns the exit code. */
export async function runProgram(words: readonly string[], context: Context): Promise<number> {
  const registry: Registry = { context, exitCode: EXIT.ok, runProgram }
  const printed: Promise<void>[] = []
  const program = assembleProgram(registry, printed)
  try {
    // Commander throws after showing help, possibly before the write has completed.
    await program
      .parseAsync(completeWait(isolateBenchArguments(words, program)), { from: 'user' })
      .finally(() => Promise.all(printed))
  } catch (error) {
    if (!(error instanceof ReaderFinished)) registry.exitCode = await handleError(error, program, words, context)
  }
  return registry.exitCode
}

/** Builds the command tree. Pending writes of help text are appended to `printed`. */
export function assembleProgram(registry: Registry, printed: Promise<void>[]): Command {
  const { context } = registry
  const program = createProgram(context, printed)
  for (const addCommand of COMMANDS) addCommand(program, registry)
  for (const command of allCommands(program)) configure(command, context, printed)
  return program
}

function createProgram(context: Context, printed: Promise<void>[]): Command {
  const program = new Command('flotilla')
    .description('Flotilla: a sharded, durable, linearizable key-value database.')
    .option('-e, --endpoint <urls>', 'gateway URLs, separated by commas (default: http://127.0.0.1:8080)')
    .option('--token <token>', 'bearer token; prefer FLOTILLA_TOKEN, which other users cannot see')
    .option('--ca <file>', 'CA certificate for HTTPS gateways (PEM)')
    .option('--cert <file>', 'client certificate for mutual TLS (PEM)')
    .option('--key <file>', 'private key of the client certificate (PEM)')
    .option(
      '-o, --output <format>',
      'table, json, csv, ndjson or raw (default: table on a terminal, else json; get: raw)',
    )
    .option('--timeout <duration>', 'request timeout, such as 500ms or 2s (default: 10s)')
    .option('-y, --yes', 'skip the confirmation of irreversible actions')
    .version(RELEASE, '-V, --version', 'print the version number')
    .helpOption('-h, --help', 'show help')
    .addHelpText('after', HELP)
    .hook('preAction', (_program, command) => rejectShellPaths(command))
  return configure(program, context, printed)
}

/** Rejects URLs, and paths with an unexpanded `~`, as in `--dir=~/data`, which would create a directory named `~`. */
function rejectShellPaths(command: Command): void {
  const values = command.opts<Readonly<Record<string, unknown>>>()
  for (const option of command.options) {
    const value = values[option.attributeName()]
    if (!/<(?:file|path|paths\.\.\.)>$/.test(option.flags)) continue
    for (const path of [value].flat()) if (typeof path === 'string') rejectShellPath(option.long ?? '', path)
  }
  command.registeredArguments.forEach((argument, index) => {
    const value: unknown = command.processedArgs[index]
    if (argument.name() === 'file' && typeof value === 'string') rejectShellPath(argument.name(), value)
  })
}

export function allCommands(command: Command): Command[] {
  return command.commands.flatMap((child) => [child, ...allCommands(child)])
}

/** Makes Commander print only help and throw its errors, so that all errors are reported in one place. */
function configure(command: Command, context: Context, printed: Promise<void>[]): Command {
  return command
    .exitOverride()
    .configureHelp({ showGlobalOptions: true, minWidthToWrap: HELP_COLUMNS_MIN })
    .configureOutput({
      getOutHelpWidth: () => context.stdout.columns ?? HELP_COLUMNS,
      writeOut: (text) => printed.push(write(context.stdout, wrapFor(context.stdout, text))),
      writeErr: (text) => printed.push(write(context.stderr, text)),
      outputError: () => {},
    })
}

/** Prints an operational error and returns its exit code. Rethrows programmer errors. */
async function handleError(
  error: unknown,
  program: Command,
  words: readonly string[],
  context: Context,
): Promise<number> {
  if (error instanceof CommanderError) {
    if (error.exitCode === 0) return EXIT.ok
    // Commander has already printed help because a subcommand was missing.
    if (error.code === 'commander.help') return EXIT.usage
    // Excess arguments are not repeated, because they are usually the words of an unquoted value.
    const message =
      error.code === 'commander.excessArguments' ? error.message.replace(/(got \d+):.*/s, '$1.') : error.message
    const sentence = printable(message.replace(/^error: /, '').replace(/(?<!\s)\s*\n\s*/g, ' '))
    await printError(context, new CliError(EXIT.usage, 'INVALID_ARGUMENT', sentence, [helpCommand(program, words)]))
    return EXIT.usage
  }
  if (!(error instanceof CliError)) {
    const fileError = asFileError(error)
    if (fileError === undefined) throw error
    await printError(context, fileError)
    return fileError.exitCode
  }
  if (error instanceof UsageError) await printError(context, await withSuggestion(error, program, words))
  else if (error.exitCode !== EXIT.usage || error.next.length > 0) await printError(context, error, program.opts())
  else {
    const { exitCode, code, message, hint } = error
    await printError(context, new CliError(exitCode, code, message, [helpCommand(program, words)], hint))
  }
  return error.exitCode
}

/** Reports an error found before argument parsing, and returns its exit code. */
export async function reportError(error: CliError, context: Context): Promise<number> {
  await printError(context, error)
  return error.exitCode
}

async function printError(
  context: Context,
  { code, message, hint, next }: CliError,
  flags: GlobalFlags = {},
): Promise<void> {
  // Escape text from the server, which could contain terminal control sequences.
  const advice = hint === undefined ? '' : `  hint: ${printable(hint)}\n`
  // Skip a suggestion that repeats the hint.
  const tries = next
    .flatMap((command) => (hint === command ? [] : [`  try: ${withTarget(command, flags, context.env)}\n`]))
    .join('')
  await write(context.stderr, `error: ${printable(code)}: ${message}\n${advice}${tries}`)
}

async function withSuggestion(error: UsageError, program: Command, words: readonly string[]): Promise<CliError> {
  const next = [helpCommand(program, words)]
  if (error.candidates.length === 0) return new CliError(error.exitCode, error.code, error.message, next)
  // Imported lazily, because loading the configuration schema takes longer than most commands.
  const { suggest } = await import('../src/config/index.ts')
  const near = suggest(error.word, error.candidates)
  const question = near === undefined ? '' : ` (Did you mean ${near}?)`
  return new CliError(error.exitCode, error.code, error.message + question, next)
}

/** Returns the help command for the deepest subcommand in the arguments. */
function helpCommand(program: Command, words: readonly string[]): string {
  let command = program
  let path = program.name()
  for (const word of words) {
    const child = command.commands.find((candidate) => candidate.name() === word)
    if (child === undefined) continue
    command = child
    path += ` ${child.name()}`
  }
  return `${path} --help`
}
