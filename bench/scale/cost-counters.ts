/** Reads a cluster's cumulative costs from `/proc` and the stores' metrics. Requires Linux. */
import { readdirSync, readFileSync } from 'node:fs'
import { OperatingError } from '../operating-error.ts'
import { cpuMsOf, type RunningFlotilla } from '../systems/index.ts'

/** Sums over all stores or all brokers. */
export type Costs = Readonly<Record<CostName, number>>

const COST_NAMES = [
  'storeUs',
  'mainThreadUs',
  'brokerUs',
  'brokerBytes',
  'logEntries',
  'raftMessages',
  'frames',
  'turns',
  'syncs',
  'wakeUps',
] as const
type CostName = (typeof COST_NAMES)[number]

const SCRAPE_TIMEOUT_MS = 30_000

export function mapCosts(valueFor: (name: CostName) => number): Costs {
  return Object.fromEntries(COST_NAMES.map((name) => [name, valueFor(name)])) as Costs
}

/** Returns the costs of `work`. Metrics are scraped outside the CPU readings, because scraping costs CPU time itself. */
export async function costsOf<T>(cluster: RunningFlotilla, work: () => Promise<T>): Promise<[Costs, T]> {
  const before = { ...(await metricCounters(cluster)), ...processCounters(cluster) }
  const result = await work()
  const after = { ...processCounters(cluster), ...(await metricCounters(cluster)) }
  return [mapCosts((name) => after[name] - before[name]), result]
}

async function metricCounters({ metricsUrls }: RunningFlotilla) {
  // An idle connection would expire while the cluster is paused.
  const request = { headers: { connection: 'close' }, signal: AbortSignal.timeout(SCRAPE_TIMEOUT_MS) }
  const pages = await Promise.all(metricsUrls.map(async (url) => (await fetch(url, request)).text()))
  return {
    logEntries: total(pages, 'raft_log_entries_total'),
    raftMessages: total(pages, 'raft_messages_sent_total'),
    frames: total(pages, 'transport_frames_sent_total'),
    turns: total(pages, 'flotilla_loop_turns_total'),
    syncs: total(pages, 'storage_syncs_total'),
  }
}

function processCounters({ stores, brokers }: RunningFlotilla) {
  const read = (path: string): string => readFileSync(`/proc/${path}`, 'latin1')
  const threads = stores.flatMap(({ pid }) => readdirSync(`/proc/${pid}/task`).map((id) => `${pid}/task/${id}/status`))
  return {
    storeUs: cpuUs(stores, 'all'),
    mainThreadUs: cpuUs(stores, 'main'),
    brokerUs: cpuUs(brokers, 'all'),
    brokerBytes: total(
      brokers.map(({ pid }) => read(`${pid}/io`)),
      'wchar:',
    ),
    wakeUps: total(threads.map(read), 'voluntary_ctxt_switches:'),
  }
}

function cpuUs(children: RunningFlotilla['stores'], threads: 'all' | 'main'): number {
  const ms = cpuMsOf(
    children.map(({ pid }) => pid),
    threads,
  )
  if (ms === undefined) throw new OperatingError('cannot read the CPU time of a server from /proc')
  return ms * 1000
}

/** A missing counter is an error, because counting it as zero would understate the cost. */
function total(pages: readonly string[], counter: string): number {
  const pattern = new RegExp(`^${counter}(?:\\{[^}]*\\})?\\s+(\\S+)`, 'm')
  const sum = pages.reduce((partial, page) => partial + Number(pattern.exec(page)?.[1]), 0)
  if (Number.isNaN(sum)) throw new OperatingError(`a server did not report ${counter}`)
  return sum
}
