/**
 * Tries to kill a mutant with the simulator and the tests of its area. A test file counts only if it fails twice with
 * the mutant and passes without it.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { type ChildResult, runChild } from './child.ts'

/** Limits per working copy, in CPU time if available. */
export interface SearchLimits {
  /** Seeds 1 to this are played. */
  readonly seeds: number
  /** How long faults go on in each, in the simulator's ticks. */
  readonly ticks: number
  /** Milliseconds for all seeds together, and for all test files together. */
  readonly simulationMs: number
  readonly testsMs: number
}

/** Undefined if the mutant survived. */
export type Catch = string | undefined

export interface Catches {
  readonly simulation: Catch
  readonly tests: Catch
  /** The budget ran out before all checks ran, so survival is inconclusive. */
  readonly isCutShort?: boolean | undefined
}

/** The mutated copy, and the baseline check. */
export interface Workspace {
  /** The copy with the bug. */
  readonly directory: string
  readonly baseline: BaselineSources
  readonly costs: Costs
}

export interface BaselineSources {
  passesFile(file: string): Promise<boolean>
  passesSeed(seed: number): Promise<boolean>
}

/** The measured durations of test files. */
export interface Costs {
  get(file: string): number | undefined
  set(file: string, ms: number): void
}

const SEED_SECONDS_MAX = 60
const FILE_MS_MAX = 120_000
/** What two or three seeds of the simulator take. */
const QUICK_MS_MAX = 15_000
/** A high estimate for an unmeasured file. */
const UNKNOWN_MS = 2_000
const SIMULATOR = 'tools/dev/sim/main.ts'
/** No test file has such a name. */
const TIME_IS_OVER = 'time is over'

/** Runs both the simulator and the tests. */
export async function killWithBoth(
  workspace: Workspace,
  files: readonly string[],
  limits: SearchLimits,
): Promise<Catches> {
  const simulation = await killWithSimulation(workspace, limits)
  const tests = await killWithTests(workspace, byCost(files, workspace.costs), limits)
  return tests === TIME_IS_OVER ? { simulation, tests: undefined, isCutShort: true } : { simulation, tests }
}

/**
 * Stops at the first kill. The order is: tests that name the mutated module, other fast tests, the simulator, slow
 * tests. Within each class, the cheapest runs first.
 */
export async function killLikeliestFirst(
  workspace: Workspace,
  module: string,
  files: readonly string[],
  limits: SearchLimits,
): Promise<Catches> {
  const isNear = (file: string): boolean =>
    readFileSync(path.join(workspace.directory, file), 'utf8').includes(path.posix.basename(module))
  const ordered = byCost(files, workspace.costs)
  const near = ordered.filter(isNear)
  const quick = ordered.filter((file) => !near.includes(file) && costOf(file, workspace.costs) <= QUICK_MS_MAX)
  const first = [...near, ...quick]
  const early = await killWithTests(workspace, first, limits)
  if (early !== undefined && early !== TIME_IS_OVER) return { simulation: undefined, tests: early }
  const simulation = await killWithSimulation(workspace, limits)
  if (simulation !== undefined) return { simulation, tests: undefined }
  const others = ordered.filter((file) => !first.includes(file))
  const tests = await killWithTests(workspace, others, limits)
  return tests === TIME_IS_OVER ? { simulation, tests: undefined, isCutShort: true } : { simulation, tests }
}

/** Reruns only the checks that killed it before. Undefined if there were none or they no longer do. */
export async function repeatKill(
  workspace: Workspace,
  known: Catches,
  limits: SearchLimits,
): Promise<Catches | undefined> {
  const { directory } = workspace
  if (known.tests !== undefined) {
    const files = testFiles(directory, known.tests)
    const tests = await killWithTests(workspace, files, limits)
    return tests === undefined || tests === TIME_IS_OVER ? undefined : { simulation: undefined, tests }
  }
  const seed = /^seed (\d+)/.exec(known.simulation ?? '')?.[1]
  if (seed === undefined) return undefined
  const simulation = await runSeeds(workspace, Number(seed), 1, limits)
  return simulation === undefined ? undefined : { simulation, tests: undefined }
}

