/** The phases of `bench large` for one number of records. */
import { rm } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { diskMb } from '../bulk/index.ts'
import type { ValueKind } from '../load/index.ts'
import { DataSet, SHORT_SCAN_RECORDS } from './data-set.ts'
import { type Phase, PhaseMeter, type PhaseResult } from './phase-meter.ts'
import type { SingleStore } from './single-store.ts'

const GETS_MAX = 100_000
const SHORT_SCANS_MAX = 2_000
/** Enough to fill the overlay, so that the restart has a log to replay. */
const RECENT_RECORDS_MAX = 32_000
const VERIFIED = { isVerified: true }

export interface RunOptions {
  /** Foreground requests per second during the move. */
  readonly rate: number
  readonly idleMs: number
  readonly values: ValueKind
}

export async function runPhases(
  cluster: SingleStore,
  records: number,
  { rate, idleMs, values }: RunOptions,
  report: (result: PhaseResult) => void,
): Promise<void> {
  const data = new DataSet(cluster, 'large/', records, values)
  const { workload } = data
  const meter = new PhaseMeter(cluster, data)
  const measure = async (name: string, count: number, run: Phase['run'], options?: Partial<Phase>): Promise<void> =>
    report(await meter.measure({ name, records: count, run, ...options }))
  const idle = async (name: string): Promise<void> => {
    if (idleMs > 0) await measure(name, records, () => Promise.all([cluster.settle(), sleep(idleMs)]), { isIdle: true })
  }
  const gets = Math.min(GETS_MAX, records)
  const scans = Math.min(SHORT_SCANS_MAX, Math.floor(records / SHORT_SCAN_RECORDS))

  await cluster.start()
  await measure('load', records, () => workload.load())
  await idle('idle after load')
  await measure('gets', gets, () => workload.gets(gets))
  await measure('short scans', scans * SHORT_SCAN_RECORDS, () => data.shortScans(scans))
  await measure('full scan', records, () => data.scanAll())

  const recent = new DataSet(cluster, 'recent/', Math.min(RECENT_RECORDS_MAX, records), values)
  await recent.workload.load()
  const afterwards = async (): Promise<void> => {
    await recent.scanAll()
    await recent.deleteFirst(recent.records)
  }
  await measure('restart', records, () => cluster.restart(), { afterwards })
  await measure('gets after restart', gets, () => workload.gets(gets), VERIFIED)

  const move: Phase['run'] = async (details) => {
    details.p99Ms = await workload.p99During(rate, cluster.fill())
  }
  await measure('move under load', records, move, { ...VERIFIED, afterwards: () => workload.revertUpdates() })
  await cluster.shrink()

  await measure('backup', records, async (details) => {
    await cluster.runTool('backup')
    details.backupMb = diskMb(cluster.backupDirectory)
  })
  await cluster.destroy()
  await cluster.start()
  await measure('restore', records, () => cluster.runTool('restore'), VERIFIED)
  await rm(cluster.backupDirectory, { recursive: true })
  await idle('idle after restore')

  const half = Math.floor(records / 2)
  await measure('delete half', half, () => data.deleteFirst(half), VERIFIED)
  await idle('idle after delete')
  await cluster.destroy()
}
