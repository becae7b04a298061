/** `bench compare`: detects the installed systems, runs the rounds and evaluates the ratios. */
import { writeFileSync } from 'node:fs'
import type { Clock } from '../../src/base/index.ts'
import { hasEnoughKeys, invalidReason, KeySpace, type ValueKind } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import { violationsText } from '../run/index.ts'
import {
  type ChildProcesses,
  EtcdSystem,
  FlotillaSystem,
  JetStreamSystem,
  type System,
  withServersAndData,
} from '../systems/index.ts'
import { KEY_LAYOUT, KEY_PREFIX, runComparison } from './comparison.ts'
import { machineFacts } from './machine.ts'
import { medianRows, type Ratio, ratios, type Sample } from './ratios.ts'
import { describeMachine, medianTable, ratioTable } from './table.ts'
import { isWanted, RATIO_RULES, WORKLOADS, type Workload, YCSB_RULES, YCSB_WORKLOADS } from './workloads.ts'

export interface CompareOptions {
  readonly rounds: number
  readonly durationMs: number
  readonly warmUpMs: number
  readonly runInMs: number
  readonly keyCount: number
  readonly valueBytes: number
  readonly values: ValueKind
  /** Defaults to all installed systems except `etcd-json`. */
  readonly systems: readonly string[] | undefined
  /** Defaults to all workloads except YCSB. */
  readonly workloads: readonly string[] | undefined
  readonly directory: string
  readonly jsonFile: string | undefined
  /** Whether to exit with 1 if a bound is missed. */
  readonly enforce: boolean
  /** The command line, for the report. */
  readonly command: string
}

/** The result of an additional measurement. */
export interface Judged {
  /** For the JSON file. */
  readonly report: unknown
  readonly exitCode: number
}

const TIMEOUT_MS = 10_000
const NOT_JUDGED =
  'The goals for many shards, a slow disk, idle shards and failover were not judged: --all-goals adds them.'
const NOTES = [
  'Each system has three members on loopback and uses the same disk. The other systems are paused (SIGSTOP) while it runs.',
  'Each round measures one system right after the other, and the order rotates.',
  'Every system first serves the same load for --run-in on each client type.',
  'A transaction reads its keys and writes them if none has changed. It retries immediately after a conflict.',
  'Flotilla and etcd acknowledge a write when a quorum has fsynced it. JetStream acknowledges from memory and syncs every',
  'two minutes; jetstream-fsync syncs every write. In the HTTP workloads, etcd uses gRPC and etcd-json the JSON gateway.',
  'Ratios are computed per round, and their median is reported. Rounds with wrong reads or over 1% errors are excluded.',
]
const CLIENT_NOTES = [
  "The client workloads use Flotilla's HTTP client and the npm package etcd3, both with their defaults.",
  "These figures include client cost. Flotilla's client batches concurrent calls, and etcd3 does not batch.",
]

/**
 * Returns exit code 1 if Flotilla returned a wrong value, if a system has no valid round of a workload or, with
 * `enforce`, if a bound was missed. `judgeRest` measures the goals that need no other system.
 */
export async function compareCommand(
  options: CompareOptions,
  clock: Clock,
  print: (line: string) => void,
  judgeRest?: () => Promise<Judged>,
): Promise<number> {
  return await withServersAndData(options.directory, async (children, directory) => {
    const systems = installedSystems(children, options, print)
    const workloads = possibleWorkloads(options, print)
    if (systems.length === 0 || workloads.length === 0) return 1
    if (
      workloads.some(usesClient) &&
      systems.some(({ name, accesses }) => name === 'etcd' && !accesses?.includes('client'))
    ) {
      print(
        'skipping etcd in the client workloads: etcd3 is not installed: npm install --no-save etcd3 (or set NODE_PATH)',
      )
    }
    const machine = await machineFacts(directory, clock.wallMs())
    const versions = await Promise.all(systems.map((system) => system.version()))
    for (const line of describeMachine(machine, versions, options.command)) print(line)
    const samples = await runComparison({
      ...options,
      systems,
      workloads,
      timeoutMs: TIMEOUT_MS,
      directory,
      clock,
      onStart: (system) => print(`starting ${system.name}, and warming it up`),
      onSample: (sample) => print(sampleLine(sample, workloads)),
    })
    if (samples.length === 0) throw new OperatingError('none of the selected systems supports the selected workloads')
    const judged = ratios(samples, [...RATIO_RULES, ...YCSB_RULES])
    printTables(samples, judged, workloads, print)
    const names = workloads.map((workload) => workload.name)
    const report = { machine, versions, options, medians: medianRows(samples, names), ratios: judged, samples }
    // Write the report now, because the remaining measurements may fail.
    writeReport(options.jsonFile, report)
    const code = exitCode(samples, judged, options.enforce)
    print(judgeRest === undefined ? NOT_JUDGED : '')
    if (judgeRest === undefined) return code
    const rest = await judgeRest()
    writeReport(options.jsonFile, { ...report, scale: rest.report })
    return Math.max(code, rest.exitCode)
  })
}

