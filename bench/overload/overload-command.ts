/**
 * `bench overload`: starts a cluster, measures its peak, offers a multiple of it in an open loop, and then half of it.
 */

import { writeFileSync } from 'node:fs'
import type { Clock, Timer } from '../../src/base/index.ts'
import type { LoadResult, ValueKind } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import { createDataSet, type DataSet, type LoadShape, type Measurement, measure, violationsText } from '../run/index.ts'
import { FlotillaSystem, type RunningSystem, residentBytes, withServersAndData } from '../systems/index.ts'

const GOODPUT_MIN = 0.8
/** Rejections must be fast. */
const REFUSAL_P99_MS_MAX = 500
const ACCEPTED_P99_MS_MAX = 1000
/** The allowed growth between the two halves of the overload, above normal heap fluctuation. */
const MEMORY_GROWTH_MAX = 1.15

export interface OverloadOptions {
  /** The offered load as a multiple of the peak. */
  readonly factor: number
  readonly durationMs: number
  readonly peakConnections: number
  /** Bounds the number of requests in flight. */
  readonly connections: number
  readonly readRatio: number
  readonly keyCount: number
  readonly valueBytes: number
  readonly values: ValueKind
  readonly directory: string
  readonly jsonFile: string | undefined
  /** Whether to exit with 1 if a bound is missed. */
  readonly enforce: boolean
}

const PEAK_MS = 10_000
const PEAK_WARM_UP_MS = 5_000
const RECOVERY_MS = 1_000
const AFTER_MS = 5_000
const AFTER_SHARE = 0.5
const TIMEOUT_MS = 10_000
const SAMPLE_MS = 1_000

/** Returns exit code 1 if a read was wrong or, with `enforce`, a bound was missed. */
export async function overloadCommand(
  options: OverloadOptions,
  clock: Clock,
  print: (line: string) => void,
): Promise<number> {
  return await withServersAndData(options.directory, async (children, directory) => {
    const system = new FlotillaSystem(children)
    const missing = system.missing()
    if (missing !== undefined) throw new OperatingError(missing)
    const running = await system.start(directory)
    try {
      return await overload(running, options, clock, print)
    } finally {
      await running.stop()
    }
  })
}

export interface OverloadFigures {
  /** A closed loop with few enough connections to avoid long queues. */
  readonly peak: LoadResult
  readonly overload: LoadResult
  /** Half the peak rate, starting one second after the overload. */
  readonly after: LoadResult
  /** The total RSS of the stores, sampled every second during the overload; empty if unavailable. */
  readonly residentBytes: readonly number[]
}

interface Verdict {
  readonly what: string
  readonly passed: boolean
}

/** The bounds that an overloaded cluster must meet. */
export function verdicts({ peak, overload, after, residentBytes }: OverloadFigures): Verdict[] {
  const goodput = peak.operationsPerSecond === 0 ? 0 : overload.operationsPerSecond / peak.operationsPerSecond
  const refusals = overload.failureLatency
  const accepted = overload.serviceLatency
  const unexpected = Object.keys(overload.errors).filter((code) => code !== 'OVERLOADED')
  const growth = growthOf(residentBytes)
  const lost = after.errorCount
  return [
    {
      what: `goodput ${(goodput * 100).toFixed(0)} % of the peak (at least ${GOODPUT_MIN * 100} %)`,
      passed: goodput >= GOODPUT_MIN,
    },
    {
      what: `accepted requests: p99 ${accepted.p99Ms.toFixed(1)} ms (at most ${ACCEPTED_P99_MS_MAX})`,
      passed: accepted.count > 0 && accepted.p99Ms <= ACCEPTED_P99_MS_MAX,
    },
    {
      what: `refused requests: ${refusals.count}, p99 ${refusals.p99Ms.toFixed(1)} ms (at most ${REFUSAL_P99_MS_MAX})`,
      passed: refusals.p99Ms <= REFUSAL_P99_MS_MAX,
    },
    {
      what:
        unexpected.length === 0 ? 'every failure was a refusal' : `failures beside refusals: ${unexpected.join(', ')}`,
      passed: unexpected.length === 0,
    },
    growth === undefined
      ? { what: 'memory: not known on this system', passed: true }
      : {
          what: `memory: ${((growth - 1) * 100).toFixed(0)} % more in the second half (at most ${((MEMORY_GROWTH_MAX - 1) * 100).toFixed(0)} %)`,
          passed: growth <= MEMORY_GROWTH_MAX,
        },
    {
      what: `one second after: ${lost} failures, p99 ${after.latency.p99Ms.toFixed(1)} ms (none, at most ${ACCEPTED_P99_MS_MAX})`,
      passed: lost === 0 && after.operations > 0 && after.latency.p99Ms <= ACCEPTED_P99_MS_MAX,
    },
  ]
}

