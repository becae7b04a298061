/** Measures one load and its server-side costs, for `bench run` and `compare`. */
import type { Clock } from '../../src/base/index.ts'
import {
  type KeyDistribution,
  type KeyLayout,
  KeySpace,
  Ledger,
  type LoadProgress,
  type LoadResult,
  OperationSource,
  RecordSet,
  runLoad,
  runTransactions,
  runYcsb,
  SeededRandom,
  type Target,
  TransactionKeys,
  type TransactionShape,
  type TransactionTarget,
  ValueCodec,
  type ValueKind,
  type YcsbMix,
} from '../load/index.ts'
import { ServerMeter } from '../systems/index.ts'

/** The keys and the ledger that several loads share. */
export interface DataSet {
  readonly keys: KeySpace
  readonly values: ValueCodec
  readonly ledger: Ledger
  /** Created by the first YCSB workload. */
  records?: RecordSet
}

interface TimedShape {
  readonly lanes: number
  readonly seed: number
  readonly warmUpMs: number
  readonly durationMs: number
  readonly timeoutMs: number
  readonly onProgress?: (progress: LoadProgress) => void
}

export interface LoadShape extends TimedShape {
  readonly readRatio: number
  readonly distribution: KeyDistribution
  readonly ratePerSecond?: number | undefined
  /** Ends the load early. */
  readonly operationsMax?: number
}

export interface Measurement {
  readonly load: LoadResult
  /** Processor time of all servers per operation, in microseconds. */
  readonly serverCpuUsPerOperation: number | undefined
  /** Completed operations per fsync, over all servers. */
  readonly operationsPerSync: number | undefined
}

export interface Servers {
  readonly pids: readonly number[]
  readonly metricsUrls: readonly string[]
}

const PRELOAD_LANES = 64
const PRELOAD_MS_MAX = 600_000

export function createDataSet(
  keyCount: number,
  prefix: string,
  layout: KeyLayout,
  bytes: number,
  runId: number,
  kind?: ValueKind,
): DataSet {
  return {
    keys: new KeySpace(keyCount, prefix, layout),
    values: new ValueCodec(bytes, runId, kind),
    ledger: new Ledger(keyCount),
  }
}

/** Writes every key once, so that reads can be verified. */
export function preload(
  target: Target,
  data: DataSet,
  timeoutMs: number,
  clock: Clock,
  onProgress?: (progress: LoadProgress) => void,
): Promise<LoadResult> {
  const keyCount = data.keys.count
  return runLoad(target, {
    ...data,
    lanes: Math.min(PRELOAD_LANES, keyCount),
    source: new OperationSource({ readRatio: 0, distribution: 'sequential', keyCount, seed: 0 }),
    operationsMax: keyCount,
    warmUpMs: 0,
    durationMs: PRELOAD_MS_MAX,
    timeoutMs,
    clock,
    onProgress,
  })
}

export async function measure(
  target: Target,
  data: DataSet,
  shape: LoadShape,
  servers: Servers,
  clock: Clock,
): Promise<Measurement> {
  const source = new OperationSource({ ...shape, keyCount: data.keys.count })
  return await withCosts(servers, (onWindow) =>
    runLoad(target, {
      ...data,
      source,
      ...timesOf(shape),
      ratePerSecond: shape.ratePerSecond,
      operationsMax: shape.operationsMax,
      clock,
      cpuMs: ownCpuMs,
      onWindow,
    }),
  )
}

/** Measures transactions. Each commit counts as one operation. */
export async function measureTransactions(
  target: TransactionTarget,
  data: DataSet,
  shape: TimedShape & { readonly transaction: TransactionShape },
  servers: Servers,
  clock: Clock,
): Promise<Measurement> {
  const chooser = new TransactionKeys(data.keys, shape.transaction, shape.lanes, new SeededRandom(shape.seed))
  return await withCosts(servers, (onWindow) =>
    runTransactions(target, { ...data, chooser, ...timesOf(shape), clock, cpuMs: ownCpuMs, onWindow }),
  )
}

/** Measures a YCSB workload on preloaded data. A scan or a read-modify-write counts as one operation. */
export async function measureYcsb(
  target: Target,
  data: DataSet,
  shape: TimedShape & { readonly mix: YcsbMix },
  servers: Servers,
  clock: Clock,
): Promise<Measurement> {
  data.records ??= new RecordSet(data.keys)
  const options = { ...data, ...timesOf(shape), records: data.records, mix: shape.mix, seed: shape.seed }
  return await withCosts(servers, (onWindow) => runYcsb(target, { ...options, clock, cpuMs: ownCpuMs, onWindow }))
}

function timesOf({ lanes, warmUpMs, durationMs, timeoutMs, onProgress }: TimedShape) {
  return { lanes, warmUpMs, durationMs, timeoutMs, onProgress }
}

async function withCosts(
  servers: Servers,
  run: (onWindow: (edge: 'start' | 'end') => void) => Promise<LoadResult>,
): Promise<Measurement> {
  const meter = new ServerMeter(servers.pids, servers.metricsUrls)
  const load = await run((edge) => meter.mark(edge))
  const costs = await meter.costs()
  const perOperation = load.operations === 0 ? undefined : load.operations
  return {
    load,
    serverCpuUsPerOperation:
      costs.cpuMs === undefined || perOperation === undefined ? undefined : (costs.cpuMs * 1000) / perOperation,
    // A read-only load may cause no fsync.
    operationsPerSync: costs.syncs === undefined || costs.syncs === 0 ? undefined : load.operations / costs.syncs,
  }
}

function ownCpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}
