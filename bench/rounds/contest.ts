/** The options and the course of a command that measures several systems: skip, describe, measure, save and report. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { describeMachine, machineFacts } from '../compare/index.ts'
import { OperatingError } from '../operating-error.ts'
import { durationMs, type RunContext, whole } from '../run/index.ts'
import { type ChildProcesses, withServersAndData } from '../systems/index.ts'
import type { Contender } from './contenders.ts'

const CALLERS_MAX = 10_000
const ROUNDS_MAX = 100

export type Context = Pick<RunContext, 'clock' | 'print'>
export type RoundFlags = Record<'rounds' | 'duration' | 'runIn' | 'dir', string> & { json?: string }

export function addRoundOptions(command: Command): Command {
  return command
    .option('--rounds <n>', 'how often each system is measured with each number of callers; the order rotates', '3')
    .option('-d, --duration <time>', 'duration of each measurement', '8s')
    .option('--run-in <time>', 'load on each system before the first round', '25s')
    .option('--dir <path>', 'parent of the temporary data directory', tmpdir())
    .option('--json <file>', 'also write every round as JSON')
}

export function parseRoundFlags(flags: RoundFlags) {
  return {
    rounds: whole('--rounds', flags.rounds, 1, ROUNDS_MAX),
    durationMs: durationMs('--duration', flags.duration, 1),
    runInMs: durationMs('--run-in', flags.runIn, 0),
  }
}

export function callerCounts(flag: string, list: string): number[] {
  return [...new Set(list.split(',').map((word) => whole(flag, word, 1, CALLERS_MAX)))]
}

interface Contest<Entrant, Result> {
  /** Saved with the results. */
  readonly options: object
  contendersOf(children: ChildProcesses): readonly Entrant[]
  /** Receives only the contenders that are installed. */
  measure(contenders: readonly Entrant[], directory: string): Promise<readonly Result[]>
  report(results: readonly Result[], contenders: readonly Entrant[]): string[]
}

/** `commandLine` is printed with the results. */
export async function runContest<Entrant extends Contender<unknown> & { readonly system: string }, Result>(
  flags: RoundFlags,
  commandLine: string,
  { clock, print }: Context,
  contest: Contest<Entrant, Result>,
): Promise<void> {
  const parent = resolve(flags.dir)
  mkdirSync(parent, { recursive: true })
  const machine = await machineFacts(parent, clock.wallMs())
  await withServersAndData(parent, async (children, directory) => {
    const contenders = contest.contendersOf(children).filter((contender) => {
      const missing = contender.missing()
      if (missing !== undefined) print(`skipping ${contender.system}: ${missing}`)
      return missing === undefined
    })
    if (contenders.length === 0) throw new OperatingError('none of the systems is installed')
    const systems = contenders.map(({ system }) => system)
    const versions = [...new Set(await Promise.all(contenders.map((contender) => contender.version())))]
    const save = (results: readonly Result[]): void => {
      const document = { machine, versions, ...contest.options, systems, results }
      if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(document, null, 2)}\n`)
    }
    // An unwritable file fails before anything is measured.
    save([])
    print([...describeMachine(machine, versions, commandLine), ''].join('\n'))
    const results = await contest.measure(contenders, directory)
    save(results)
    print(['', ...contest.report(results, contenders)].join('\n'))
  })
}
