/**
 * Measures the cost of a native put in clusters of different sizes. On one machine, more stores add no cores, so CPU time
 * per put stands in for throughput. Clusters are measured in alternation while the others are paused, as in `compare`.
 */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { type Clock, present } from '../../src/base/index.ts'
import { rotated } from '../compare/index.ts'
import { invalidReason, type LoadResult } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import { createDataSet, type DataSet, type LoadShape, measure, preload } from '../run/index.ts'
import { type ChildProcesses, FlotillaSystem, type RunningFlotilla } from '../systems/index.ts'
import { type Costs, costsOf, mapCosts } from './cost-counters.ts'

export interface ScaleOutOptions {
  /** In ascending order. The first is the baseline. */
  readonly storeCounts: readonly number[]
  readonly brokerCounts: readonly number[]
  readonly rounds: number
  readonly durationMs: number
  /** For the largest cluster. Others get a share by size, so that V8 sees as many puts in each store. */
  readonly runInMs: number
  readonly keyCount: number
  readonly valueBytes: number
  readonly directory: string
}

export interface ScaleOutSample {
  readonly round: number
  readonly stores: number
  readonly brokers: number
  readonly lanes: number
  readonly putsPerSecond: number
  readonly perPut: Costs
}

interface Cluster {
  readonly running: RunningFlotilla
  readonly data: DataSet
  readonly clock: Clock
}

/** The proportions of a default cluster under `compare`. */
const SHARDS_PER_STORE = 8 / 3
const LANES_PER_STORE = 64 / 3
const RESUME_MS = 1_000
const TIMEOUT_MS = 10_000
const READ_BACK_MS_MAX = 600_000

/** The number of puts in flight when the load grows with the cluster. */
export function proportionalLanes(stores: number): number {
  return Math.round(stores * LANES_PER_STORE)
}

/** Rejects if puts fail, or if any key reads back wrong afterwards. */
export async function measureScaleOut(
  children: ChildProcesses,
  options: ScaleOutOptions,
  clock: Clock,
  print: (line: string) => void,
): Promise<ScaleOutSample[]> {
  if (process.platform !== 'linux')
    throw new OperatingError('the scale-out part requires Linux, because it reads /proc')
  const samples: ScaleOutSample[] = []
  for (const brokers of options.brokerCounts) {
    const clusters: Cluster[] = []
    for (const stores of options.storeCounts) {
      print(`  starting and warming up: stores ${stores}, brokers ${brokers}`)
      const shape = { stores, brokers, shards: Math.round(stores * SHARDS_PER_STORE), splitsByLoad: false }
      clusters.push(await start(new FlotillaSystem(children, shape), options, clock))
    }
    for (let round = 0; round < options.rounds; round++)
      for (const cluster of rotated(clusters, round)) samples.push(...(await measureRound(cluster, round, options)))
    for (const cluster of clusters) await verifyAndKill(cluster)
  }
  return samples
}

async function start(system: FlotillaSystem, options: ScaleOutOptions, clock: Clock): Promise<Cluster> {
  const running = await system.start(mkdtempSync(join(options.directory, 'cluster-')))
  const cluster = { running, clock, data: createDataSet(options.keyCount, 'bench', 'spread', options.valueBytes, 1) }
  const stores = running.stores.length
  const durationMs = (options.runInMs * stores) / Math.max(...options.storeCounts)
  await preload(present(running.target('native'), 'the native target'), cluster.data, TIMEOUT_MS, clock)
  await load(cluster, { lanes: proportionalLanes(stores), durationMs })
  running.pause()
  return cluster
}

async function measureRound(cluster: Cluster, round: number, options: ScaleOutOptions): Promise<ScaleOutSample[]> {
  const { running } = cluster
  const stores = running.stores.length
  const samples: ScaleOutSample[] = []
  running.resume()
  await load(cluster, { lanes: proportionalLanes(stores), durationMs: RESUME_MS })
  for (const lanes of new Set([Math.min(...options.storeCounts), stores].map(proportionalLanes))) {
    const [costs, result] = await costsOf(running, () => load(cluster, { lanes, durationMs: options.durationMs }))
    requireValid(result, stores)
    // The costs include the puts that were still in flight at the end of the window.
    const perPut = mapCosts((name) => costs[name] / result.putLatency.count)
    samples.push({
      round,
      stores,
      brokers: running.brokers.length,
      lanes,
      putsPerSecond: result.operationsPerSecond,
      perPut,
    })
  }
  running.pause()
  return samples
}

async function verifyAndKill(cluster: Cluster): Promise<void> {
  const { stores, brokers } = cluster.running
  cluster.running.resume()
  const everyKey = { readRatio: 1, distribution: 'sequential', operationsMax: cluster.data.keys.count } as const
  const lanes = proportionalLanes(stores.length)
  requireValid(await load(cluster, { ...everyKey, lanes, durationMs: READ_BACK_MS_MAX }), stores.length)
  await Promise.all([...stores, ...brokers].map((child) => child.kill()))
}

function requireValid(result: LoadResult, stores: number): void {
  const reason = result.latency.count === 0 ? 'no operation succeeded' : invalidReason(result)
  if (reason !== undefined) throw new OperatingError(`the measurement with ${stores} stores is invalid: ${reason}`)
}

async function load(
  { running, data, clock }: Cluster,
  shape: Partial<LoadShape> & Pick<LoadShape, 'lanes' | 'durationMs'>,
): Promise<LoadResult> {
  const puts = { readRatio: 0, distribution: 'uniform', seed: 1, warmUpMs: 0, timeoutMs: TIMEOUT_MS } as const
  const target = present(running.target('native'), 'the native target')
  return (await measure(target, data, { ...puts, ...shape }, { pids: [], metricsUrls: [] }, clock)).load
}
