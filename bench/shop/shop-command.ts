/**
 * The command line of `bench shop`. All systems are loaded first and then measured in turn, in several rounds, so that
 * a change in the machine's speed affects them alike.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { type Clock, SeededRandom } from '../../src/base/index.ts'
import { subset } from '../bulk/index.ts'
import { describeMachine, machineFacts, median, medianWithRange, rotated } from '../compare/index.ts'
import { LatencyRecorder, type LatencySummary } from '../load/index.ts'
import { markdownTable } from '../markdown-table.ts'
import { OperatingError } from '../operating-error.ts'
import { durationMs, type RunContext, whole } from '../run/index.ts'
import { withServersAndData } from '../systems/index.ts'
import { type ConnectedOrders, Shop, WrongResult } from './application.ts'
import { type Contender, contendersOf, DEFAULT_SYSTEMS, SYSTEMS, type SystemName, TWINS } from './contenders.ts'

const ORDERS_PER_CUSTOMER = 25
const ORDERS_MAX = 10_000_000
const CALLERS_MAX = 10_000
const ROUNDS_MAX = 100
const LOAD_CALLERS = 64
const SEED = 1
/** The table gives ratios over those of these systems that were measured. */
const BASELINES: readonly SystemName[] = ['postgres', 'mongodb']

type Flags = Record<'systems' | 'callers' | 'orders' | 'rounds' | 'duration' | 'runIn' | 'dir', string> & {
  json?: string
}
type Context = Pick<RunContext, 'clock' | 'print'>
type Options = ReturnType<typeof parseFlags>

export interface Round {
  /** Failed calls do not count. */
  readonly operationsPerSecond: number
  /** Failed calls count, because their callers have waited too. */
  readonly latency: LatencySummary
  /** The number of failed calls, by error code. */
  readonly errors: Readonly<Record<string, number>>
}

/** Each caller runs one operation after another. Rejects on a wrong result, or if every call fails. */
export async function measureRound(
  shop: Shop,
  callers: number,
  durationMs: number,
  clock: Pick<Clock, 'nowMs'>,
): Promise<Round> {
  const latencies = new LatencyRecorder()
  const errors: Record<string, number> = {}
  const startMs = clock.nowMs()
  let succeeded = 0
  let lastError: unknown
  let wrong: WrongResult | undefined
  const call = async (): Promise<void> => {
    let beganMs = clock.nowMs()
    do {
      try {
        await shop.run(shop.draw())
        succeeded++
      } catch (error) {
        if (error instanceof WrongResult) wrong ??= error
        const code = codeOf(error)
        errors[code] = (errors[code] ?? 0) + 1
        lastError = error
      }
      const nowMs = clock.nowMs()
      latencies.record(nowMs - beganMs)
      beganMs = nowMs
    } while (beganMs - startMs < durationMs && wrong === undefined)
  }
  await Promise.all(Array.from({ length: callers }, call))
  if (wrong !== undefined) throw wrong
  if (succeeded === 0) throw new OperatingError(`every operation failed: ${String(lastError)}`)
  return { operationsPerSecond: (1000 * succeeded) / (clock.nowMs() - startMs), latency: latencies.summary(), errors }
}

function codeOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return 'code' in error ? String(error.code) : error.constructor.name
}

const COLUMNS = ['ops/s', 'p50 ms', 'p99 ms', 'slowest ms', 'errors']

function ratioColumns(baseline: string): string[] {
  return [`ops/s over ${baseline}`, `p99 over ${baseline}`]
}

/** The cells under `COLUMNS`. The rate and the percentiles are medians; the others cover all rounds. */
export function cellsOf(rounds: readonly Round[]): string[] {
  const errors = new Map<string, number>()
  for (const [code, count] of rounds.flatMap((round) => Object.entries(round.errors)))
    errors.set(code, (errors.get(code) ?? 0) + count)
  const milliseconds = (ms = 0): string => medianWithRange([ms], ms < 10 ? 1 : 0)
  return [
    medianWithRange(rounds.map((round) => round.operationsPerSecond)),
    milliseconds(median(rounds.map(({ latency }) => latency.p50Ms))),
    milliseconds(median(rounds.map(({ latency }) => latency.p99Ms))),
    milliseconds(Math.max(...rounds.map(({ latency }) => latency.maxMs))),
    [...errors].map(([code, count]) => `${count} ${code}`).join(', ') || '0',
  ]
}

/** The cells under `ratioColumns`. Each round is compared with the baseline's round of the same number. */
export function ratioCellsOf(rounds: readonly Round[], baseline: readonly Round[]): string[] {
  const ratios = (figure: (round: Round) => number): string => {
    const divisors = baseline.map(figure)
    return medianWithRange(
      rounds.map((round, i) => figure(round) / (divisors[i] ?? Number.NaN)),
      2,
    )
  }
  return [ratios((round) => round.operationsPerSecond), ratios(({ latency }) => latency.p99Ms)]
}

export interface Result {
  readonly system: SystemName
  readonly callers: number
  readonly rounds: Round[]
}