/** The ratio of the medians of the two halves, excluding the first samples. */
function growthOf(samples: readonly number[]): number | undefined {
  const settled = samples.slice(Math.floor(samples.length / 6))
  const middle = Math.floor(settled.length / 2)
  const before = median(settled.slice(0, middle))
  const since = median(settled.slice(middle))
  return before === undefined || since === undefined ? undefined : since / before
}

function median(samples: readonly number[]): number | undefined {
  return samples.toSorted((left, right) => left - right)[Math.floor(samples.length / 2)]
}

async function overload(
  running: RunningSystem,
  options: OverloadOptions,
  clock: Clock,
  print: (line: string) => void,
): Promise<number> {
  const data = createDataSet(options.keyCount, 'bench', 'spread', options.valueBytes, 1, options.values)
  const phase = (name: string, shape: PhaseShape): Promise<Measurement> =>
    loadPhase(name, running, data, { ...shape, readRatio: options.readRatio }, clock, print)
  const peak = await phase('peak', {
    lanes: options.peakConnections,
    warmUpMs: PEAK_WARM_UP_MS,
    durationMs: PEAK_MS,
    seed: 1,
  })
  const peakRate = peak.load.operationsPerSecond
  if (peakRate === 0) throw new OperatingError(`nothing succeeded: ${JSON.stringify(peak.load.errors)}`)
  const memory = new MemorySampler(running.pids, clock)
  const lanes = options.connections
  const over = await phase(`${options.factor} x peak`, {
    lanes,
    warmUpMs: 0,
    durationMs: options.durationMs,
    ratePerSecond: peakRate * options.factor,
    seed: 2,
  })
  memory.stop()
  const after = await phase('after', {
    lanes,
    warmUpMs: RECOVERY_MS,
    durationMs: AFTER_MS,
    ratePerSecond: peakRate * AFTER_SHARE,
    seed: 3,
  })
  const figures = {
    peak: peak.load,
    overload: over.load,
    after: after.load,
    residentBytes: memory.samples,
  }
  if (memory.samples.length > 0) {
    const mebibytes = memory.samples.map((bytes) => Math.round(bytes / 1024 / 1024))
    print(`memory       ${mebibytes.join(' ')} MiB, all servers, each second`)
  }
  const results = verdicts(figures)
  for (const { what, passed } of results) print(`${(passed ? 'ok' : 'MISSED').padEnd(6)}  ${what}`)
  if (options.jsonFile !== undefined) {
    writeFileSync(options.jsonFile, `${JSON.stringify({ options, ...figures, verdicts: results }, undefined, 2)}\n`)
  }
  const isWrong = [peak, over, after].some(({ load }) => load.violationCount > 0)
  return isWrong || (options.enforce && results.some(({ passed }) => !passed)) ? 1 : 0
}

type PhaseShape = Pick<LoadShape, 'lanes' | 'warmUpMs' | 'durationMs' | 'ratePerSecond' | 'seed'>

async function loadPhase(
  name: string,
  running: RunningSystem,
  data: DataSet,
  shape: PhaseShape & { readonly readRatio: number },
  clock: Clock,
  print: (line: string) => void,
): Promise<Measurement> {
  const target = running.target('http')
  if (target === undefined) throw new OperatingError('this system has no HTTP')
  const full = { ...shape, distribution: 'uniform' as const, timeoutMs: TIMEOUT_MS }
  const measurement = await measure(target, data, full, running, clock)
  const { load } = measurement
  const requested = (load.operations + load.errorCount) / load.seconds
  print(
    `${name.padEnd(12)} ${Math.round(load.operationsPerSecond)} operations/s of ${Math.round(requested)} asked, ` +
      `p50 ${load.serviceLatency.p50Ms.toFixed(1)} p99 ${load.serviceLatency.p99Ms.toFixed(1)} ms`,
  )
  if (shape.ratePerSecond !== undefined && load.unstarted > 0)
    print(`             ${load.unstarted} more were due and found all ${shape.lanes} connections busy`)
  for (const [code, count] of Object.entries(load.errors)) print(`             ${count} x ${code}`)
  if (load.violationCount > 0) print(`             ${violationsText(load)}`)
  return measurement
}

/** Samples the total RSS of processes every second. */
class MemorySampler {
  readonly samples: number[] = []
  readonly #pids: readonly number[]
  readonly #clock: Clock
  #timer: Timer | undefined

  constructor(pids: readonly number[], clock: Clock) {
    this.#pids = pids
    this.#clock = clock
    this.#arm()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #arm(): void {
    this.#timer = this.#clock.after(SAMPLE_MS, () => {
      const bytes = residentBytes(this.#pids)
      if (bytes === undefined) return
      this.samples.push(bytes)
      this.#arm()
    })
  }
}
