/** Declares the commands that work on an existing cluster: `run` and `clean`. */
import { type Command, Option } from 'commander'
import { KEY_LAYOUTS, VALUE_KINDS } from '../load/index.ts'
import { cleanCommand } from './clean-command.ts'
import { runCommand } from './run-command.ts'
import type { RunContext } from './run-context.ts'
import {
  type ClusterFlags,
  DEFAULT_ENDPOINTS,
  parseClusterFlags,
  parseRunFlags,
  type RunFlags,
  type SafetyOptions,
  TARGETS,
  TRANSACTIONS_FORM,
  WORKLOADS,
} from './run-options.ts'

const KEY_PREFIX = 'bench'

/** The option `--values`, for every command that loads a data set. */
export function valuesOption(): Option {
  return new Option('--values <kind>', 'random bytes, or text from JSON documents, which compresses')
    .choices(VALUE_KINDS)
    .default('random')
}

export function addRun(program: Command, context: RunContext, setExitCode: (exitCode: number) => void): void {
  addClusterOptions(program.command('run').description('benchmark a running cluster'))
    .option('-w, --workload <name>', `workload: ${WORKLOADS.join(', ')}, or transactions: ${TRANSACTIONS_FORM}`, 'put')
    .option('--read-ratio <share>', 'share of gets in a mix, 0 to 1', '0.5')
    .option('-c, --connections <n>', 'operations in flight; over HTTP each has a connection of its own', '64')
    .option('-r, --rate <n>', 'operations per second in an open loop (default: closed loop)')
    .option('-d, --duration <time>', 'length of the measured window, as 500ms, 10s or 2m', '10s')
    .option('--warm-up <time>', 'load before the measured window', '2s')
    .option('-s, --value-bytes <n>', 'size of a value, at least 24', '256')
    .addOption(valuesOption())
    .option('-k, --keys <n>', 'number of keys', '10000')
    .option('--distribution <name>', 'key distribution: uniform, zipfian, sequential, single', 'uniform')
    .option('--key-prefix <text>', 'text included in every key; concurrent runs need different values', KEY_PREFIX)
    .option('--key-layout <name>', 'spread: first characters differ; prefix: all keys begin alike', 'spread')
    .option('--seed <n>', 'seed for the key sequence', '1')
    .option('--leaders', 'over HTTP: send each operation directly to its shard leader', false)
    .option('--no-preload', 'do not write all keys before a load that reads')
    .option('--clean', "delete the benchmark's keys after the run", false)
    .option('-y, --yes', 'do not ask before writing to a cluster that holds other data', false)
    .option('--json <file>', 'also write everything as JSON')
    .action(async (flags: RunFlags & SafetyOptions) => {
      setExitCode(await runCommand(parseRunFlags(withEndpoints(flags, context.endpoints)), flags, context))
    })
}

export function addClean(program: Command, context: RunContext): void {
  addClusterOptions(program.command('clean').description('delete the keys that benchmark runs left, and no others'))
    .option('--key-prefix <text>', 'the --key-prefix of those runs', KEY_PREFIX)
    // This command never asks, but accepts the flag as the CLI's other commands do.
    .addOption(new Option('-y, --yes').hideHelp())
    .action((flags: ClusterFlags) =>
      cleanCommand(parseClusterFlags(withEndpoints(flags, context.endpoints)), KEY_LAYOUTS, context),
    )
}

function addClusterOptions(command: Command): Command {
  const endpoints = TARGETS.map((target) => `${target} ${DEFAULT_ENDPOINTS[target]}`).join('; ')
  return (
    command
      .option('-t, --target <name>', `system: ${TARGETS.join(', ')}`, 'flotilla-http')
      .option('-e, --endpoints <list>', `comma-separated (default: ${endpoints})`)
      .option('--timeout <time>', 'operation timeout', '10s')
      // Not a default: help would print the secret.
      .addOption(new Option('--token <token>', 'bearer token').env('FLOTILLA_TOKEN'))
  )
}

function withEndpoints<Flags extends ClusterFlags>(flags: Flags, endpoints: string | undefined): Flags {
  const isDefault = flags.endpoints === undefined && flags.target === 'flotilla-http'
  return isDefault && endpoints !== undefined ? { ...flags, endpoints } : flags
}
