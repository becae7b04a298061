/** The command line of `bench features`. It ends with a table of the CPU time of each workload through each interface. */
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import { type Client, connect, openStore } from '../../src/index.ts'
import { subset } from '../bulk/index.ts'
import { describeMachine, machineFacts, medianWithRange } from '../compare/index.ts'
import { markdownTable } from '../markdown-table.ts'
import { OperatingError } from '../operating-error.ts'
import { decimal, durationMs, whole } from '../run/index.ts'
import { type ChildProcesses, cpuMsOf, FlotillaSystem, withServersAndData } from '../systems/index.ts'
import { WORKLOADS, type Workload, type WorkloadName } from './workloads.ts'

const SCALE_MIN = 0.01
const SCALE_MAX = 100
const ROUNDS_MAX = 100
const WORKLOAD_NAMES = Object.keys(WORKLOADS) as WorkloadName[]
const INTERFACE_NAMES = ['http', 'embedded'] as const

type InterfaceName = (typeof INTERFACE_NAMES)[number]
type Flags = Record<'workloads' | 'interfaces' | 'scale' | 'rounds' | 'idle' | 'dir', string> & { json?: string }
type Print = (line: string) => void

export interface Result {
  readonly workload: WorkloadName
  readonly interface: InterfaceName
  readonly units: number
  /** For each round, the CPU time of all processes per unit. */
  readonly cpuMicroseconds: readonly number[]
}

/** A client of an empty store. */
interface Connection extends AsyncDisposable {
  readonly db: Client
  /** The CPU time of the other processes so far. */
  serversCpuMs(): number
}

interface Interface {
  readonly label: string
  open(children: ChildProcesses, directory: string): Promise<Connection>
}

const INTERFACES: Record<InterfaceName, Interface> = {
  http: {
    label: '`connect` over HTTP',
    async open(children, directory) {
      const system = new FlotillaSystem(children, { stores: 1, shards: 1 })
      const missing = system.missing()
      if (missing !== undefined) throw new OperatingError(missing)
      const running = await system.start(directory)
      const db = await connect(running.metricsUrls.map((url) => new URL(url).origin).join(','))
      return {
        db,
        serversCpuMs() {
          const cpuMs = cpuMsOf(running.pids)
          if (cpuMs === undefined) throw new OperatingError('a server has exited, or this system has no /proc')
          return cpuMs
        },
        [Symbol.asyncDispose]: () => db.close().finally(running.stop),
      }
    },
  },
  embedded: {
    label: '`openStore`',
    async open(_, directory) {
      const db = await openStore(directory)
      return { db, serversCpuMs: () => 0, [Symbol.asyncDispose]: () => db.close() }
    },
  },
}

/** `commandLine` is printed with the results. */
export function addFeatures(program: Command, commandLine: string, print: Print): void {
  program
    .command('features')
    .description('measure the CPU time of index builds, clears, purges, counts and short snapshots')
    .option('--workloads <list>', 'workloads to run', WORKLOAD_NAMES.join(','))
    .option('--interfaces <list>', 'interfaces to call', INTERFACE_NAMES.join(','))
    .option('--scale <factor>', 'multiplies the size of each workload', '1')
    .option('--rounds <n>', 'number of measurements, after one that warms up', '3')
    .option('--idle <time>', 'pause between writing the data and each measurement', '2s')
    .option('--dir <path>', 'parent of the temporary data directory', tmpdir())
    .option('--json <file>', 'also write every round as JSON')
    .action((flags: Flags) => featuresCommand(flags, commandLine, print))
}

async function featuresCommand(flags: Flags, commandLine: string, print: Print): Promise<void> {
  const workloads = subset('--workloads', flags.workloads, WORKLOAD_NAMES)
  const interfaces = subset('--interfaces', flags.interfaces, INTERFACE_NAMES)
  const scale = decimal('--scale', flags.scale, SCALE_MIN, SCALE_MAX)
  const rounds = whole('--rounds', flags.rounds, 1, ROUNDS_MAX)
  const idleMs = durationMs('--idle', flags.idle, 0)
  const unitsOf = (workload: WorkloadName): number => Math.round(scale * WORKLOADS[workload].units)
  const parent = resolve(flags.dir)
  mkdirSync(parent, { recursive: true })
  const machine = await machineFacts(parent, Date.now())
  const results: Result[] = []
  const save = (): void => {
    if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify({ machine, results }, null, 2)}\n`)
  }
  // An unwritable file fails before anything is measured.
  save()
  await withServersAndData(parent, async (children, directory) => {
    print([...describeMachine(machine, [await new FlotillaSystem(children).version()], commandLine), ''].join('\n'))
    for (const name of interfaces) {
      await using connection = await INTERFACES[name].open(children, mkdtempSync(join(directory, `${name}-`)))
      for (const workload of workloads) {
        print(`measuring ${workload}: ${name}`)
        const units = unitsOf(workload)
        const all: number[] = []
        for (let round = 0; round <= rounds; round++)
          all.push(await measure(connection, WORKLOADS[workload], `${workload}-${round}`, units, idleMs))
        results.push({ workload, interface: name, units, cpuMicroseconds: all.slice(1) })
        save()
      }
    }
  })
  const rows = workloads.map((workload) => [
    WORKLOADS[workload].title,
    unitsOf(workload).toLocaleString('en-US'),
    ...results.filter((each) => each.workload === workload).map((each) => medianWithRange(each.cpuMicroseconds, 1)),
  ])
  const header = ['µs of CPU time, median (range)', 'size', ...interfaces.map((name) => INTERFACES[name].label)]
  print(['', ...markdownTable([header, ...rows])].join('\n'))
}

/** Returns the microseconds of CPU time per unit. */
async function measure(
  { db, serversCpuMs }: Connection,
  workload: Workload,
  name: string,
  units: number,
  idleMs: number,
): Promise<number> {
  const { run, verify } = await workload.prepare(db, name, units)
  await sleep(idleMs)
  const startMs = serversCpuMs()
  const start = process.cpuUsage()
  const result = await run()
  const { user, system } = process.cpuUsage(start)
  const serversMs = serversCpuMs() - startMs
  await verify(result)
  return (user + system + 1000 * serversMs) / units
}
