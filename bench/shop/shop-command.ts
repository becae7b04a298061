/**
 * The command line of `bench shop`. All systems are loaded first and then measured in turn, in several rounds, so that
 * a change in the machine's speed affects them alike.
 */
import type { Command } from 'commander'
import { SeededRandom } from '../../src/base/index.ts'
import { subset } from '../bulk/index.ts'
import { rotated } from '../compare/index.ts'
import { markdownTable } from '../markdown-table.ts'
import {
  addRoundOptions,
  type Context,
  callerCounts,
  cellsOf,
  columns,
  measureRound,
  parseRoundFlags,
  type Round,
  type RoundFlags,
  ratioCellsOf,
  ratioColumns,
  runContest,
} from '../rounds/index.ts'
import { whole } from '../run/index.ts'
import { type ConnectedOrders, Shop } from './application.ts'
import { contendersOf, DEFAULT_SYSTEMS, type ShopContender, SYSTEMS, type SystemName, TWINS } from './contenders.ts'

const ORDERS_PER_CUSTOMER = 25
const ORDERS_MAX = 10_000_000
const RATE = 'ops/s'
const LOAD_CALLERS = 64
const SEED = 1
/** The table gives ratios over those of these systems that were measured. */
const BASELINES: readonly SystemName[] = ['postgres', 'mongodb']

type Flags = RoundFlags & Record<'systems' | 'callers' | 'orders', string>
type Options = ReturnType<typeof parseFlags>

export interface Result {
  readonly system: SystemName
  readonly callers: number
  readonly rounds: Round[]
}

/** `commandLine` is printed with the results. */
export function addShop(program: Command, commandLine: string, context: Context): void {
  const command = program
    .command('shop')
    .description('measure an application with orders and two indexes, beside etcd, PostgreSQL and MongoDB')
    .option(
      '--systems <list>',
      'systems to measure, if they are installed; flotilla-16 and collection-16 have 16 shards',
      DEFAULT_SYSTEMS.join(','),
    )
    .option('--callers <list>', 'numbers of concurrent callers', '1,64,512')
    .option('--orders <n>', 'number of orders, all created before anything is measured', '50000')
  addRoundOptions(command).action((flags: Flags) => shopCommand(flags, commandLine, context))
}

function parseFlags(flags: Flags) {
  const orders = whole('--orders', flags.orders, ORDERS_PER_CUSTOMER, ORDERS_MAX)
  return {
    systems: subset('--systems', flags.systems, SYSTEMS),
    callers: callerCounts('--callers', flags.callers),
    size: { orders, customers: Math.floor(orders / ORDERS_PER_CUSTOMER) },
    ...parseRoundFlags(flags),
  }
}

function shopCommand(flags: Flags, commandLine: string, context: Context): Promise<void> {
  const options = parseFlags(flags)
  return runContest(flags, commandLine, context, {
    options,
    contendersOf: (children) => {
      const contenders = contendersOf(children)
      return options.systems.map((system) => ({ system, ...contenders[system] }))
    },
    measure: (contenders, directory) => compare(contenders, options, directory, context),
    report: (results, contenders) => {
      const labelOf = (system: SystemName): string => contenders.find((each) => each.system === system)?.label ?? system
      return [...tableOf(results, labelOf), ...twinTableOf(results, labelOf)]
    },
  })
}

async function compare(
  contenders: readonly (ShopContender & { readonly system: SystemName })[],
  options: Options,
  directory: string,
  { clock, print }: Context,
): Promise<Result[]> {
  const started: ConnectedOrders[] = []
  const shops: { readonly system: SystemName; readonly shop: Shop }[] = []
  const results: Result[] = []
  try {
    for (const { system, start } of contenders) {
      print(`loading ${system}`)
      const store = await start(directory)
      started.push(store)
      const shop = new Shop(store, options.size, new SeededRandom(SEED))
      await shop.load(LOAD_CALLERS)
      await store.afterLoad?.()
      await measureRound(() => shop.run(shop.draw()), LOAD_CALLERS, options.runInMs, clock)
      shops.push({ system, shop })
    }
    for (const callers of options.callers) {
      const turns = shops.map(({ system, shop }) => ({ system, shop, rounds: [] as Round[] }))
      for (let number = 0; number < options.rounds; number++) {
        for (const { system, shop, rounds } of rotated(turns, number)) {
          print(`measuring ${system}: callers ${callers}, round ${number + 1}`)
          rounds.push(await measureRound(() => shop.run(shop.draw()), callers, options.durationMs, clock))
        }
      }
      results.push(...turns.map(({ system, rounds }) => ({ system, callers, rounds })))
    }
    return results
  } finally {
    await Promise.all(started.map((store) => store.close()))
  }
}

function tableOf(results: readonly Result[], labelOf: (system: SystemName) => string): string[] {
  const baselines = BASELINES.filter((baseline) => results.some(({ system }) => system === baseline))
  const rows = results.map(({ system, callers, rounds }) => {
    const ratios = baselines
      .flatMap((baseline) => results.filter((each) => each.system === baseline && each.callers === callers))
      .flatMap((baseline) => ratioCellsOf(rounds, baseline.rounds))
    return [labelOf(system), String(callers), ...cellsOf(rounds), ...ratios]
  })
  return markdownTable([
    ['Median (range)', 'callers', ...columns(RATE), ...baselines.flatMap((each) => ratioColumns(RATE, labelOf(each)))],
    ...rows,
  ])
}

function twinTableOf(results: readonly Result[], labelOf: (system: SystemName) => string): string[] {
  const rows = results.flatMap(({ system, callers, rounds }) => {
    const twin = results.find((each) => each.system === TWINS[system] && each.callers === callers)
    return twin === undefined ? [] : [[labelOf(system), String(callers), ...ratioCellsOf(rounds, twin.rounds)]]
  })
  if (rows.length === 0) return []
  return ['', ...markdownTable([['Median (range)', 'callers', ...ratioColumns(RATE, 'hand-written')], ...rows])]
}
