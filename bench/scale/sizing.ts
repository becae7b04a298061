/** Summarises the scale-out measurements, and projects the capacity of dedicated hardware from them. */
import { present } from '../../src/base/index.ts'
import { median } from '../compare/index.ts'
import { markdownTable } from '../markdown-table.ts'
import { mapCosts } from './cost-counters.ts'
import type { Verdict } from './goals.ts'
import { proportionalLanes, type ScaleOutSample } from './scale-out.ts'

interface ScaleOutRow extends Omit<ScaleOutSample, 'round'> {
  /** Store CPU per put, relative to the smallest cluster with as many brokers in the same round. */
  readonly growth: number
}

const GROWTH_MAX = 1.2
const US_PER_SECOND = 1e6
const LINK_BYTES_PER_SECOND = 1e9 / 8

/** Returns the medians of each configuration. */
export function scaleOutRows(samples: readonly ScaleOutSample[]): ScaleOutRow[] {
  const smallest = Math.min(...samples.map(({ stores }) => stores))
  const growthOf = ({ round, brokers, perPut }: ScaleOutSample): number => {
    const base = samples.find(
      (other) => other.round === round && other.brokers === brokers && other.stores === smallest,
    )
    return perPut.storeUs / present(base, 'the baseline of a round').perPut.storeUs
  }
  return samples
    .filter(({ round }) => round === 0)
    .map(({ stores, isGrown, peers, brokers, lanes }) => {
      const rounds = samples.filter(
        (other) =>
          other.stores === stores && other.isGrown === isGrown && other.brokers === brokers && other.lanes === lanes,
      )
      const middle = (pick: (sample: ScaleOutSample) => number): number => present(median(rounds.map(pick)), 'a round')
      const perPut = mapCosts((name) => middle((sample) => sample.perPut[name]))
      return {
        stores,
        isGrown,
        peers,
        brokers,
        lanes,
        perPut,
        putsPerSecond: middle((sample) => sample.putsPerSecond),
        growth: middle(growthOf),
      }
    })
}

/** Projects the puts per second at which each resource saturates, assuming even load and an unchanged cost per put. */
export function projectLimits({ stores, brokers, perPut }: ScaleOutRow) {
  return {
    storeCpu: (stores * US_PER_SECOND) / perPut.storeUs,
    brokerCpu: (brokers * US_PER_SECOND) / perPut.brokerUs,
    brokerNetwork: (brokers * LINK_BYTES_PER_SECOND) / perPut.brokerBytes,
  }
}

export function scaleOutVerdicts(rows: readonly ScaleOutRow[]): Verdict[] {
  const sizes = rows.map(({ stores }) => stores)
  const [smallest, largest] = [Math.min(...sizes), Math.max(...sizes)]
  return rows
    .filter(({ stores }) => stores === largest && stores > smallest)
    .map(({ isGrown, brokers, lanes, growth }) => ({
      what: `a put costs ${growth.toFixed(2)} times as much with ${largest} ${isGrown ? 'grown' : 'bootstrapped'} stores as with ${smallest} (brokers: ${brokers}, in flight: ${lanes}, goal: ${GROWTH_MAX})`,
      reached: growth <= GROWTH_MAX,
    }))
}

export function scaleOutTables(rows: readonly ScaleOutRow[]): string[] {
  const costs = ['store us', 'ratio', 'main thread us', 'broker us', 'broker bytes']
  const counts = ['Raft messages', 'frames', 'turns', 'fsyncs', 'wake-ups']
  const limits = ['store CPU limit', 'broker CPU limit', 'broker network limit', 'projected puts/s']
  return [
    '',
    'Measured per put, summed over all stores or brokers:',
    '',
    ...markdownTable([
      ['stores', 'peers', 'brokers', 'in flight', 'puts/s', ...costs, ...counts],
      ...rows.map(measuredCells),
    ]),
    '',
    'Projected, not measured: puts per second with one core per store, and one core and 1 Gbit/s per broker.',
    '',
    ...markdownTable([
      ['stores', 'brokers', ...limits, 'stores per broker core'],
      ...rows.filter(({ stores, lanes }) => lanes === proportionalLanes(stores)).map(projectedCells),
    ]),
    '',
  ]
}

function storesCell({ stores, isGrown }: ScaleOutRow): string {
  return isGrown ? `${stores}, grown` : String(stores)
}

function measuredCells(row: ScaleOutRow): string[] {
  const { peers, brokers, lanes, putsPerSecond, growth, perPut } = row
  const { storeUs, mainThreadUs, brokerUs, brokerBytes, raftMessages, frames, turns, syncs, wakeUps } = perPut
  return [
    storesCell(row),
    peers.toFixed(1),
    ...[brokers, lanes, putsPerSecond, storeUs].map((value) => value.toFixed(0)),
    growth.toFixed(2),
    ...[mainThreadUs, brokerUs, brokerBytes].map((value) => value.toFixed(0)),
    ...[raftMessages, frames, turns, syncs, wakeUps].map((value) => value.toFixed(2)),
  ]
}

function projectedCells(row: ScaleOutRow): string[] {
  const limits = Object.values(projectLimits(row))
  const rates = [...limits, Math.min(...limits)].map((rate) =>
    rate.toLocaleString('en-US', { maximumSignificantDigits: 2 }),
  )
  return [storesCell(row), String(row.brokers), ...rates, (row.perPut.storeUs / row.perPut.brokerUs).toFixed(1)]
}
