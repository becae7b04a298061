/** Measures one phase. */
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import { diskMb, usageOf } from '../bulk/index.ts'
import { OperatingError } from '../operating-error.ts'
import type { Child } from '../systems/index.ts'
import type { DataSet } from './data-set.ts'
import type { SingleStore } from './single-store.ts'
import { type StoreState, storeStateOf, takeWarnings } from './store-state.ts'

/** Rare enough for the store to count as idle when it paces a backup. */
const PROBE_MS = 200
const DISK_SAMPLE_MS = 2_000

export interface Phase {
  readonly name: string
  /** The records that the phase reads, writes or deletes. Otherwise, the records of the run. */
  readonly records: number
  /** An idle phase has no probe writes, which would keep the shards active. */
  readonly isIdle?: boolean
  /** Whether all records are counted afterwards, which takes minutes and warms the caches. */
  readonly isVerified?: boolean
  /** May add figures that only this phase has to `details`. */
  run(details: Record<string, number>): Promise<unknown>
  /** Runs after the measurement, before the data is verified. */
  afterwards?(): Promise<void>
}

export interface PhaseResult extends StoreState {
  /** The records of the run. */
  readonly size: number
  readonly phase: string
  readonly records: number
  readonly seconds: number
  readonly wallMicrosPerRecord: number
  /** Of the stores, the broker, and the backup or restore process. */
  readonly cpuMicrosPerRecord: number
  /** The peak of any store, with and without mapped files. */
  readonly residentMb: number
  readonly anonymousMb: number
  /** The peak of the backup or restore process, or 0. */
  readonly toolResidentMb: number
  /** The data directory of the remaining store at the end, and the peak of any store. */
  readonly diskMb: number
  readonly peakDiskMb: number
  /** The latency of the slowest probe write, including its retries. */
  readonly writeStallMs: number
  /** Attempts that were retried. */
  readonly failedRequests: number
  readonly lastFailure: string | undefined
  /** The stores' warnings and errors since the previous result, such as `disk_stalled`, by type. */
  readonly warnings: Readonly<Record<string, number>>
  readonly details: Readonly<Record<string, number>>
}

export class PhaseMeter {
  readonly #cluster: SingleStore
  readonly #data: DataSet
  readonly #size: number

  constructor(cluster: SingleStore, data: DataSet) {
    this.#cluster = cluster
    this.#data = data
    this.#size = data.records
  }

  /** Rejects if the phase fails or leaves wrong data, and includes the stores' last output. */
  async measure(phase: Phase): Promise<PhaseResult> {
    try {
      return await this.#measure(phase)
    } catch (error) {
      this.#data.workload.isAbandoned = true
      if (!(error instanceof OperatingError || (error instanceof Error && 'code' in error))) throw error
      const outputs = this.#cluster.members.map(({ child }) => child.output())
      throw new OperatingError([`${phase.name}: ${error.message}`, ...outputs].join('\n'), { cause: error })
    }
  }

  async #measure(phase: Phase): Promise<PhaseResult> {
    const cluster = this.#cluster
    const { workload } = this.#data
    const failuresBefore = workload.failures
    // A restart replaces the store's process.
    const processes = new Set<Child>(cluster.members.map(({ child }) => child))
    const diskNow = (): number => Math.max(...cluster.members.map(({ directory }) => diskMb(directory)))
    let peakDiskMb = diskNow()
    const timer = setInterval(() => {
      peakDiskMb = Math.max(peakDiskMb, diskNow())
    }, DISK_SAMPLE_MS)
    const details: Record<string, number> = {}
    const work = phase.run(details).finally(() => clearInterval(timer))
    const brokers = cluster.brokers.map((child) => ({ child }))
    const [stores, broker, tools, writeStallMs] = await Promise.all([
      usageOf(cluster.members, () => work),
      usageOf(brokers, () => work),
      usageOf(cluster.tools, () => work),
      phase.isIdle === true ? 0 : this.#longestWriteMs(work),
    ])
    const failedRequests = workload.failures - failuresBefore
    const lastFailure = failedRequests === 0 ? undefined : String(workload.lastFailure)
    const endDiskMb = diskMb(present(cluster.members.at(-1), 'a store').directory)
    await phase.afterwards?.()
    const state = await storeStateOf(cluster, this.#data)
    if (phase.isVerified === true) await this.#data.verify()
    const warnings: Record<string, number> = {}
    for (const { child } of cluster.members) processes.add(child)
    for (const { lines } of processes) takeWarnings(lines, warnings)
    return {
      size: this.#size,
      phase: phase.name,
      records: phase.records,
      seconds: stores.seconds,
      wallMicrosPerRecord: (1e6 * stores.seconds) / phase.records,
      cpuMicrosPerRecord: (1e6 * (stores.cpuSeconds + broker.cpuSeconds + tools.cpuSeconds)) / phase.records,
      residentMb: stores.residentMb,
      anonymousMb: stores.anonymousMb,
      toolResidentMb: tools.residentMb,
      diskMb: endDiskMb,
      peakDiskMb: Math.max(peakDiskMb, endDiskMb),
      writeStallMs,
      failedRequests,
      lastFailure,
      warnings,
      details,
      ...state,
    }
  }

  async #longestWriteMs(work: Promise<unknown>): Promise<number> {
    let isDone = false
    void Promise.allSettled([work]).then(() => {
      isDone = true
    })
    let longestMs = 0
    while (!isDone) {
      const startedMs = performance.now()
      await this.#data.probeWrite()
      longestMs = Math.max(longestMs, performance.now() - startedMs)
      await sleep(PROBE_MS)
    }
    return longestMs
  }
}
