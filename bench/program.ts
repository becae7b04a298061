/** The benchmark's command line. */
import { tmpdir } from 'node:os'
import { Command, CommanderError } from 'commander'
import { addBulk, bulkCommand } from './bulk/index.ts'
import { type CompareOptions, compareCommand, WORKLOAD_WORDS } from './compare/index.ts'
import { addEmbedded } from './embedded/index.ts'
import { addFeatures } from './features/index.ts'
import { addLarge } from './large/index.ts'
import type { ValueKind } from './load/index.ts'
import { addMetering } from './metering/index.ts'
import { isOperatingError } from './operating-error.ts'
import { type OverloadOptions, overloadCommand } from './overload/index.ts'
import { addPrimitives } from './primitives/index.ts'
import { addClean, addRun, decimal, durationMs, type RunContext, UsageError, valuesOption, whole } from './run/index.ts'
import {
  GOAL_PARTS,
  measureScale,
  SCALE_DEFAULTS,
  SCALE_PARTS,
  type ScaleOptions,
  scaleCommand,
} from './scale/index.ts'
import { addShop } from './shop/index.ts'
import { addTenants } from './tenants/index.ts'

export const NPM_COMMAND = 'npm run bench --'
const EXIT_FAILED = 1
const EXIT_USAGE = 2
const ROUNDS_MAX = 100
const COMPARED_KEYS_MAX = 10_000_000
const COMPARED_VALUE_BYTES_MIN = 24
const COMPARED_VALUE_BYTES_MAX = 1024 * 1024
const OVERLOAD_FACTOR_MAX = 100
const CONNECTIONS_MAX = 10_000
const SCALE_SHARDS_MAX = 65_536
const STORES_MIN = 3
const STORES_MAX = 64
const BROKERS_MAX = 9
const KILLS_MAX = 1_000
const SYSTEMS = ['flotilla', 'etcd', 'etcd-json', 'jetstream', 'jetstream-fsync']
const YCSB_KEYS = '1000000'

const helpText = (command: string): string => `
Every value read is checked: it must be intact, belong to its key, and be at least as new as the last
acknowledged write that this process made before the read began. A wrong value makes the exit code 1.

Latency of an open loop (--rate) counts from when an operation was due, not from when it could be sent.

Examples:
  ${command} run                                    256 B puts over HTTP, 64 connections, 10 s
  ${command} run --workload mix --rate 5000         fixed rate, half of it reads
  ${command} run --target etcd-grpc --workload get  the same load on an etcd
  ${command} run --workload mix --clean             delete the benchmark's keys afterwards
  ${command} clean                                  delete the keys of earlier runs
  ${command} compare                                Flotilla, etcd and JetStream side by side, about half an hour
  ${command} compare --rounds 1 --duration 2s       a quick look
  ${command} compare --workloads ycsb               YCSB A to F on a million keys
  ${command} shop                                   an ordinary application on Flotilla, etcd, PostgreSQL and MongoDB
  ${command} overload                               five times the peak for a minute, and what comes after
  ${command} scale                                  what a thousand shards, a slow disk, idle shards and a killed store cost

Exit codes: 0 ok, 1 failed or a wrong read, 2 usage, 130 interrupted.`

/** Runs the command and returns its exit code. */
export async function runProgram(words: readonly string[], context: RunContext): Promise<number> {
  let exitCode = 0
  const help = helpText(context.command)
  const program = new Command(context.command === NPM_COMMAND ? 'bench' : context.command)
    .description('Loads a Flotilla cluster and compares it with etcd and NATS JetStream.')
    .addHelpText('after', help)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => context.print(text.trimEnd()),
      writeErr: (text) => context.printError(text.trimEnd()),
    })
  addRun(program, context, (code) => {
    exitCode = code
  })
  addClean(program, context)
  addCompare(program, async (flags) => {
    const command = `${context.command} ${words.join(' ')}`
    const options = parseCompareFlags(flags, command)
    const rest = parseScaleFlags({ ...flags, ...SCALE_DEFAULTS, parts: GOAL_PARTS.join(',') })
    const judgeRest = flags.allGoals === true ? () => measureScale(rest, context.clock, context.print) : undefined
    exitCode = await compareCommand(options, context.clock, context.print, judgeRest)
  })
  addBulk(program, (options) => bulkCommand(options, context.print))
  addEmbedded(program, `${context.command} ${words.join(' ')}`, context.print)
  addFeatures(program, `${context.command} ${words.join(' ')}`, context.print)
  addLarge(program, context.print)
  addMetering(program, `${context.command} ${words.join(' ')}`, context)
  addPrimitives(program, context.print)
  addShop(program, `${context.command} ${words.join(' ')}`, context)
  addTenants(program, context.print)
  addOverload(program, async (flags) => {
    exitCode = await overloadCommand(parseOverloadFlags(flags), context.clock, context.print)
  })
  addScale(program, async (flags) => {
    exitCode = await scaleCommand(parseScaleFlags(flags), context.clock, context.print)
  })
  if (words.length === 0) {
    context.print(`${program.helpInformation()}${help}`)
    return EXIT_USAGE
  }
  try {
    await program.parseAsync([...words], { from: 'user' })
  } catch (error) {
    return failure(error, context)
  }
  return exitCode
}