/** Plays seeds in one process, until one fails or the time is over. */
export function killWithSimulation(workspace: Workspace, limits: SearchLimits): Promise<Catch> {
  return runSeeds(workspace, 1, limits.seeds, limits)
}

async function runSeeds(workspace: Workspace, first: number, count: number, limits: SearchLimits): Promise<Catch> {
  const { kind, output } = await simulate(workspace.directory, first, count, limits)
  // Exhausting the budget is inconclusive. A hung seed reports its own failure.
  if (kind !== 'failed') return undefined
  const seed = /FAILURE of seed (\d+)/.exec(output)?.[1]
  if (!(await workspace.baseline.passesSeed(Number(seed ?? first)))) return undefined
  return seed === undefined ? `before any seed: ${reasonOf(output)}` : `seed ${seed}: ${reasonOf(output)}`
}

/** A seed is deterministic, so one failure suffices. */
export function simulate(directory: string, first: number, count: number, limits: SearchLimits): Promise<ChildResult> {
  const many = ['--from', `${first}`, '--count', `${count}`, '--ticks', `${limits.ticks}`, '--jobs', '1', '--first']
  const words = ['--import', 'tsx', SIMULATOR, ...many, '--seed-seconds', `${SEED_SECONDS_MAX}`]
  return runChild(words, directory, limits.simulationMs)
}

/** Returns the first file that kills the mutant, or `TIME_IS_OVER`. */
export async function killWithTests(
  workspace: Workspace,
  files: readonly string[],
  limits: SearchLimits,
): Promise<Catch> {
  let leftMs = limits.testsMs
  for (const file of files) {
    if (leftMs <= 0) return TIME_IS_OVER
    const { isFailing, spentMs } = await fails(workspace.directory, file)
    leftMs -= spentMs
    if (!isFailing) workspace.costs.set(file, spentMs)
    else if (await workspace.baseline.passesFile(file)) return file
  }
  return undefined
}

/** Whether a test file fails reproducibly, and not because of a pause. */
export async function fails(directory: string, file: string): Promise<{ isFailing: boolean; spentMs: number }> {
  let spentMs = 0
  let failures = 0
  while (failures < 2) {
    // A test that fails may leave a store open, which would keep its process alive until the limit.
    const result = await runChild(['--import', 'tsx', '--test', '--test-force-exit', file], directory, FILE_MS_MAX)
    spentMs += result.spentMs
    if (result.kind === 'passed') return { isFailing: false, spentMs: result.spentMs }
    // Exceeding the CPU limit needs no confirmation.
    if (result.kind === 'hung') failures++
    if (!result.wasStopped) failures++
  }
  return { isFailing: true, spentMs }
}

/** The test files that `test` names: itself, or all directly in the folder. */
export function testFiles(directory: string, test: string): string[] {
  const full = path.join(directory, test)
  if (!existsSync(full)) return []
  if (!statSync(full).isDirectory()) return [test]
  return readdirSync(full)
    .filter((name) => name.endsWith('.test.ts'))
    .sort()
    .map((name) => path.posix.join(test, name))
}

function byCost(files: readonly string[], costs: Costs): string[] {
  return [...files].sort((one, other) => costOf(one, costs) - costOf(other, costs))
}

function costOf(file: string, costs: Costs): number {
  return costs.get(file) ?? UNKNOWN_MS
}

/** Extracts the failure message from a simulation's output. */
function reasonOf(output: string): string {
  const lines = output.split('\n').map((line) => line.trim())
  const failure = lines.findIndex((line) => line.startsWith('FAILURE of seed'))
  // The shape of the cluster stands between the heading and the message.
  const told = failure < 0 ? undefined : lines[failure + 2]
  const line = told ?? lines.filter((each) => each !== '').at(-1) ?? 'it ended without a word'
  return line.slice(0, 140)
}
