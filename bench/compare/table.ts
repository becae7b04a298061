/** The comparison as text: machine, medians, ratios with pass or fail. Pure. */

import { markdownTable } from '../markdown-table.ts'
import type { MachineFacts } from './machine.ts'
import { type MedianRow, median, type Ratio } from './ratios.ts'
import type { Bound, Metric, Workload } from './workloads.ts'

export function describeMachine(machine: MachineFacts, versions: readonly string[], command: string): string[] {
  const lines = [
    `machine    ${machine.cores} cores of ${machine.processor}, ${machine.memoryGiB} GiB, ${machine.kernel}`,
    `           node ${machine.node}, data on ${machine.fileSystem}, load average ${machine.loadAverage.toFixed(2)} before`,
    `systems    ${versions.join('; ')}`,
    `commit     ${machine.commit}, ${machine.startedAt}`,
    `command    ${command}`,
  ]
  if (machine.fileSystem === 'tmpfs') {
    lines.push('WARNING    the data is in memory, where fsync costs nothing: choose --dir on a disk')
  }
  return lines
}

export function medianTable(rows: readonly MedianRow[], workloads: readonly Workload[]): string[] {
  const header = ['workload', 'system', 'ops/s', 'p50 ms', 'p99 ms', 'p99.9 ms', 'server us/op', 'client us/op']
  header.push('ops/fsync', 'conflicts', 'errors', 'wrong reads')
  return markdownTable([
    header,
    ...rows.map((row) => [
      workloads.find((workload) => workload.name === row.workload)?.title ?? row.workload,
      row.system,
      String(Math.round(row.operationsPerSecond)),
      row.p50Ms.toFixed(3),
      row.p99Ms.toFixed(2),
      row.p999Ms.toFixed(2),
      fixed(row.serverCpuUsPerOperation),
      fixed(row.generatorCpuUsPerOperation),
      fixed(row.operationsPerSync),
      String(row.conflicts),
      String(row.errors),
      String(row.violations),
    ]),
  ])
}

export function ratioTable(ratios: readonly Ratio[], workloads: readonly Workload[]): string[] {
  return markdownTable([
    ['ratio', 'median', 'min', 'max', 'demanded', 'verdict', 'goal', 'reached'],
    ...ratios.map((ratio) => {
      const { workload, metric, peer, bound, goal } = ratio.rule
      const title = workloads.find((candidate) => candidate.name === workload)?.title ?? workload
      return [
        `${title} ${METRICS[metric]}, flotilla${peer === undefined ? '' : ` / ${peer}`}`,
        ratio.median.toFixed(2),
        ratio.min.toFixed(2),
        ratio.max.toFixed(2),
        boundText(bound),
        ratio.passed === undefined ? '-' : ratio.passed ? 'pass' : 'FAIL',
        boundText(goal),
        ratio.reached === undefined ? '-' : ratio.reached ? 'yes' : 'not yet',
      ]
    }),
  ])
}

const METRICS: Readonly<Record<Metric, string>> = { throughput: 'throughput', p50: 'p50', spread: 'p99 / p50' }

function boundText(bound: Bound | undefined): string {
  return bound === undefined ? '-' : `${bound.kind === 'floor' ? 'at least' : 'at most'} ${bound.value}`
}

function fixed(value: number | undefined): string {
  return value === undefined ? '-' : value.toFixed(1)
}

/** Formats the median of several rounds, followed by their range. */
export function medianWithRange(values: readonly number[], digits = 0): string {
  const text = (value = 0): string =>
    value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits })
  const range = values.length > 1 ? ` (${text(Math.min(...values))} to ${text(Math.max(...values))})` : ''
  return text(median(values)) + range
}
