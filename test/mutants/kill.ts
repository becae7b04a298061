/**
 * Tries to kill a mutant with the simulator and the tests of its area. A test counts only if it fails twice with the
 * mutant and passes without it.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { type ChildResult, runChild } from './child.ts'
import { compiled } from './working-copy.ts'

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
  /** The killing test file. */
  readonly tests: Catch
  /** The test of that file that kills the mutant on its own, if there is one. */
  readonly testName?: string | undefined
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
  passesTests(file: string, testName?: string): Promise<boolean>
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
const SEEDER = 'test/support/seed.ts'
const REPORTER = 'test/mutants/first-failure.ts'
const SURVIVED: Catches = { simulation: undefined, tests: undefined }

/** Runs both the simulator and the tests. */
export async function killWithBoth(
  workspace: Workspace,
  files: readonly string[],
  limits: SearchLimits,
): Promise<Catches> {
  const simulation = await killWithSimulation(workspace, limits)
  return { ...(await killWithTests(workspace, byCost(files, workspace.costs), limits)), simulation }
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
  if (early.tests !== undefined) return early
  const simulation = await killWithSimulation(workspace, limits)
  if (simulation !== undefined) return { simulation, tests: undefined }
  const others = ordered.filter((file) => !first.includes(file))
  return killWithTests(workspace, others, limits)
}

/** Reruns only the checks that killed it before. Undefined if there were none or they no longer do. */
export async function repeatKill(
  workspace: Workspace,
  known: Catches,
  limits: SearchLimits,
): Promise<Catches | undefined> {
  const { tests: file, testName } = known
  if (file !== undefined) {
    if (!existsSync(path.join(workspace.directory, file))) return undefined
    if (testName !== undefined) {
      const { kind } = await runTests(workspace.directory, file, testName)
      if (kind !== 'passed' && (await confirm(workspace, file, testName))) return { ...SURVIVED, tests: file, testName }
    }
    const catches = await killWithTests(workspace, [file], limits)
    return catches.tests === undefined ? undefined : catches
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
  const undecided = /UNDECIDED history of seed (\d+)/.exec(output)?.[1]
  if (seed === undefined && undecided !== undefined) {
    // An undecided history does not kill a mutant, so the search continues.
    const next = Number(undecided) + 1
    return next < first + count ? await runSeeds(workspace, next, first + count - next, limits) : undefined
  }
  if (!(await workspace.baseline.passesSeed(Number(seed ?? first)))) return undefined
  return seed === undefined ? `before any seed: ${reasonOf(output)}` : `seed ${seed}: ${reasonOf(output)}`
}

/** A seed is deterministic, so one failure suffices. */
export function simulate(directory: string, first: number, count: number, limits: SearchLimits): Promise<ChildResult> {
  const many = ['--from', `${first}`, '--count', `${count}`, '--ticks', `${limits.ticks}`, '--jobs', '1', '--first']
  const words = [compiled(SIMULATOR), ...many, '--seed-seconds', `${SEED_SECONDS_MAX}`]
  return runChild(words, directory, limits.simulationMs)
}

/** Returns the first file that kills the mutant. */
export async function killWithTests(
  workspace: Workspace,
  files: readonly string[],
  limits: SearchLimits,
): Promise<Catches> {
  let leftMs = limits.testsMs
  for (const file of files) {
    if (leftMs <= 0) return { ...SURVIVED, isCutShort: true }
    const { kind, output, spentMs } = await runTests(workspace.directory, file)
    leftMs -= spentMs
    if (kind === 'passed') {
      workspace.costs.set(file, spentMs)
      continue
    }
    const testName = /^failed test: (.+)$/m.exec(output)?.[1]
    if (testName !== undefined && (await confirm(workspace, file, testName)))
      return { ...SURVIVED, tests: file, testName }
    // The process crashed, or the test depends on others. Exceeding the time limit needs no second run.
    const isKilled = await (kind === 'hung' ? workspace.baseline.passesTests(file) : confirm(workspace, file))
    if (isKilled) return { ...SURVIVED, tests: file }
  }
  return SURVIVED
}

/** Whether a failed file or test fails again with the mutant, and passes without it. */
async function confirm({ directory, baseline }: Workspace, file: string, testName?: string): Promise<boolean> {
  const { kind } = await runTests(directory, file, testName)
  return kind !== 'passed' && (await baseline.passesTests(file, testName))
}

/** Runs a file, or its tests of one name, until the first failure. A run that fails after a pause is repeated. */
export async function runTests(directory: string, file: string, testName?: string): Promise<ChildResult> {
  const pattern = testName && RegExp.escape(testName)
  const words = [
    `--import=${compiled(SEEDER)}`,
    `--test-reporter=${compiled(REPORTER)}`,
    // An open handle would keep the process alive until the limit, which counts as a kill.
    '--test-force-exit',
    ...(pattern === undefined ? [] : [`--test-name-pattern=^${pattern}$`]),
    compiled(file),
  ]
  for (;;) {
    const result = await runChild(words, directory, FILE_MS_MAX)
    if (result.kind === 'passed' || !result.wasStopped) return result
  }
}

/** The test files that `test` names: itself, or all below the folder. */
export function testFiles(directory: string, test: string): string[] {
  const full = path.join(directory, test)
  if (!existsSync(full)) return []
  if (!statSync(full).isDirectory()) return [test]
  return readdirSync(full, { recursive: true, encoding: 'utf8' })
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
