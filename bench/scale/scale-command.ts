/** `bench scale`: starts the clusters, runs the selected measurements and evaluates the goals. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock } from '../../src/base/index.ts'
import { type Judged, type RatioRule, ratios, ratioTable, runComparison, WORKLOADS } from '../compare/index.ts'
import type { ValueKind } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type ChildProcesses, FlotillaSystem, type System, withServersAndData } from '../systems/index.ts'
import { measureFailover } from './failover.ts'
import {
  endingVerdicts,
  failoverVerdicts,
  idleVerdicts,
  MANY_SHARDS_RULES,
  SLOW_DISK_RULES,
  type Verdict,
} from './goals.ts'
import { measureIdle } from './idle.ts'
import { measureEndings } from './mass-expiry.ts'
import { measureScaleOut, type ScaleOutOptions } from './scale-out.ts'
import { scaleOutRows, scaleOutTables, scaleOutVerdicts } from './sizing.ts'

/** What `compare --all-goals` adds to a comparison. */
export const GOAL_PARTS = ['many-shards', 'slow-disk', 'idle', 'failover'] as const
export const SCALE_PARTS = [...GOAL_PARTS, 'lifetimes', 'scale-out'] as const

/** The flag defaults, for which the goals are defined. */
export const SCALE_DEFAULTS = {
  shards: '1000',
  idleShards: '10000',
  syncDelay: '100ms',
  kills: '10',
  stores: '3,6,12',
  brokers: '1,3',
  endingKeys: '300000',
  endingSpread: '60s',
} as const

export interface ScaleOptions extends Pick<ScaleOutOptions, 'storeCounts' | 'brokerCounts'> {
  readonly parts: readonly string[]
  readonly shards: number
  readonly idleShards: number
  readonly syncDelayMs: number
  readonly kills: number
  readonly endingKeys: number
  readonly endingSpreadMs: number
  readonly rounds: number
  readonly durationMs: number
  readonly runInMs: number
  readonly keyCount: number
  readonly valueBytes: number
  readonly values: ValueKind
  readonly directory: string
  readonly jsonFile: string | undefined
  /** Whether to exit with 1 if a goal is missed. */
  readonly enforce: boolean
}

const WARM_UP_MS = 2_000
const TIMEOUT_MS = 10_000

interface Part {
  readonly part: string
  readonly figures: unknown
  readonly isReached: boolean
  readonly isWrong: boolean
}

/** Returns the exit code. */
export async function scaleCommand(
  options: ScaleOptions,
  clock: Clock,
  print: (line: string) => void,
): Promise<number> {
  const { report, exitCode } = await measureScale(options, clock, print)
  if (options.jsonFile !== undefined) writeFileSync(options.jsonFile, `${JSON.stringify(report, undefined, 2)}\n`)
  return exitCode
}

/** The exit code is 0, or 1 when a read was wrong or, with `enforce`, a goal was missed. */
export async function measureScale(
  options: ScaleOptions,
  clock: Clock,
  print: (line: string) => void,
): Promise<Judged> {
  const parts = await withServersAndData(options.directory, async (children, parent) => {
    const missing = new FlotillaSystem(children).missing()
    if (missing !== undefined) throw new OperatingError(missing)
    const done: Part[] = []
    for (const part of options.parts) {
      const directory = join(parent, part)
      mkdirSync(directory)
      done.push(await measurePart(part, { ...options, directory }, children, clock, print))
    }
    return done
  })
  const isMissed = parts.some(({ isReached }) => !isReached)
  const hasFailed = parts.some(({ isWrong }) => isWrong) || (options.enforce && isMissed)
  return { report: { options, parts }, exitCode: hasFailed ? 1 : 0 }
}

async function measurePart(
  part: string,
  options: ScaleOptions,
  children: ChildProcesses,
  clock: Clock,
  print: (line: string) => void,
): Promise<Part> {
  const baseline = new FlotillaSystem(children, { name: 'baseline' })
  if (part === 'idle') {
    print(`${options.idleShards} idle shards`)
    const figures = await measureIdle(children, options.directory, options.idleShards, clock)
    const { bytesPerShard, startMs } = figures
    if (bytesPerShard !== undefined) print(`  ${(bytesPerShard / 1024).toFixed(1)} KiB per shard on each store`)
    print(`  ${(startMs / 1000).toFixed(1)} s from the start to ready`)
    return withVerdicts(part, figures, idleVerdicts(figures), print)
  }
  if (part === 'failover') {
    print(`full load for ${options.runInMs / 1000} s, then a store is killed ${options.kills} times`)
    const figures = await measureFailover(baseline, options, clock)
    return withVerdicts(part, figures, failoverVerdicts(figures), print)
  }
  if (part === 'lifetimes') {
    print(`${options.endingKeys} keys with a lifetime end within ${options.endingSpreadMs / 1000} s`)
    const figures = await measureEndings(baseline, options, clock)
    return withVerdicts(part, figures, endingVerdicts(figures), print)
  }
  if (part === 'scale-out') {
    print(`the cost of a put with ${options.storeCounts.join(', ')} stores`)
    const samples = await measureScaleOut(children, options, clock, print)
    const medians = scaleOutRows(samples)
    for (const line of scaleOutTables(medians)) print(line)
    return withVerdicts(part, { samples, medians }, scaleOutVerdicts(medians), print)
  }
  if (part === 'slow-disk') {
    print(`one disk of three takes ${options.syncDelayMs} ms longer for each sync; the baseline has three equal ones`)
    const variant = new FlotillaSystem(children, { slowSyncMs: options.syncDelayMs })
    return await besideBaseline(part, [variant, baseline], SLOW_DISK_RULES, options, clock, print)
  }
  print(`${options.shards} shards; the baseline has as many as a cluster comes with`)
  const harder = new FlotillaSystem(children, { shards: options.shards })
  return await besideBaseline(part, [harder, baseline], MANY_SHARDS_RULES, options, clock, print)
}

function withVerdicts(part: string, figures: unknown, judged: readonly Verdict[], print: (line: string) => void): Part {
  for (const { what, reached } of judged) print(`  ${(reached ? 'yes' : 'not yet').padEnd(9)}${what}`)
  return { part, figures, isReached: judged.every(({ reached }) => reached), isWrong: false }
}

async function besideBaseline(
  part: string,
  systems: readonly System[],
  rules: readonly RatioRule[],
  options: ScaleOptions,
  clock: Clock,
  print: (line: string) => void,
): Promise<Part> {
  const workloads = WORKLOADS.filter(({ name }) => rules.some(({ workload }) => workload === name))
  const samples = await runComparison({
    ...options,
    systems,
    workloads,
    warmUpMs: WARM_UP_MS,
    timeoutMs: TIMEOUT_MS,
    clock,
    onStart: () => {},
    onSample: ({ system, workload, measurement: { load } }) => {
      const rate = `${Math.round(load.operationsPerSecond)}/s`
      print(`  ${workload.padEnd(9)} ${system.padEnd(9)} ${rate}, p99 ${load.latency.p99Ms.toFixed(1)} ms`)
    },
  })
  const judged = ratios(samples, rules)
  for (const line of ratioTable(judged, workloads)) print(line)
  return {
    part,
    figures: { samples, ratios: judged },
    isReached: judged.length === rules.length && judged.every(({ reached }) => reached !== false),
    isWrong: samples.some(({ measurement }) => measurement.load.violationCount > 0),
  }
}