/** Prints an expected error and returns the exit code. Other errors are rethrown. */
function failure(error: unknown, context: RunContext): number {
  // Commander has already printed the help or the error.
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : EXIT_USAGE
  if (error instanceof UsageError) {
    context.printError(`error: ${error.message}`)
    return EXIT_USAGE
  }
  if (!isOperatingError(error)) throw error
  context.printError(`error: ${describeError(error)}`)
  return EXIT_FAILED
}

function describeError(error: Error): string {
  const causes = error instanceof AggregateError ? error.errors.map(String).join('; ') : ''
  return error.message === '' ? causes : error.message
}

/** Flags of the commands that start their own servers. */
interface ServersFlags {
  readonly keys: string
  readonly valueBytes: string
  readonly values: ValueKind
  readonly dir: string
  readonly json?: string
  readonly enforce?: boolean
}

function addServersOptions(command: Command): Command {
  return command
    .option('-k, --keys <n>', 'number of keys, all written before anything is measured', '10000')
    .option('-s, --value-bytes <n>', 'size of a value', '256')
    .addOption(valuesOption())
    .option('--dir <path>', 'directory for temporary data; must be on a disk', tmpdir())
    .option('--json <file>', 'also write everything as JSON')
    .option('--enforce', 'exit with code 1 if a target is missed')
}

function parseServersFlags(flags: ServersFlags) {
  return {
    keyCount: whole('--keys', flags.keys, 1, COMPARED_KEYS_MAX),
    valueBytes: whole('--value-bytes', flags.valueBytes, COMPARED_VALUE_BYTES_MIN, COMPARED_VALUE_BYTES_MAX),
    values: flags.values,
    directory: flags.dir,
    jsonFile: flags.json,
    enforce: flags.enforce === true,
  }
}

interface CompareFlags extends ServersFlags {
  readonly rounds: string
  readonly duration: string
  readonly warmUp: string
  readonly runIn: string
  readonly systems?: string
  readonly workloads?: string
  readonly allGoals?: boolean
}

function addCompare(program: Command, action: (flags: CompareFlags) => Promise<void>): void {
  const command = program
    .command('compare')
    .description('start Flotilla, etcd and JetStream one after the other on this machine and print ratios')
    .option('--rounds <n>', 'how often each workload is measured on each system; the order rotates', '5')
    .option('-d, --duration <time>', 'measurement time per workload', '3s')
    .option('--warm-up <time>', 'load before each window', '2s')
    .option('--run-in <time>', 'duration of the initial mixed load, for each client type', '40s')
    .option('--systems <list>', `some of ${SYSTEMS.join(', ')} (default: all that are installed, except etcd-json)`)
    .option(
      '--workloads <list>',
      `some of ${WORKLOAD_WORDS.join(', ')}; the last four select groups. With YCSB, --keys defaults to ${YCSB_KEYS} (default: all except YCSB)`,
    )
    .option('--all-goals', `also run these parts of scale: ${GOAL_PARTS.join(', ')}`)
  addServersOptions(command).action((flags: CompareFlags) => {
    const needsYcsbKeys = flags.workloads?.includes('ycsb') && command.getOptionValueSource('keys') === 'default'
    return action(needsYcsbKeys ? { ...flags, keys: YCSB_KEYS } : flags)
  })
}

function parseCompareFlags(flags: CompareFlags, command: string): CompareOptions {
  return {
    ...parseServersFlags(flags),
    rounds: whole('--rounds', flags.rounds, 1, ROUNDS_MAX),
    durationMs: durationMs('--duration', flags.duration, 1),
    warmUpMs: durationMs('--warm-up', flags.warmUp, 0),
    runInMs: durationMs('--run-in', flags.runIn, 0),
    systems: someOf('--systems', flags.systems, SYSTEMS),
    workloads: someOf('--workloads', flags.workloads, WORKLOAD_WORDS),
    command,
  }
}

interface OverloadFlags extends ServersFlags {
  readonly factor: string
  readonly duration: string
  readonly peakConnections: string
  readonly connections: string
  readonly readRatio: string
}

