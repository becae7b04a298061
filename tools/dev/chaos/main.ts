/** `npm run chaos -- --minutes 5 --seed 7`. Exits with 1 if a check fails and 2 for invalid flags. */

import { randomInt } from 'node:crypto'
import { Command, CommanderError, Option } from 'commander'
import { findNatsServer, NATS_SERVER_ABSENT } from '../cluster/nats-server.ts'
import type { Engine } from './chaos-cluster.ts'
import type { Fault } from './fault.ts'
import { FAULTS } from './faults.ts'
import { missingRequirement, runScenarios } from './hosts/run-scenarios.ts'
import { SCENARIOS } from './hosts/scenarios.ts'
import {
  type ChaosOptions,
  DATA_MEGABYTES_DEFAULT,
  PAUSE_SECONDS_DEFAULT,
  runChaos,
  SMALL_DATA_MEGABYTES_MAX,
} from './run.ts'
import { SOAK_FAULTS } from './soak/faults.ts'

const USAGE_EXIT = 2
const FRESH_SEED_MAX = 1_000_000

interface Flags {
  readonly minutes: string
  readonly seed?: string
  readonly stores: string
  readonly shards: string
  readonly clients: string
  readonly broker: string
  readonly faults?: string
  readonly scenarios?: string
  readonly soak?: Engine
  readonly engines?: 'mixed'
  readonly data: string
  readonly pause: string
}

const program = new Command()
  .name('npm run chaos --')
  .description('Injects random faults into a cluster of real processes under load, and checks the recorded history.')
  .option('--minutes <number>', 'how long to inject faults', '5')
  .option('--seed <number>', 'chooses faults and operations (default: a fresh one, printed)')
  .option('--stores <number>', '3 to 9', '3')
  .option('--shards <number>', '1 to 64', '4')
  .option('--clients <number>', '1 to 200', '12')
  .option(
    '--data <megabytes>',
    `the checked data set, 1 to 10000; above ${SMALL_DATA_MEGABYTES_MAX}, stores have default settings and no small disk or network namespace`,
    String(DATA_MEGABYTES_DEFAULT),
  )
  .option('--pause <seconds>', 'the longest pause between faults, 1 to 600', String(PAUSE_SECONDS_DEFAULT))
  .addOption(
    new Option('--engines <kind>', 'run every second store on RocksDB')
      .choices(['mixed'])
      .conflicts(['soak', 'scenarios']),
  )
  .option('--broker <kind>', 'nats (nats-server, must be installed) or embedded', 'nats')
  .option('--faults <names>', `some of ${FAULTS.map(({ name }) => name).join(', ')} (default: all)`)
  .option(
    '--scenarios <names>',
    `instead, run three-host scenarios: all, or some of ${Object.keys(SCENARIOS).join(', ')}`,
  )
  .addOption(
    new Option('--soak <engine>', 'also use every feature, and check that resource use levels off')
      .choices(['classic-level', 'rocksdb'])
      .conflicts(['faults', 'scenarios']),
  )
  .addHelpText(
    'after',
    '\nThe seed determines faults and operations but not timing, so a failure may take several runs to reproduce.',
  )
  .exitOverride()

// A closed pipe must not prevent cleanup.
process.stdout.on('error', () => {})

try {
  program.parse()
  const flags = program.opts<Flags>()
  const options = optionsOf(flags)
  const failures =
    flags.scenarios === undefined
      ? await runChaos(options)
      : runScenarios(chosenScenarios(flags.scenarios), options.seed)
  process.exitCode = failures.length === 0 ? 0 : 1
} catch (error) {
  if (!(error instanceof CommanderError)) throw error
  process.exitCode = error.exitCode === 0 ? 0 : USAGE_EXIT
}

function optionsOf(flags: Flags): ChaosOptions {
  const seed = flags.seed === undefined ? randomInt(FRESH_SEED_MAX) : whole('seed', flags.seed, 0, 2 ** 32 - 1)
  const minutes = Number(flags.minutes)
  if (!(minutes > 0)) program.error(`--minutes must be a positive number, but is ${flags.minutes}`)
  if (flags.broker !== 'nats' && flags.broker !== 'embedded') program.error('--broker must be nats or embedded')
  if (flags.broker === 'nats' && findNatsServer() === undefined)
    program.error(`${NATS_SERVER_ABSENT}; use --broker embedded`)
  const stores = whole('stores', flags.stores, 3, 9)
  const given = Object.entries({ ...flags, seed }).map(([name, value]) => `--${name} ${value}`)
  const faults = flags.soak === undefined ? FAULTS : SOAK_FAULTS
  return {
    seed,
    isSoak: flags.soak !== undefined,
    engines: flags.engines === 'mixed' ? ['classic-level', 'rocksdb'] : [flags.soak ?? 'classic-level'],
    dataMegabytes: whole('data', flags.data, 1, 10_000),
    pauseSeconds: whole('pause', flags.pause, 1, 600),
    seconds: minutes * 60,
    stores,
    shards: whole('shards', flags.shards, 1, 64),
    clients: whole('clients', flags.clients, 1, 200),
    broker: flags.broker === 'nats' ? 'nats-server' : 'embedded',
    faults: flags.faults === undefined ? faults : chosenFaults(flags.faults),
    command: `npm run chaos -- ${given.join(' ')}`,
    print: (line) => process.stdout.write(`${line}\n`),
  }
}

function whole(name: string, text: string, least: number, most: number): number {
  const value = Number(text)
  if (!Number.isInteger(value) || value < least || value > most)
    program.error(`--${name} must be an integer from ${least} to ${most}, but is ${text}`)
  return value
}

function chosenFaults(names: string): readonly Fault[] {
  return names.split(',').map((name) => {
    const fault = FAULTS.find((candidate) => candidate.name === name.trim())
    return fault ?? program.error(`there is no fault ${name}; there are ${FAULTS.map((each) => each.name).join(', ')}`)
  })
}

function chosenScenarios(list: string): readonly string[] {
  const known = Object.keys(SCENARIOS)
  const names = list === 'all' ? known : list.split(',')
  if (!names.every((name) => known.includes(name)))
    program.error(`--scenarios must be all, or some of ${known.join(', ')}`)
  const missing = missingRequirement()
  if (missing !== undefined) program.error(missing)
  return names
}
