/**
 * `npm run sim:placement` runs the planners on synthetic clusters until they converge, and reports their moves against
 * a lower bound and the time per round. Exits with 1 if planning does not converge, violates an invariant or repeats a
 * move for the same reason, and with 2 for invalid arguments.
 */
import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { setImmediate } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { cpuMs, threadStopwatch } from './processor-time.ts'
import { type RunReport, runScenario, type Spread } from './run.ts'
import { ALL_SCENARIOS } from './scenarios.ts'
import { type Distribution, type Pause, type RoundSummary, summarize } from './timing.ts'

const MiB = 1 << 20

const SCENARIO_NAMES = ALL_SCENARIOS.map(({ name }) => name)
const OPERATORS_PER_STORE = PLAN_SETTINGS_DEFAULT.limits.operatorsPerStore

const OPTIONS = {
  stores: { type: 'string', default: '50' },
  shards: { type: 'string', default: '5000' },
  scenario: { type: 'string', multiple: true },
  seed: { type: 'string', default: '1' },
  rounds: { type: 'string', default: '20000' },
  'operators-per-store': { type: 'string', default: String(OPERATORS_PER_STORE) },
  json: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
} as const

const USAGE = `Usage: npm run sim:placement -- [options]

  --stores N                number of stores, at least 15 (50)
  --shards N                number of shards; 1,000,000 need several minutes and 3 GiB (5000)
  --scenario NAME           repeatable; defaults to all: ${SCENARIO_NAMES.join(', ')}
  --seed N                  random seed (1)
  --rounds N                maximum number of planning rounds (20000)
  --operators-per-store N   concurrent operators per store (${OPERATORS_PER_STORE})
  --json                    print one line of JSON per scenario

Exit codes: 0 success, 1 violated invariant, repeated move or no convergence, 2 invalid arguments.`

function readFlags(): ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values'] | string {
  try {
    return parseArgs({ options: OPTIONS }).values
  } catch (error) {
    // The parser's message identifies the unknown flag or missing value.
    return error instanceof TypeError ? error.message : String(error)
  }
}

async function main(): Promise<number> {
  const values = readFlags()
  if (typeof values === 'string') {
    console.error(`${values}\n\n${USAGE}`)
    return 2
  }
  if (values.help) {
    console.log(USAGE)
    return 0
  }
  const numbers = {
    stores: Number(values.stores),
    shards: Number(values.shards),
    seed: Number(values.seed),
    roundsMax: Number(values.rounds),
    operatorsPerStore: Number(values['operators-per-store']),
  }
  const scenarios = ALL_SCENARIOS.filter(({ name }) => values.scenario === undefined || values.scenario.includes(name))
  const unknown = values.scenario?.filter((name) => !SCENARIO_NAMES.some((known) => known === name)) ?? []
  if (
    unknown.length > 0 ||
    !Object.values(numbers).every((number) => Number.isSafeInteger(number)) ||
    numbers.stores < 15 ||
    numbers.shards < 1
  ) {
    console.error(
      `numeric options must be integers, with at least 15 stores and 1 shard; scenarios must be among ${SCENARIO_NAMES.join(', ')}`,
    )
    return 2
  }
  let isGood = true
  for (const scenario of scenarios) {
    const stopwatches = { stopwatch: () => performance.now(), cpuMs, threadMs: threadStopwatch() ?? cpuMs }
    const pauses: Pause[] = []
    const note = (entries: readonly PerformanceEntry[]): void => {
      for (const { startTime, duration } of entries) pauses.push({ fromMs: startTime, ms: duration })
    }
    const observer = new PerformanceObserver((list) => note(list.getEntries()))
    observer.observe({ entryTypes: ['gc'] })
    const { report, times } = runScenario(scenario, { ...numbers, ...stopwatches })
    // Garbage collection entries are delivered only after yielding to the event loop.
    await setImmediate()
    await setImmediate()
    observer.disconnect()
    const rounds = summarize(times, pauses)
    if (values.json) console.log(JSON.stringify({ ...numbers, ...report, rounds, rssBytes: process.memoryUsage().rss }))
    else print(report, rounds, scenario.description)
    isGood &&= (report.movedAgain.length === 0 || scenario.mayMoveAgain === true) && report.isQuiet
    isGood &&= report.violations.length === 0
  }
  return isGood ? 0 : 1
}

function print(report: RunReport, rounds: RoundSummary, description: string): void {
  const ratio = report.movesMin > 0 ? `${(report.moves / report.movesMin).toFixed(2)} times the bound` : 'none needed'
  const schedulers = Object.entries(report.byScheduler).map(([name, count]) => `${name} ${count}`)
  console.log(`\n${report.scenario}: ${description}`)
  console.log(
    `  ${report.isQuiet ? 'converged' : 'NOT converged'} after ${report.rounds} rounds; operators: ${schedulers.join(', ') || 'none'}`,
  )
  console.log(
    `  replica moves ${report.moves}, lower bound ${report.movesMin} (${ratio}); transfers ${report.transfers}, splits ${report.splits}, merges ${report.merges}`,
  )
  console.log(
    `  moved a second time for the same reason: ${report.movedAgain.length}${report.movedAgain
      .slice(0, 3)
      .map((what) => `\n    ${what}`)
      .join('')}`,
  )
  console.log(
    `  spread: replicas ${text(report.replicas)}, MiB ${text(report.bytes, MiB)}, leaders ${text(report.leaders)}, requests/s ${text(report.ops)}, peers ${text(report.peers)}`,
  )
  for (const violation of report.violations) console.log(`  VIOLATION in ${violation}`)
  const { outside } = report
  console.log(
    `  stores beyond the tolerance: ${outside.replicas} by replicas, ${outside.bytes} by bytes, ${outside.leaders} by leaders; hot: ${report.hot}`,
  )
  console.log(`  planning thread CPU time per round, without GC pauses: ${ms(rounds.planningMs)}`)
  console.log(`    with pauses: ${ms(rounds.threadMs)}; pauses: ${ms(rounds.pauseMs)}`)
  console.log(`    all threads of the process: ${ms(rounds.cpuMs)}; wall clock: ${ms(rounds.wallMs)}`)
  for (const { round, cpuMs, threadMs, pauseMs, bySchedulerMs } of rounds.longest) {
    const most = Object.entries(bySchedulerMs)
      .sort(([, a], [, b]) => b - a)
      .slice(0, 3)
      .map(([name, taken]) => `${name} ${taken.toFixed(1)}`)
    console.log(
      `    round ${round}: ${threadMs.toFixed(1)} ms, pauses ${pauseMs.toFixed(1)}, all threads ${cpuMs.toFixed(1)}, slowest schedulers: ${most.join(', ')}`,
    )
  }
  console.log(`  built in ${Math.round(report.buildMs)} ms; memory ${Math.round(process.memoryUsage().rss / MiB)} MiB`)
}

function ms({ mean, p99, max }: Distribution): string {
  return `${mean.toFixed(1)} ms on average, p99 ${p99.toFixed(1)}, max ${max.toFixed(1)}`
}

function text({ min, mean, max }: Spread, unit = 1): string {
  return `${Math.round(min / unit)} to ${Math.round(max / unit)} (mean ${(mean / unit).toFixed(1)})`
}

process.exitCode = await main()