function addOverload(program: Command, action: (flags: OverloadFlags) => Promise<void>): void {
  const command = program
    .command('overload')
    .description('start a local cluster, measure its peak throughput, and overload it')
    .option('--factor <n>', 'offered load as a multiple of the peak', '5')
    .option('-d, --duration <time>', 'length of the overload', '60s')
    .option('--peak-connections <n>', 'connections while the peak is measured', '256')
    .option('-c, --connections <n>', 'connections of the overload; each carries one request at a time', '2000')
    .option('--read-ratio <share>', 'share of gets, 0 to 1', '0')
  addServersOptions(command).action(action)
}

function parseOverloadFlags(flags: OverloadFlags): OverloadOptions {
  return {
    ...parseServersFlags(flags),
    factor: decimal('--factor', flags.factor, 1, OVERLOAD_FACTOR_MAX),
    durationMs: durationMs('--duration', flags.duration, 1000),
    peakConnections: whole('--peak-connections', flags.peakConnections, 1, CONNECTIONS_MAX),
    connections: whole('--connections', flags.connections, 1, CONNECTIONS_MAX),
    readRatio: decimal('--read-ratio', flags.readRatio, 0, 1),
  }
}

interface ScaleFlags extends ServersFlags {
  readonly parts?: string
  readonly shards: string
  readonly idleShards: string
  readonly syncDelay: string
  readonly kills: string
  readonly stores: string
  readonly brokers: string
  readonly endingKeys: string
  readonly endingSpread: string
  readonly rounds: string
  readonly duration: string
  readonly runIn: string
}

function addScale(program: Command, action: (flags: ScaleFlags) => Promise<void>): void {
  const command = program
    .command('scale')
    .description(
      'start local clusters and measure many shards, a slow disk, idle shards, failover, mass expiry and scale-out',
    )
    .option('--parts <list>', `some of ${SCALE_PARTS.join(', ')} (default: all)`)
    .option('--shards <n>', 'number of shards under load, compared with the default count', SCALE_DEFAULTS.shards)
    .option('--idle-shards <n>', 'number of idle shards', SCALE_DEFAULTS.idleShards)
    .option('--sync-delay <time>', 'delay added to each sync on one of three stores', SCALE_DEFAULTS.syncDelay)
    .option('--kills <n>', 'how often a store is killed', SCALE_DEFAULTS.kills)
    .option('--stores <list>', 'store counts for scale-out', SCALE_DEFAULTS.stores)
    .option('--brokers <list>', 'broker counts for scale-out', SCALE_DEFAULTS.brokers)
    .option('--ending-keys <n>', 'number of keys with a TTL', SCALE_DEFAULTS.endingKeys)
    .option('--ending-spread <time>', 'time between the first and the last expiry', SCALE_DEFAULTS.endingSpread)
    .option('--rounds <n>', 'how often each load is measured on each cluster', '5')
    .option('-d, --duration <time>', 'measurement time per workload', '3s')
    .option(
      '--run-in <time>',
      'mixed load before the first window; for failover, full load before the first kill',
      '40s',
    )
  addServersOptions(command).action(action)
}

function parseScaleFlags(flags: ScaleFlags): ScaleOptions {
  return {
    ...parseServersFlags(flags),
    parts:
      someOf('--parts', flags.parts, SCALE_PARTS) ??
      SCALE_PARTS.filter((part) => part !== 'scale-out' || process.platform === 'linux'),
    shards: whole('--shards', flags.shards, 1, SCALE_SHARDS_MAX),
    idleShards: whole('--idle-shards', flags.idleShards, 1, SCALE_SHARDS_MAX),
    syncDelayMs: durationMs('--sync-delay', flags.syncDelay, 1),
    kills: whole('--kills', flags.kills, 1, KILLS_MAX),
    storeCounts: counts('--stores', flags.stores, STORES_MIN, STORES_MAX),
    brokerCounts: counts('--brokers', flags.brokers, 1, BROKERS_MAX),
    endingKeys: whole('--ending-keys', flags.endingKeys, 1, COMPARED_KEYS_MAX),
    endingSpreadMs: durationMs('--ending-spread', flags.endingSpread, 1000),
    rounds: whole('--rounds', flags.rounds, 1, ROUNDS_MAX),
    durationMs: durationMs('--duration', flags.duration, 1),
    runInMs: durationMs('--run-in', flags.runIn, 0),
  }
}

/** Returns distinct numbers in ascending order. */
function counts(flag: string, text: string, min: number, max: number): number[] {
  return [...new Set(text.split(',').map((word) => whole(flag, word, min, max)))].sort((a, b) => a - b)
}

function someOf(flag: string, text: string | undefined, choices: readonly string[]): readonly string[] | undefined {
  const words = text?.split(',').map((word) => word.trim())
  const unknown = words?.find((word) => !choices.includes(word))
  if (unknown !== undefined) throw new UsageError(`${flag} ${unknown} is not one of ${choices.join(', ')}`)
  return words
}
