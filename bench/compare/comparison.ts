/**
 * Runs the rounds of a comparison. All systems start empty and are warmed up. Then only the measured system runs, and
 * the others are paused. Machine speed can change by a factor of two within minutes, so each round measures a workload
 * on all systems back to back, in rotating order. Cold-start workloads run last, with a fresh start per measurement.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { assert, type Clock, sleep } from '../../src/base/index.ts'
import type { KeyDistribution, KeyLayout, ValueKind } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import {
  createDataSet,
  type DataSet,
  type Measurement,
  measure,
  measureTransactions,
  measureYcsb,
  preload,
  preloadInBatches,
} from '../run/index.ts'
import type { Access, RunningSystem, System } from '../systems/index.ts'
import type { Sample } from './ratios.ts'
import type { Workload } from './workloads.ts'

export interface ComparisonOptions {
  readonly systems: readonly System[]
  readonly workloads: readonly Workload[]
  readonly rounds: number
  readonly durationMs: number
  readonly warmUpMs: number
  /** The duration of the initial mixed load, per access method. */
  readonly runInMs: number
  readonly keyCount: number
  readonly valueBytes: number
  readonly values: ValueKind
  readonly timeoutMs: number
  /** Must exist. Each system gets a temporary subdirectory. */
  readonly directory: string
  readonly clock: Clock
  readonly onSample: (sample: Sample) => void
  readonly onStart: (system: System) => void
}

/** The time allowed to serve again after a pause, which may require reconnects. */
const RESUME_MS_MAX = 30_000
const RESUME_RETRY_MS = 100
const RESUME_OPERATIONS = 64
const RESUME_TIMEOUT_MS = 1_000
export const KEY_PREFIX = 'bench'
export const KEY_LAYOUT: KeyLayout = 'spread'
const DISTRIBUTION: KeyDistribution = 'uniform'
const RUN_IN_LANES = 64
/** Larger data sets are loaded in batches. */
const SINGLE_PUT_KEYS_MAX = 10_000
/** Long enough to show warm-up. Rounds are few, because each needs a fresh start. */
const COLD_MS = 10_000
const COLD_ROUNDS_MAX = 2

interface Contender {
  readonly system: System
  readonly running: RunningSystem
  readonly data: DataSet
}

/** Rejects if a system fails to start, exits or does not resume, because partial results would mislead. */
export async function runComparison(options: ComparisonOptions): Promise<Sample[]> {
  const contenders: Contender[] = []
  const samples: Sample[] = []
  try {
    const warm = options.workloads.filter(({ isCold }) => !isCold)
    for (const system of systemsFor(warm, options)) {
      options.onStart(system)
      contenders.push(await enter(system, options))
    }
    for (const workload of warm) {
      const able = contenders.filter(({ running }) => canServe(running, workload))
      for (let round = 0; round < options.rounds; round++) {
        for (const contender of rotated(able, round)) {
          const sample = await take(contender, workload, round, options)
          samples.push(sample)
          options.onSample(sample)
        }
      }
    }
  } finally {
    for (const { running } of contenders) await running.stop()
  }
  for (const workload of options.workloads.filter(({ isCold }) => isCold)) {
    for (let round = 0; round < Math.min(options.rounds, COLD_ROUNDS_MAX); round++) {
      for (const system of rotated(systemsFor([workload], options), round)) {
        const sample = await takeCold(system, workload, round, options)
        if (sample === undefined) continue
        samples.push(sample)
        options.onSample(sample)
      }
    }
  }
  return samples
}

function systemsFor(workloads: readonly Workload[], { systems }: ComparisonOptions): System[] {
  return systems.filter(({ accesses }) => workloads.some(({ access }) => accesses?.includes(access) ?? true))
}

export function rotated<T>(items: readonly T[], by: number): T[] {
  const start = items.length === 0 ? 0 : by % items.length
  return [...items.slice(start), ...items.slice(0, start)]
}

/** Starts, preloads and warms up a system, then pauses it. */
async function enter(system: System, options: ComparisonOptions): Promise<Contender> {
  const directory = join(options.directory, system.name)
  // Remove the data of an earlier start.
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory)
  const running = await system.start(directory)
  try {
    // All access methods use the same keys, so they share one ledger.
    const data = createDataSet(options.keyCount, KEY_PREFIX, KEY_LAYOUT, options.valueBytes, 1, options.values)
    await preloadKeys(running, data, options)
    if (options.runInMs > 0) await runIn(running, data, options)
    running.pause()
    return { system, running, data }
  } catch (error) {
    await running.stop()
    throw error
  }
}

async function take(
  { system, running, data }: Contender,
  workload: Workload,
  round: number,
  options: ComparisonOptions,
): Promise<Sample> {
  running.resume()
  await untilServing(running, workload, data, options)
  const measurement = await load(running, data, workload, round, options)
  running.pause()
  return { round, system: system.name, workload: workload.name, measurement }
}

