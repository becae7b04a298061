/**
 * `npm run demonstrate -- [scenario...]`: measures scaling and failover on real processes under a checked workload.
 * Exits with 1 if a check fails and 2 for invalid flags.
 */
import { cpus } from 'node:os'
import { Command, CommanderError } from 'commander'
import { findNatsServer } from '../cluster/nats-server.ts'
import type { Scenario, ScenarioSettings } from './scenario.ts'
import { failover } from './scenes/failover.ts'
import { hot } from './scenes/hot.ts'
import { interruptions } from './scenes/interruptions.ts'
import { life } from './scenes/life.ts'
import { smooth } from './scenes/smooth.ts'
import { Stage, seconds } from './stage.ts'

const SCENES: readonly Scenario[] = [life, hot, interruptions, smooth, failover]
const USAGE_EXIT = 2

interface Flags {
  readonly megabytes: string
  readonly still: string
  readonly clients: string
  readonly broker?: string
}

const program = new Command()
  .name('npm run demonstrate --')
  .description('Measures scaling and failover on real processes under a checked workload.')
  .argument('[scenes...]', `some of ${SCENES.map(({ name }) => name).join(', ')} (default: all)`)
  .option('--megabytes <number>', 'how much data a cluster grows to, 16 to 4096', '256')
  .option('--still <seconds>', 'how long a balanced cluster must run no operators', '300')
  .option('--clients <number>', '1 to 64', '8')
  .option('--broker <kind>', 'nats (nats-server) or embedded; the former where it is installed')
  .exitOverride()

const print = (line: string): void => void process.stdout.write(`${line}\n`)
const note = (line: string): void => void process.stderr.write(`  (${line})\n`)

// A closed pipe must not prevent cleanup.
process.stdout.on('error', () => {})

try {
  program.parse()
  process.exitCode = await main(program.args, program.opts<Flags>())
} catch (error) {
  if (!(error instanceof CommanderError)) throw error
  process.exitCode = error.exitCode === 0 ? 0 : USAGE_EXIT
}

async function main(names: readonly string[], flags: Flags): Promise<number> {
  const settings: ScenarioSettings = {
    broker: brokerOf(flags.broker),
    megabytes: whole('megabytes', flags.megabytes, 16, 4096),
    stillSeconds: whole('still', flags.still, 1, 3600),
    clients: whole('clients', flags.clients, 1, 64),
  }
  const scenes = names.length === 0 ? SCENES : names.map(sceneOf)
  print(
    `${cpus().length} cores, Node ${process.version}, ${settings.broker}, ${settings.clients} clients beside the stores on one machine`,
  )
  let failed = 0
  for (const scene of scenes) {
    print(`\n## ${scene.name}: ${scene.shows}\n`)
    const startedMs = performance.now()
    const stage = { broker: settings.broker, print, note, ...scene.stage(settings) }
    const failures = await Stage.play(stage, (running) => scene.play(running, settings))
    failed += failures.length
    print(
      `- ${failures.length === 0 ? 'all checks passed' : `${failures.length} checks failed`}, after ${seconds(performance.now() - startedMs)}`,
    )
  }
  return failed === 0 ? 0 : 1
}

function sceneOf(name: string): Scenario {
  const scene = SCENES.find((each) => each.name === name)
  return scene ?? program.error(`there is no scene ${name}; there are ${SCENES.map((each) => each.name).join(', ')}`)
}

function brokerOf(kind: string | undefined): ScenarioSettings['broker'] {
  if (kind === undefined) return findNatsServer() === undefined ? 'embedded' : 'nats-server'
  if (kind === 'nats') return 'nats-server'
  return kind === 'embedded' ? kind : program.error('--broker must be nats or embedded')
}

function whole(name: string, text: string, least: number, most: number): number {
  const value = Number(text)
  if (!Number.isInteger(value) || value < least || value > most)
    program.error(`--${name} must be an integer from ${least} to ${most}, but is ${text}`)
  return value
}
