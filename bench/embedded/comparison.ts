/** Measures both systems in alternating order, so that a change in the machine's speed affects them alike. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import { median, rotated } from '../compare/index.ts'
import type { ChildProcesses } from '../systems/index.ts'
import { SYSTEMS, type SystemName } from './databases.ts'
import { Application, runScript, type ScriptResult } from './processes.ts'
import { WORKLOADS, type WorkloadName } from './workloads.ts'

export interface ComparisonOptions {
  readonly documents: number
  readonly rounds: number
  readonly durationMs: number
  readonly warmUpMs: number
  /** The pause after the load, in which flushes and compactions finish. */
  readonly idleMs: number
}

/** One value per round. */
type Samples<T> = Record<SystemName, T[]>

export interface Result {
  readonly name: string
  readonly title: string
  readonly samples: Samples<number>
  /** Flotilla's value divided by that of `classic-level`, for each round. */
  readonly ratios: readonly number[]
  readonly medianRatio: number
}

export async function compareEmbedded(
  children: ChildProcesses,
  directory: string,
  options: ComparisonOptions,
  report: (result: Result) => void,
): Promise<void> {
  const scripts = (nameOf: (round: number) => string): Promise<Samples<ScriptResult>> =>
    alternate(options.rounds, (system, round) => runScript(children, system, join(directory, system + nameOf(round))))
  const elapsedMs = (script: ScriptResult): number => script.elapsedMs

  const created = await scripts((round) => `-${round}`)
  report(resultOf('script-new', 'Script on a new directory, ms', created, elapsedMs))
  const reopened = await scripts((round) => `-${round}`)
  report(resultOf('script-existing', 'Script on an existing directory, ms', reopened, elapsedMs))
  report(resultOf('memory', 'Resident memory of that script, MB', reopened, (script) => script.residentBytes / 1e6))
  await compareRates((system) => join(directory, `${system}-loaded`), options, report)
  const title = `Script on ${options.documents.toLocaleString('en-US')} documents, ms`
  report(resultOf('script-loaded', title, await scripts(() => '-loaded'), elapsedMs))
}

async function compareRates(
  dataOf: (system: SystemName) => string,
  { documents, rounds, durationMs, warmUpMs, idleMs }: ComparisonOptions,
  report: (result: Result) => void,
): Promise<void> {
  const applications = new Map<SystemName, Application>()
  try {
    for (const system of SYSTEMS) {
      const application = new Application(system, dataOf(system), documents)
      applications.set(system, application)
      await application.loaded
    }
    await sleep(idleMs)
    for (const workload of Object.keys(WORKLOADS) as WorkloadName[]) {
      const rates = await alternate(rounds, (system) =>
        present(applications.get(system), 'the process of a system').measure({ workload, warmUpMs, durationMs }),
      )
      report(resultOf(workload, WORKLOADS[workload].title, rates, (rate) => rate))
    }
    for (const application of applications.values()) await application.close()
  } finally {
    for (const application of applications.values()) application.kill()
  }
}

async function alternate<T>(
  rounds: number,
  run: (system: SystemName, round: number) => Promise<T>,
): Promise<Samples<T>> {
  const samples: Samples<T> = { flotilla: [], 'classic-level': [] }
  for (let round = 0; round < rounds; round++)
    for (const system of rotated(SYSTEMS, round)) samples[system].push(await run(system, round))
  return samples
}

function resultOf<T>(name: string, title: string, measured: Samples<T>, figure: (sample: T) => number): Result {
  const flotilla = measured.flotilla.map(figure)
  const level = measured['classic-level'].map(figure)
  const ratios = flotilla.map((value, round) => value / (level[round] as number))
  const medianRatio = present(median(ratios), 'the median of at least one round')
  return { name, title, samples: { flotilla, 'classic-level': level }, ratios, medianRatio }
}
