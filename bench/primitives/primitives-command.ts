/** Measures one system after the other, and ends with a table of operations per second. */
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { subset } from '../bulk/index.ts'
import { medianWithRange } from '../compare/index.ts'
import { markdownTable } from '../markdown-table.ts'
import { whole } from '../run/index.ts'
import { withServersAndData } from '../systems/index.ts'
import { startEtcd } from './etcd.ts'
import { startFlotilla } from './flotilla.ts'
import { startRedis } from './redis.ts'
import { LARGE_WORKLOADS, type Measurement, measure, WORKLOADS } from './workload.ts'

const STARTERS = { flotilla: startFlotilla, etcd: startEtcd, redis: startRedis }
const SYSTEMS = ['flotilla', 'etcd', 'redis'] as const

type Flags = Record<'systems' | 'workloads' | 'callers' | 'seconds' | 'rounds' | 'dir', string> & { warmUp?: string }

export function addPrimitives(program: Command, print: (line: string) => void): void {
  program
    .command('primitives')
    .description('measure counters, lock handoff, queues and state machines under contention, beside etcd and Redis')
    .option('--systems <list>', 'systems to measure', SYSTEMS.join(','))
    .option('--workloads <list>', `workloads to run; also ${LARGE_WORKLOADS.join(',')}`, WORKLOADS.join(','))
    .option('--callers <n>', 'concurrent callers', '50')
    .option('--rounds <n>', 'number of measurements, whose median and range are printed', '1')
    .option('--seconds <n>', 'duration of each measurement', '5')
    .option('--warm-up <n>', 'seconds of load before the first round; as many as --seconds by default')
    .option('--dir <path>', 'directory for temporary data', tmpdir())
    .action((flags: Flags) => run(flags, print))
}

async function run(flags: Flags, print: (line: string) => void): Promise<void> {
  const systems = subset('--systems', flags.systems, SYSTEMS)
  const rows = subset('--workloads', flags.workloads, [...WORKLOADS, ...LARGE_WORKLOADS]).map((name) => ({
    name,
    cells: [] as string[],
  }))
  const callers = whole('--callers', flags.callers, 1, 1_000)
  const rounds = whole('--rounds', flags.rounds, 1, 100)
  const durationMs = 1000 * whole('--seconds', flags.seconds, 1, 3_600)
  const warmUpMs = 1000 * whole('--warm-up', flags.warmUp ?? flags.seconds, 1, 3_600)
  const header = [`Operations/s, ${callers} callers`]
  await withServersAndData(resolve(flags.dir), async (children, directory) => {
    for (const system of systems) {
      const { label, workloads, stop } = await STARTERS[system](children, directory, callers)
      header.push(label)
      try {
        for (const { name, cells } of rows) {
          const workload = workloads[name]
          cells.push(
            workload === undefined ? '' : format(await measure(workload, callers, durationMs, warmUpMs, rounds)),
          )
          if (workload !== undefined) print(`${system} ${name}: ${cells.at(-1)}`)
        }
      } finally {
        await stop()
      }
    }
  })
  print(['', ...markdownTable([header, ...rows.map(({ name, cells }) => [name, ...cells])])].join('\n'))
}

function format({ rates, succeeded, failed }: Measurement): string {
  const rate = medianWithRange(rates)
  return failed === 0 ? rate : `${rate} (${failed} of ${succeeded + failed} calls failed)`
}