/** `commandLine` is printed with the results. */
export function addShop(program: Command, commandLine: string, context: Context): void {
  program
    .command('shop')
    .description('measure an application with orders and two indexes, beside etcd, PostgreSQL and MongoDB')
    .option(
      '--systems <list>',
      'systems to measure, if they are installed; flotilla-16 and collection-16 have 16 shards',
      DEFAULT_SYSTEMS.join(','),
    )
    .option('--callers <list>', 'numbers of concurrent callers', '1,64,512')
    .option('--orders <n>', 'number of orders, all created before anything is measured', '50000')
    .option('--rounds <n>', 'how often each system is measured with each number of callers; the order rotates', '3')
    .option('-d, --duration <time>', 'duration of each measurement', '8s')
    .option('--run-in <time>', 'load on each system before the first round', '25s')
    .option('--dir <path>', 'parent of the temporary data directory', tmpdir())
    .option('--json <file>', 'also write every round as JSON')
    .action((flags: Flags) => shopCommand(flags, commandLine, context))
}

function parseFlags(flags: Flags) {
  const orders = whole('--orders', flags.orders, ORDERS_PER_CUSTOMER, ORDERS_MAX)
  return {
    systems: subset('--systems', flags.systems, SYSTEMS),
    callers: [...new Set(flags.callers.split(',').map((word) => whole('--callers', word, 1, CALLERS_MAX)))],
    size: { orders, customers: Math.floor(orders / ORDERS_PER_CUSTOMER) },
    rounds: whole('--rounds', flags.rounds, 1, ROUNDS_MAX),
    durationMs: durationMs('--duration', flags.duration, 1),
    runInMs: durationMs('--run-in', flags.runIn, 0),
  }
}

async function shopCommand(flags: Flags, commandLine: string, context: Context): Promise<void> {
  const { clock, print } = context
  const options = parseFlags(flags)
  const parent = resolve(flags.dir)
  mkdirSync(parent, { recursive: true })
  const machine = await machineFacts(parent, clock.wallMs())
  await withServersAndData(parent, async (children, directory) => {
    const contenders = contendersOf(children)
    const systems = options.systems.filter((system) => {
      const missing = contenders[system].missing()
      if (missing !== undefined) print(`skipping ${system}: ${missing}`)
      return missing === undefined
    })
    if (systems.length === 0) throw new OperatingError('none of the systems is installed')
    const versions = [...new Set(await Promise.all(systems.map((system) => contenders[system].version())))]
    const save = (results: readonly Result[]): void => {
      const document = { machine, versions, ...options, systems, results }
      if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(document, null, 2)}\n`)
    }
    // An unwritable file fails before anything is measured.
    save([])
    print([...describeMachine(machine, versions, commandLine), ''].join('\n'))
    const results = await compare(contenders, { ...options, systems }, directory, context)
    save(results)
    print(['', ...tableOf(results, contenders), ...twinTableOf(results, contenders)].join('\n'))
  })
}

async function compare(
  contenders: Record<SystemName, Contender>,
  options: Options,
  directory: string,
  { clock, print }: Context,
): Promise<Result[]> {
  const started: ConnectedOrders[] = []
  const shops: { readonly system: SystemName; readonly shop: Shop }[] = []
  const results: Result[] = []
  try {
    for (const system of options.systems) {
      print(`loading ${system}`)
      const store = await contenders[system].start(directory)
      started.push(store)
      const shop = new Shop(store, options.size, new SeededRandom(SEED))
      await shop.load(LOAD_CALLERS)
      await store.afterLoad?.()
      await measureRound(shop, LOAD_CALLERS, options.runInMs, clock)
      shops.push({ system, shop })
    }
    for (const callers of options.callers) {
      const turns = shops.map(({ system, shop }) => ({ system, shop, rounds: [] as Round[] }))
      for (let number = 0; number < options.rounds; number++) {
        for (const { system, shop, rounds } of rotated(turns, number)) {
          print(`measuring ${system}: callers ${callers}, round ${number + 1}`)
          rounds.push(await measureRound(shop, callers, options.durationMs, clock))
        }
      }
      results.push(...turns.map(({ system, rounds }) => ({ system, callers, rounds })))
    }
    return results
  } finally {
    await Promise.all(started.map((store) => store.close()))
  }
}

function tableOf(results: readonly Result[], contenders: Record<SystemName, Contender>): string[] {
  const baselines = BASELINES.filter((baseline) => results.some(({ system }) => system === baseline))
  const rows = results.map(({ system, callers, rounds }) => {
    const ratios = baselines
      .flatMap((baseline) => results.filter((each) => each.system === baseline && each.callers === callers))
      .flatMap((baseline) => ratioCellsOf(rounds, baseline.rounds))
    return [contenders[system].label, String(callers), ...cellsOf(rounds), ...ratios]
  })
  return markdownTable([
    ['Median (range)', 'callers', ...COLUMNS, ...baselines.flatMap((each) => ratioColumns(contenders[each].label))],
    ...rows,
  ])
}

function twinTableOf(results: readonly Result[], contenders: Record<SystemName, Contender>): string[] {
  const rows = results.flatMap(({ system, callers, rounds }) => {
    const twin = results.find((each) => each.system === TWINS[system] && each.callers === callers)
    return twin === undefined ? [] : [[contenders[system].label, String(callers), ...ratioCellsOf(rounds, twin.rounds)]]
  })
  if (rows.length === 0) return []
  return ['', ...markdownTable([['Median (range)', 'callers', ...ratioColumns('hand-written')], ...rows])]
}
