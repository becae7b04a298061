/**
 * The process lifecycle shared by `start` and `gateway`. Exits with 0 after a graceful stop, 1 after a startup or
 * runtime failure, and 2 if the configuration is invalid.
 */
import type { Command } from 'commander'
import { AssertionFailure, sleep } from '../../../src/base/index.ts'
import type { Config, LoadOptions, LoadResult } from '../../../src/config/index.ts'
import type { Reload, RunningNode } from '../../../src/node/index.ts'
import { configurationError } from '../../cli/configuration-error.ts'
import { CliError, type Context, EXIT, type Signal, UsageError, write } from '../../cli/index.ts'
import type { Registry } from '../registry.ts'

export interface ServerKind {
  readonly command: 'start' | 'gateway'
  readonly noun: 'store' | 'gateway'
  /** Calls `onListening` before the gateway reads its first request. */
  start(loaded: Loaded, onListening: (reload: Reload) => void): Promise<RunningNode>
}

/** Graceful shutdown timeout. After it, the process exits and the next start performs crash recovery. */
const STOP_MS_MAX = 30_000

export type Loaded = Extract<LoadResult, { readonly ok: true }>

interface Flags {
  readonly config?: string
  readonly set: readonly string[]
}

/** Adds the configuration options and the action that runs the server. */
export function serveWith(command: Command, registry: Registry, served: ServerKind): void {
  command
    .option('-c, --config <file>', 'configuration file (YAML or JSON)')
    .option(
      '--set <key=value>',
      'override one setting; may be repeated',
      (word, words: string[]) => [...words, word],
      [],
    )
    .action(async (flags: Flags) => {
      registry.exitCode = await serve(served, flags, registry.context)
    })
}

async function serve(served: ServerKind, flags: Flags, context: Context): Promise<number> {
  context.outliveReaders()
  const signals = listen(context)
  const stopRequested = signals.stop
  const { loadConfig } = await import('../../../src/config/index.ts')
  const load = (): Loaded => effectiveConfig(loadConfig, served, flags, context)
  const loaded = load()
  const starting = served.start(loaded, (apply) => signals.onReload(() => reload(apply, load, context)))
  const early = await Promise.race([starting.then(() => undefined, startError(served, loaded.config)), stopRequested])
  // A signal arrived during startup. No request has been acknowledged, so no graceful shutdown is needed.
  if (early !== undefined) return EXIT.ok
  const node = await starting
  const failure = await Promise.race([node.failed, stopRequested.then(() => undefined)])
  if (failure !== undefined) throw new CliError(EXIT.failed, codeOf(failure), failure.message, ['flotilla status'])
  const isInTime = await Promise.race([node.stop().then(() => true), sleep(context.clock, STOP_MS_MAX)])
  if (isInTime === true) return EXIT.ok
  throw new CliError(
    EXIT.failed,
    'TIMEOUT',
    `the ${served.noun} did not stop within ${STOP_MS_MAX / 1000} s and was terminated`,
  )
}

function effectiveConfig(
  loadConfig: (options: LoadOptions) => LoadResult,
  { command, noun }: ServerKind,
  flags: Flags,
  context: Context,
): Loaded {
  const settings = Object.fromEntries(flags.set.map(parseSetting))
  const isSilent = !Object.keys(context.env).some((name) => /^FLOTILLA_.*__/.test(name))
  if (flags.config === undefined && flags.set.length === 0 && isSilent) {
    throw new UsageError(`${command} requires a configuration: use -c FILE or --set`)
  }
  const loaded = loadConfig({
    ...(flags.config === undefined ? {} : { file: flags.config, needsSettings: true }),
    flags: settings,
    env: context.env,
    isWithoutStore: noun === 'gateway',
  })
  if (!loaded.ok) throw configurationError(loaded.errors)
  for (const warning of loaded.warnings) void write(context.stderr, `warning: ${warning}\n`)
  return loaded
}

function parseSetting(word: string): [string, string] {
  const equals = word.indexOf('=')
  if (equals > 0) return [word.slice(0, equals), word.slice(equals + 1)]
  throw new UsageError(`--set must have the form key=value, such as raft.tickMs=50, but is ${JSON.stringify(word)}`)
}

interface Signals {
  /** Resolves on the first stop signal. A second SIGINT exits immediately. */
  readonly stop: Promise<Signal>
  /** Sets the handler of SIGHUP, and calls it at once if that signal has already arrived. */
  onReload(handler: () => void): void
}

function listen(context: Context): Signals {
  let isStopping = false
  let isReloadPending = false
  let reloadNow = (): void => {
    isReloadPending = true
  }
  let requestStop: (signal: Signal) => void
  const signals: Signals = {
    stop: new Promise((resolve) => {
      requestStop = resolve
    }),
    onReload(handler) {
      reloadNow = handler
      if (isReloadPending) handler()
    },
  }
  // On a terminal, SIGHUP means that the terminal was closed, so it stops the process instead of reloading.
  const isForDaemon = (context.stdin as { readonly isTTY?: boolean }).isTTY !== true
  context.onSignal((signal) => {
    if (signal === 'SIGHUP' && isForDaemon && !isStopping) {
      reloadNow()
      return
    }
    if (isStopping && signal === 'SIGINT') context.exit(EXIT.interrupted)
    isStopping = true
    requestStop(signal)
  })
  return signals
}

/**
 * If the new configuration is invalid, reports the error and keeps running with the current one. It is synchronous, so
 * that a gateway that has just started serves no request with outdated tokens.
 */
function reload(apply: Reload, load: () => Loaded, context: Context): void {
  let refused: string | undefined
  try {
    refused = apply(load().config)
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    refused = error.message
  }
  if (refused !== undefined) void write(context.stderr, `error: the configuration was not reloaded: ${refused}\n`)
}

/** Converts startup failures to CLI errors, and rethrows programmer errors. */
function startError({ command }: ServerKind, config: Config): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof Error) || isProgrammerError(error)) throw error
    const listening = config.gateway.listen.text
    switch (codeOf(error)) {
      case 'INVALID_ARGUMENT':
        // Starting again would not help, so a supervisor must not retry.
        throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', error.message)
      case 'EADDRINUSE':
        throw new CliError(EXIT.failed, 'UNAVAILABLE', `gateway.listen ${listening} is in use by another process`, [
          `flotilla ${command} -c FILE --set gateway.listen=127.0.0.1:PORT`,
        ])
      case 'EADDRNOTAVAIL':
        throw new CliError(
          EXIT.failed,
          'UNAVAILABLE',
          `gateway.listen must be an address of this machine, but is ${listening}`,
        )
      case 'ENOSPC':
        throw new CliError(EXIT.failed, 'ENOSPC', `the disk is full; free space, then start again (${error.message})`)
      case 'EACCES':
        throw new CliError(EXIT.failed, 'PERMISSION_DENIED', `permission denied: ${error.message}`)
      default:
        throw new CliError(EXIT.failed, codeOf(error), error.message)
    }
  }
}

function isProgrammerError(error: Error): boolean {
  return error instanceof AssertionFailure || error instanceof TypeError || error instanceof ReferenceError
}

function codeOf(error: Error): string {
  return 'code' in error && typeof error.code === 'string' ? error.code : 'ABORTED'
}
