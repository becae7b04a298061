/**
 * The command line of `bench metering`. All systems are warmed up first and then measured in turn, in several rounds, so
 * that a change in the machine's speed affects them alike. Nothing is reported unless all their totals are right.
 */
import type { Command } from 'commander'
import { SeededRandom } from '../../src/base/index.ts'
import type { Client } from '../../src/index.ts'
import { subset } from '../bulk/index.ts'
import { median, medianWithRange, rotated } from '../compare/index.ts'
import { markdownTable } from '../markdown-table.ts'
import {
  addRoundOptions,
  type Contender,
  type Context,
  callerCounts,
  cellsOf,
  columns,
  flotillaContender,
  measureRound,
  parseRoundFlags,
  postgresContender,
  type Round,
  type RoundFlags,
  ratioCellsOf,
  ratioColumns,
  runContest,
  spread,
} from '../rounds/index.ts'
import { whole } from '../run/index.ts'
import { costsOf } from '../scale/index.ts'
import type { ChildProcesses, RunningFlotilla } from '../systems/index.ts'
import { collectionEvents, splitKeys } from './collection-events.ts'
import { postgresEvents } from './postgres-events.ts'
import { type EventStore, Sender, TENANTS } from './sender.ts'

const SYSTEMS = ['flotilla', 'postgres'] as const
const BATCH_EVENTS = 500
const STORES_MAX = 64
const REPLICAS = 3
/** The schedulers that would change the shards, or undo their placement. */
const PAUSED = ['split', 'merge', 'balance-load', 'balance-replicas', 'balance-leaders']
const SEED = 1
const RATE = 'events/s'

type Flags = RoundFlags & Record<'systems' | 'stores' | 'callers' | 'batchCallers', string> & { shards?: string }
type Options = ReturnType<typeof parseFlags>
type Store = EventStore & { readonly cluster?: RunningFlotilla }
type Entrant = Contender<Store> & { readonly system: string }

interface Workload {
  /** The number of events in a call. */
  readonly batch: number
  readonly callers: number
}

/** An operation is an event, but the latencies and the errors are those of calls. */
interface MeteringRound extends Round {
  /** Only for Flotilla. The replicas of an entry count as one, and the CPU time includes the broker's. */
  readonly perEvent?: { readonly logEntries: number; readonly cpuUs: number }
}

export interface Result extends Workload {
  readonly system: string
  readonly label: string
  readonly rounds: MeteringRound[]
}

/** `commandLine` is printed with the results. */
export function addMetering(program: Command, commandLine: string, context: Context): void {
  const command = program
    .command('metering')
    .description('measure the ingest of events with a time index and daily totals, beside PostgreSQL')
    .option('--systems <list>', 'systems to measure, if they are installed', SYSTEMS.join(','))
    .option('--stores <list>', 'numbers of stores, such as 1,3,6; each is a cluster of its own', '3')
    .option('--shards <n>', 'number of shards of each cluster (default: one per store)')
    .option('--callers <list>', 'numbers of concurrent callers that send single events', '64,512')
    .option('--batch-callers <list>', `numbers of concurrent callers that send batches of ${BATCH_EVENTS}`, '8')
  addRoundOptions(command).action((flags: Flags) => {
    const options = parseFlags(flags)
    return runContest(flags, commandLine, context, {
      options,
      contendersOf: (children) => contendersOf(children, options),
      measure: (contenders, directory) => compare(contenders, options, directory, context),
      report: tableOf,
    })
  })
}

function parseFlags(flags: Flags) {
  return {
    systems: subset('--systems', flags.systems, SYSTEMS),
    stores: [...new Set(flags.stores.split(',').map((word) => whole('--stores', word, 1, STORES_MAX)))],
    shards: flags.shards === undefined ? undefined : whole('--shards', flags.shards, 1, TENANTS.length),
    workloads: [
      ...callerCounts('--callers', flags.callers).map((callers) => ({ batch: 1, callers })),
      ...callerCounts('--batch-callers', flags.batchCallers).map((callers) => ({ batch: BATCH_EVENTS, callers })),
    ],
    ...parseRoundFlags(flags),
  }
}