function writeReport(file: string | undefined, report: object): void {
  if (file !== undefined) writeFileSync(file, `${JSON.stringify(report, undefined, 2)}\n`)
}

function installedSystems(
  children: ChildProcesses,
  options: CompareOptions,
  print: (line: string) => void,
): readonly System[] {
  const all = [
    new FlotillaSystem(children),
    new EtcdSystem(children),
    new EtcdSystem(children, 'etcd-json'),
    new JetStreamSystem(children),
    new JetStreamSystem(children, 'jetstream-fsync'),
  ]
  const wanted = all.filter((system) => options.systems?.includes(system.name) ?? system.name !== 'etcd-json')
  return wanted.filter((system) => {
    const missing = system.missing()
    if (missing !== undefined) print(`skipping ${system.name}: ${missing}`)
    return missing === undefined
  })
}

function possibleWorkloads(options: CompareOptions, print: (line: string) => void): readonly Workload[] {
  const keys = new KeySpace(options.keyCount, KEY_PREFIX, KEY_LAYOUT)
  return [...WORKLOADS, ...YCSB_WORKLOADS].filter((workload) => {
    const { name, transaction, lanes } = workload
    if (!isWanted(workload, options.workloads)) return false
    if (transaction === undefined || hasEnoughKeys(keys, transaction, lanes)) return true
    print(`skipping ${name}: ${options.keyCount} keys are too few for ${lanes} transactions at a time (--keys)`)
    return false
  })
}

function sampleLine(sample: Sample, workloads: readonly Workload[]): string {
  const title = workloads.find((workload) => workload.name === sample.workload)?.title ?? sample.workload
  const { load } = sample.measurement
  const errors = load.errorCount === 0 ? '' : `, ${load.errorCount} errors`
  const conflicts = load.conflicts === 0 ? '' : `, ${load.conflicts} conflicts`
  const wrong = load.violationCount === 0 ? '' : `, ${violationsText(load)}`
  const place = `${title} ${sample.round + 1}`.padEnd(30)
  return `  ${place} ${sample.system.padEnd(15)} ${Math.round(load.operationsPerSecond)} ops/s, p50 ${load.latency.p50Ms.toFixed(3)} ms${conflicts}${errors}${wrong}`
}

function printTables(
  samples: readonly Sample[],
  judged: readonly Ratio[],
  workloads: readonly Workload[],
  print: (line: string) => void,
): void {
  const names = workloads.map((workload) => workload.name)
  print('')
  for (const line of medianTable(medianRows(samples, names), workloads)) print(line)
  if (judged.length > 0) print('')
  if (judged.length > 0) for (const line of ratioTable(judged, workloads)) print(line)
  print('')
  for (const { system, workload, round, measurement } of samples) {
    const reason = invalidReason(measurement.load)
    if (reason !== undefined) print(`INVALID: ${system}, ${workload}, round ${round + 1}: ${reason}`)
  }
  for (const line of NOTES) print(line)
  if (workloads.some(usesClient)) for (const line of CLIENT_NOTES) print(line)
}

function usesClient({ access }: Workload): boolean {
  return access === 'client'
}

function exitCode(samples: readonly Sample[], judged: readonly Ratio[], enforce: boolean): number {
  const own = samples.filter((sample) => sample.system === 'flotilla')
  if (own.some((sample) => sample.measurement.load.violationCount > 0)) return 1
  const nameOf = ({ system, workload }: Sample): string => `${system} ${workload}`
  const valid = new Set(samples.filter(({ measurement }) => invalidReason(measurement.load) === undefined).map(nameOf))
  if (samples.some((sample) => !valid.has(nameOf(sample)))) return 1
  return enforce && judged.some((ratio) => ratio.passed === false) ? 1 : 0
}