function canServe(running: RunningSystem, { access, transaction }: Workload): boolean {
  const knows = transaction === undefined || running.transactionTarget !== undefined
  return knows && running.target(access) !== undefined
}

async function load(
  running: RunningSystem,
  data: DataSet,
  workload: Workload,
  round: number,
  options: ComparisonOptions,
): Promise<Measurement> {
  const shape = { ...workload, ...options, distribution: DISTRIBUTION, seed: seedOf(workload, round) }
  const { transaction, ycsb: mix } = workload
  if (transaction !== undefined) {
    const target = running.transactionTarget?.()
    assert(target !== undefined, 'a system lost its transactions')
    return await measureTransactions(target, data, { ...shape, transaction }, running, options.clock)
  }
  const target = running.target(workload.access)
  assert(target !== undefined, 'a system lost one of its accesses')
  if (mix !== undefined) return await measureYcsb(target, data, { ...shape, mix }, running, options.clock)
  return await measure(target, data, shape, running, options.clock)
}

/** Measures a system directly after preloading. Undefined if it lacks the access method. */
async function takeCold(
  system: System,
  workload: Workload,
  round: number,
  options: ComparisonOptions,
): Promise<Sample | undefined> {
  const entered = await enter(system, { ...options, runInMs: 0 })
  try {
    const cold = { ...options, warmUpMs: 0, durationMs: COLD_MS }
    return canServe(entered.running, workload) ? await take(entered, workload, round, cold) : undefined
  } finally {
    await entered.running.stop()
  }
}

/** Retries a few writes until all succeed. */
async function untilServing(
  running: RunningSystem,
  { access }: Workload,
  data: DataSet,
  options: ComparisonOptions,
): Promise<void> {
  const deadlineMs = options.clock.nowMs() + RESUME_MS_MAX
  const shape = {
    lanes: 8,
    readRatio: 0,
    distribution: DISTRIBUTION,
    seed: 0,
    warmUpMs: 0,
    durationMs: RESUME_TIMEOUT_MS,
  }
  const limits = { timeoutMs: RESUME_TIMEOUT_MS, operationsMax: RESUME_OPERATIONS }
  for (let reason = ''; ;) {
    const target = running.target(access)
    assert(target !== undefined, 'a system lost one of its accesses')
    try {
      const { load } = await measure(target, data, { ...shape, ...limits }, NO_SERVERS, options.clock)
      if (load.errorCount === 0 && load.operations > 0) return
      reason = JSON.stringify(load.errors)
    } catch (error) {
      // No connection yet.
      reason = String(error)
    }
    // `resume` throws if a process has exited.
    running.resume()
    if (options.clock.nowMs() > deadlineMs)
      throw new OperatingError(`a system does not serve ${RESUME_MS_MAX / 1000} s after a pause: ${reason}`)
    await sleep(options.clock, RESUME_RETRY_MS)
  }
}

const NO_SERVERS = { pids: [], metricsUrls: [] }

/**
 * Warms up the JIT, caches and files, so that the first workload is not penalised and results reflect a long-running
 * server.
 */
async function runIn(running: RunningSystem, data: DataSet, options: ComparisonOptions): Promise<void> {
  const warm = options.workloads.filter(({ isCold }) => !isCold)
  const runIns = new Map<string, Workload>()
  // One per access method, per kind of transaction and for scans, because they use different code paths.
  for (const workload of warm) {
    const place = workload.transaction?.place
    const lanes = place === undefined ? RUN_IN_LANES : workload.lanes
    const kind = `${workload.access} ${place} ${workload.ycsb?.read === 'scan'}`
    // Use the first of each kind. Hot-key workloads are too slow to warm anything up.
    if (!runIns.has(kind)) runIns.set(kind, { ...workload, lanes, readRatio: 0.5 })
  }
  const times = { warmUpMs: 0, durationMs: options.runInMs }
  for (const workload of runIns.values())
    if (canServe(running, workload)) await load(running, data, workload, options.rounds, { ...options, ...times })
}

/** All systems get the same key sequence. It differs between measurements, which would otherwise find it cached. */
function seedOf({ name }: Workload, round: number): number {
  return crc32(`${name} ${round}`) >>> 1
}

async function preloadKeys(running: RunningSystem, data: DataSet, options: ComparisonOptions): Promise<void> {
  if (running.batchWriter !== undefined && options.keyCount > SINGLE_PUT_KEYS_MAX)
    return await preloadInBatches(await running.batchWriter(), data, options.clock)
  const accesses: readonly Access[] = ['http', 'native']
  const target = accesses.map((access) => running.target(access)).find((candidate) => candidate !== undefined)
  assert(target !== undefined, 'a system without any access')
  const loaded = await preload(target, data, options.timeoutMs, options.clock)
  if (loaded.operations < options.keyCount) {
    throw new OperatingError(
      `only ${loaded.operations} of ${options.keyCount} keys preloaded: ${JSON.stringify(loaded.errors)}`,
    )
  }
}