function contendersOf(children: ChildProcesses, options: Options): Entrant[] {
  const flotilla = (stores: number): Entrant => {
    const label = `Flotilla, ${stores} ${stores === 1 ? 'store' : 'stores'}`
    const open = async (db: Client, cluster: RunningFlotilla): Promise<Store> => {
      await spread(db, splitKeys(db, options.shards ?? stores), cluster.storeIds)
      return { ...collectionEvents(db), cluster }
    }
    return { system: `flotilla-${stores}`, ...flotillaContender(children, { label, stores, paused: PAUSED }, open) }
  }
  return options.systems.flatMap((system) =>
    system === 'flotilla' ? options.stores.map(flotilla) : { system, ...postgresContender(children, postgresEvents) },
  )
}

async function compare(
  contenders: readonly Entrant[],
  { workloads, ...options }: Options,
  directory: string,
  { clock, print }: Context,
): Promise<Result[]> {
  const started: { system: string; label: string; store: Awaited<ReturnType<Entrant['start']>>; sender: Sender }[] = []
  const results: Result[] = []
  const load = async (sender: Sender, { batch, callers }: Workload, durationMs: number): Promise<Round> => {
    const round = await measureRound(() => sender.send(batch), callers, durationMs, clock)
    return { ...round, operationsPerSecond: batch * round.operationsPerSecond }
  }
  try {
    for (const { system, label, start } of contenders) {
      print(`warming up ${system}`)
      const store = await start(directory)
      const sender = new Sender(store, new SeededRandom(SEED))
      started.push({ system, label, store, sender })
      for (const workload of workloads) await load(sender, workload, options.runInMs / workloads.length)
    }
    for (const workload of workloads) {
      const turns = started.map((each) => ({ ...each, rounds: [] as MeteringRound[] }))
      for (let number = 0; number < options.rounds; number++) {
        for (const { system, store, sender, rounds } of rotated(turns, number)) {
          print(`measuring ${system}: batch ${workload.batch}, callers ${workload.callers}, round ${number + 1}`)
          rounds.push(await withCosts(store, workload, () => load(sender, workload, options.durationMs)))
        }
      }
      results.push(...turns.map(({ system, label, rounds }) => ({ system, label, ...workload, rounds })))
    }
    for (const { system, sender } of started) {
      print(`verifying ${system}`)
      await sender.verify()
    }
    return results
  } finally {
    await Promise.all(started.map(({ store }) => store.close()))
  }
}

async function withCosts({ cluster }: Store, { batch }: Workload, load: () => Promise<Round>): Promise<MeteringRound> {
  if (cluster === undefined) return await load()
  const [{ logEntries, storeUs, brokerUs }, round] = await costsOf(cluster, load)
  const failedCalls = Object.values(round.errors).reduce((sum, count) => sum + count, 0)
  const events = batch * (round.latency.count - failedCalls)
  const replicas = Math.min(REPLICAS, cluster.stores.length)
  return { ...round, perEvent: { logEntries: logEntries / replicas / events, cpuUs: (storeUs + brokerUs) / events } }
}

function tableOf(results: readonly Result[]): string[] {
  const baselines = results.filter(({ system }) => system === 'postgres')
  const rows = results.map(({ label, batch, callers, rounds }) => {
    const costs = rounds.flatMap(({ perEvent }) => perEvent ?? [])
    const entries = median(costs.map(({ logEntries }) => logEntries))
    const cpuUs = median(costs.map(({ cpuUs }) => cpuUs))
    const baseline = baselines.find((each) => each.batch === batch && each.callers === callers)
    return [
      label,
      String(batch),
      String(callers),
      ...cellsOf(rounds),
      entries === undefined ? '' : medianWithRange([entries], 3),
      cpuUs === undefined ? '' : medianWithRange([cpuUs]),
      ...(baseline === undefined ? [] : ratioCellsOf(rounds, baseline.rounds)),
    ]
  })
  const ratios = baselines.length === 0 ? [] : ratioColumns(RATE, 'PostgreSQL')
  return markdownTable([
    ['Median (range)', 'batch', 'callers', ...columns(RATE), 'log entries/event', 'server CPU µs/event', ...ratios],
    ...rows,
  ])
}
