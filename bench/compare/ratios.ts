/**
 * Computes medians, ratios and verdicts. Ratios are computed per round, where both systems had the same machine
 * conditions, and the median ratio is evaluated.
 */
import { invalidReason } from '../load/index.ts'
import type { Measurement } from '../run/index.ts'
import type { SystemName } from '../systems/index.ts'
import type { Bound, Metric, RatioRule } from './workloads.ts'

export interface Sample {
  readonly round: number
  readonly system: SystemName
  readonly workload: string
  readonly measurement: Measurement
}

export interface MedianRow {
  readonly workload: string
  readonly system: SystemName
  readonly rounds: number
  readonly operationsPerSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly serverCpuUsPerOperation: number | undefined
  readonly generatorCpuUsPerOperation: number | undefined
  readonly operationsPerSync: number | undefined
  /** Sums over all rounds, not medians. */
  readonly conflicts: number
  readonly errors: number
  readonly violations: number
}

export interface Ratio {
  readonly rule: RatioRule
  readonly median: number
  readonly min: number
  readonly max: number
  readonly rounds: number
  /** Undefined where the rule has no bound. */
  readonly passed: boolean | undefined
  /** Undefined where it has no goal. */
  readonly reached: boolean | undefined
}

/** Undefined for an empty list. */
export function median(values: readonly number[]): number | undefined {
  const sorted = values.toSorted((left, right) => left - right)
  const upper = sorted[Math.floor(sorted.length / 2)]
  const lower = sorted[Math.floor((sorted.length - 1) / 2)]
  return upper === undefined || lower === undefined ? undefined : (upper + lower) / 2
}

/** One row per workload and system, in the order of first appearance in `workloads`. */
export function medianRows(samples: readonly Sample[], workloads: readonly string[]): MedianRow[] {
  const rows: MedianRow[] = []
  for (const workload of workloads) {
    const ofWorkload = samples.filter((sample) => sample.workload === workload)
    for (const system of new Set(ofWorkload.map((sample) => sample.system))) {
      const measurements = ofWorkload.filter((sample) => sample.system === system).map((sample) => sample.measurement)
      rows.push(medianRow(workload, system, measurements))
    }
  }
  return rows
}

function medianRow(workload: string, system: SystemName, measurements: readonly Measurement[]): MedianRow {
  const optional = (pick: (measurement: Measurement) => number | undefined): number | undefined =>
    median(measurements.map(pick).filter((value) => value !== undefined))
  const of = (pick: (measurement: Measurement) => number): number => median(measurements.map(pick)) ?? 0
  const sum = (pick: (measurement: Measurement) => number): number =>
    measurements.reduce((total, measurement) => total + pick(measurement), 0)
  return {
    workload,
    system,
    rounds: measurements.length,
    operationsPerSecond: of(({ load }) => load.operationsPerSecond),
    p50Ms: of(({ load }) => load.latency.p50Ms),
    p99Ms: of(({ load }) => load.latency.p99Ms),
    p999Ms: of(({ load }) => load.latency.p999Ms),
    serverCpuUsPerOperation: optional((measurement) => measurement.serverCpuUsPerOperation),
    generatorCpuUsPerOperation: optional(({ load }) => load.generatorCpuUsPerOperation),
    operationsPerSync: optional((measurement) => measurement.operationsPerSync),
    conflicts: sum(({ load }) => load.conflicts),
    errors: sum(({ load }) => load.errorCount),
    violations: sum(({ load }) => load.violationCount),
  }
}

/** Omits rules for which no round has valid results from both systems. */
export function ratios(samples: readonly Sample[], rules: readonly RatioRule[]): Ratio[] {
  const judged: Ratio[] = []
  for (const rule of rules) {
    const values = roundsOf(samples).map((round) => roundRatio(samples, rule, round))
    const known = values.filter((value) => value !== undefined)
    const middle = median(known)
    if (middle === undefined) continue
    judged.push({
      rule,
      median: middle,
      min: Math.min(...known),
      max: Math.max(...known),
      rounds: known.length,
      passed: passes(rule.bound, middle),
      reached: passes(rule.goal, middle),
    })
  }
  return judged
}

function passes(bound: Bound | undefined, ratio: number): boolean | undefined {
  if (bound === undefined) return undefined
  return bound.kind === 'floor' ? ratio >= bound.value : ratio <= bound.value
}

function roundsOf(samples: readonly Sample[]): number[] {
  return [...new Set(samples.map((sample) => sample.round))]
}

function roundRatio(samples: readonly Sample[], rule: RatioRule, round: number): number | undefined {
  const figure = (system: SystemName): number | undefined => {
    const found = samples.find(
      (sample) => sample.round === round && sample.system === system && sample.workload === rule.workload,
    )
    if (found === undefined || invalidReason(found.measurement.load) !== undefined) return undefined
    return metricOf(found.measurement, rule.metric)
  }
  const own = figure('flotilla')
  if (rule.peer === undefined) return own === 0 ? undefined : own
  const peer = figure(rule.peer)
  // Ignore zero results, because dividing by zero would pass any lower bound.
  return own === undefined || peer === undefined || own === 0 || peer === 0 ? undefined : own / peer
}

function metricOf(measurement: Measurement, metric: Metric): number {
  switch (metric) {
    case 'throughput':
      return measurement.load.operationsPerSecond
    case 'p50':
      return measurement.load.latency.p50Ms
    case 'spread': {
      const { p50Ms, p99Ms } = measurement.load.latency
      return p50Ms === 0 ? 0 : p99Ms / p50Ms
    }
  }
}
