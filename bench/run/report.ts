/** Formats the progress and the results of `run` and `clean` as text. */
import type { CleanResult } from '../cleanup/index.ts'
import type { LatencySummary, LoadProgress, LoadResult } from '../load/index.ts'
import type { Measurement } from './measure.ts'
import type { RunOptions } from './run-options.ts'

export function describeRun(options: RunOptions): string[] {
  const loop =
    options.ratePerSecond === undefined ? 'closed loop' : `open loop at ${options.ratePerSecond} operations/s`
  return [
    line('target', `${options.target} at ${options.endpoints.join(', ')}`),
    line(
      'load',
      `${workloadText(options)}, ${options.valueBytes} B ${options.values === 'json' ? 'JSON ' : ''}values, ${options.keyCount} keys, ${options.distribution}`,
    ),
    line('', `${options.lanes} in flight, ${loop}`),
    line('', `${seconds(options.durationMs)} after ${seconds(options.warmUpMs)} of warm-up, seed ${options.seed}`),
  ]
}

function workloadText({ transaction, readRatio }: RunOptions): string {
  if (transaction === undefined)
    return readRatio === 0 ? 'put' : readRatio === 1 ? 'get' : `mix with ${percent(readRatio)} gets`
  const place = transaction.place === 'one-shard' ? 'in one shard' : 'over several shards'
  return `transactions of ${transaction.keys} keys ${place}${transaction.isHot ? ', one key in all of them' : ''}`
}

export function describePreloadProgress({ operations, errorCount }: LoadProgress, keyCount: number): string {
  const share = Math.floor((100 * operations) / keyCount)
  return line('preloading', `${operations} of ${keyCount} keys (${share} %)${errorSuffix(errorCount)}`)
}

export function describePreload({ operations, seconds, errorCount, errors }: LoadResult): string {
  const failures = errorCount === 0 ? '' : `, ${errorCount} failed: ${JSON.stringify(errors)}`
  return line('preloaded', `${operations} keys in ${seconds.toFixed(1)} s${failures}`)
}

export function describeProgress(progress: LoadProgress, { warmUpMs, durationMs }: RunOptions): string {
  const { windowMs, operations, errorCount } = progress
  if (windowMs <= 0) return line('warming up', `${Math.floor((warmUpMs + windowMs) / 1000)} of ${seconds(warmUpMs)}`)
  const rate = `${Math.round((operations * 1000) / windowMs)} operations/s`
  return line(
    'measuring',
    `${Math.floor(windowMs / 1000)} of ${seconds(durationMs)}, ${rate}${errorSuffix(errorCount)}`,
  )
}

function errorSuffix(errorCount: number): string {
  return errorCount === 0 ? '' : `, ${errorCount} failed`
}

export function describeCleanProgress({ deleted }: CleanResult): string {
  return line('cleaning', `${keysText(deleted)} deleted`)
}

export function describeClean({ deleted, kept }: CleanResult, keyPrefix: string): string[] {
  const lines = [line('deleted', `${keysText(deleted)} of the benchmark with --key-prefix ${keyPrefix}`)]
  if (kept > 0)
    lines.push(line('kept', `${keysText(kept)} with such a name, but with another value or a concurrent write`))
  return lines
}

function keysText(count: number): string {
  return count === 1 ? '1 key' : `${count} keys`
}

export function describeMeasurement(measurement: Measurement, hasVerifiedValue: boolean): string[] {
  const { load } = measurement
  const lines = [
    line(
      'throughput',
      `${Math.round(load.operationsPerSecond)} operations/s (${load.operations} in ${Number(load.seconds.toFixed(1))} s)`,
    ),
    line('per second', load.perSecond.join(' ')),
  ]
  if (load.putLatency.count > 0) lines.push(line('put latency', latencyText(load.putLatency)))
  if (load.getLatency.count > 0) lines.push(line('get latency', latencyText(load.getLatency)))
  if (load.conflicts > 0) lines.push(line('conflicts', `${load.conflicts} attempts were retried`))
  if (load.absent > 0) lines.push(line('absent', `${load.absent} gets found no value`))
  if (load.unstarted > 0)
    lines.push(line('unstarted', `${load.unstarted} operations were due and never found a free lane`))
  lines.push(line('errors', errorsText(load)))
  if (measurement.operationsPerSync !== undefined) {
    lines.push(line('fsync', `${measurement.operationsPerSync.toFixed(1)} operations per fsync, over all stores`))
  }
  const cpu = cpuText(measurement)
  if (cpu !== '') lines.push(line('processor', cpu))
  if (load.violationCount > 0) lines.push(line('verified', violationsText(load)))
  else lines.push(line('verified', hasVerifiedValue ? 'every value read was right' : 'nothing: no value was read'))
  return lines
}

export function violationsText(load: LoadResult): string {
  const kinds = Object.entries(load.violations).filter(([, count]) => count > 0)
  return `VIOLATIONS: ${kinds.map(([kind, count]) => `${count} ${kind}`).join(', ')}`
}

function errorsText(load: LoadResult): string {
  if (load.errorCount === 0) return 'none'
  return Object.entries(load.errors)
    .map(([code, count]) => `${code} ${count}`)
    .join(', ')
}

function latencyText(latency: LatencySummary): string {
  const { p50Ms, p90Ms, p99Ms, p999Ms, maxMs } = latency
  return `p50 ${ms(p50Ms)}  p90 ${ms(p90Ms)}  p99 ${ms(p99Ms)}  p99.9 ${ms(p999Ms)}  max ${ms(maxMs)} ms`
}

function cpuText(measurement: Measurement): string {
  const parts: string[] = []
  const generator = measurement.load.generatorCpuUsPerOperation
  if (generator !== undefined) parts.push(`${generator.toFixed(1)} us per operation in this process`)
  if (measurement.serverCpuUsPerOperation !== undefined) {
    parts.push(`${measurement.serverCpuUsPerOperation.toFixed(1)} us in the servers`)
  }
  return parts.join(', ')
}

function line(label: string, text: string): string {
  return `${label.padEnd(12)} ${text}`
}

function ms(value: number): string {
  return value.toFixed(value < 10 ? 3 : 1)
}

function percent(ratio: number): string {
  return `${Math.round(ratio * 100)} %`
}

function seconds(milliseconds: number): string {
  return `${milliseconds / 1000} s`
}
