/** `npm run mutants`: applies each mutant to a copy of the sources and checks that the simulator or a test kills it. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { isInGate } from '../../tools/dev/test-runner/suites.ts'
import { Baseline } from './baseline.ts'
import {
  type BaselineSources,
  type Catches,
  killLikeliestFirst,
  killWithBoth,
  repeatKill,
  type SearchLimits,
  testFiles,
} from './kill.ts'
import { MUTANTS } from './list.ts'
import { AREA_TESTS, type Mutant } from './mutant.ts'
import { catchesInResults, describeVerdict, resultsTable, summary } from './report.ts'
import { countsFor, evidenceOf, type Verdict, VerdictCache } from './verdict-cache.ts'
import { WorkingCopy } from './working-copy.ts'

const HELP = `Usage: npm run mutants -- [options]

  --only PART       only mutants whose name or area contains this; may be repeated
  --jobs J          mutants tested in parallel (2)
  --seeds N         simulated seeds per mutant, from 1 (24)
  --ticks T         duration of the fault phase, in ticks of 50 virtual ms (600)
  --budget S        seconds of processor time per mutant for the simulator, four times as many for the tests (150)
  --fast            stop at the first kill, trying the previous killer and fast tests first
  --resume          skip mutants whose cached verdict is still valid
  --at-most N       stop after this many mutants; continue with --resume
  --keep FILE       append each verdict to this file (.artifacts/mutants.jsonl)
  --results         update the table in test/mutants/RESULTS.md, marking rows without a current verdict as earlier

A run may be paused or interrupted at any time. Completed verdicts are kept.
Exit codes: 0 every mutant was killed or is known to survive, 1 one was not, 2 usage.`

const ROOT = path.resolve(import.meta.dirname, '../..')
const RESULTS = 'test/mutants/RESULTS.md'
const TESTS_PER_SIMULATION = 4
const EXIT_INTERRUPTED = 130
const COMMAND = 'npm run mutants -- --results'
const FAST_MEANS =
  'It stops at the first kill, trying the previous killer and fast tests first. An empty column means that the check was not run.'

class UsageError extends Error {}

// Exit hooks remove the copies and kill running checks.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.once(signal, () => process.exit(EXIT_INTERRUPTED))

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (error) {
  const isUsage =
    error instanceof UsageError || (error as { code?: string }).code?.startsWith('ERR_PARSE_ARGS') === true
  if (!isUsage) throw error
  console.error(`${(error as Error).message}\n\n${HELP}`)
  process.exitCode = 2
}

async function main(words: readonly string[]): Promise<number> {
  const { values } = parseArgs({
    args: [...words],
    options: {
      only: { type: 'string', multiple: true, default: [] },
      jobs: { type: 'string', default: '2' },
      seeds: { type: 'string', default: '24' },
      ticks: { type: 'string', default: '600' },
      budget: { type: 'string', default: '150' },
      fast: { type: 'boolean', default: false },
      'at-most': { type: 'string' },
      resume: { type: 'boolean', default: false },
      keep: { type: 'string', default: path.join(ROOT, '.artifacts', 'mutants.jsonl') },
      results: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.help) {
    console.log(HELP)
    return 0
  }
  const budgetMs = 1000 * whole('budget', values.budget)
  const limits = {
    seeds: whole('seeds', values.seeds),
    ticks: whole('ticks', values.ticks),
    simulationMs: budgetMs,
    testsMs: TESTS_PER_SIMULATION * budgetMs,
  }
  const chosen = MUTANTS.filter(
    ({ id, area }) => values.only.length === 0 || values.only.some((part) => id.includes(part) || area.includes(part)),
  )
  if (chosen.length === 0) throw new UsageError('no planted bug has such a name')
  const cache = new VerdictCache(values.keep)
  const sources = new WorkingCopy(ROOT)
  try {
    const baseline = new Baseline(sources, limits)
    const left = values.resume ? chosen.filter((mutant) => !cache.isCurrent(mutant, sources)) : [...chosen]
    console.log(`${chosen.length - left.length} of ${chosen.length} verdicts stand`)
    const queue = values['at-most'] === undefined ? left : left.slice(0, whole('at-most', values['at-most']))
    const published = catchesInResults(readResults())
    const judge = () => testQueue(queue, { cache, published, baseline, limits, isFast: values.fast })
    await Promise.all(Array.from({ length: Math.min(whole('jobs', values.jobs), queue.length) }, judge))
    const standing = new Map<string, Verdict>()
    for (const mutant of MUTANTS) {
      const verdict = cache.verdict(mutant.id)
      if (verdict !== undefined && cache.isCurrent(mutant, sources)) standing.set(mutant.id, verdict)
    }
    console.log(summary(chosen, standing))
    if (values.results) writeResults(resultsTable(MUTANTS, standing, published), values.fast)
    return chosen.some((mutant) => isLost(mutant, standing.get(mutant.id))) ? 1 : 0
  } finally {
    sources.close()
  }
}

interface MutationRun {
  readonly cache: VerdictCache
  /** Hints for mutants without a cached verdict. */
  readonly published: ReadonlyMap<string, Catches>
  readonly baseline: BaselineSources
  readonly limits: SearchLimits
  readonly isFast: boolean
}

/** Processes the queue in its own working copy. */
async function testQueue(queue: Mutant[], { cache, published, baseline, limits, isFast }: MutationRun): Promise<void> {
  const copy = new WorkingCopy(ROOT)
  try {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const { directory } = copy
      const { id, area } = mutant
      const workspace = { directory, baseline, costs: cache }
      const files = [...new Set(AREA_TESTS[area].flatMap((test) => testFiles(directory, test)))].filter(isInGate)
      const last = cache.verdict(id) ?? published.get(id)
      const known = last !== undefined && countsFor(mutant, last) ? last : undefined
      const startedMs = Date.now()
      const catches = await copy.with(mutant, async (): Promise<Catches> => {
        if (!isFast) return killWithBoth(workspace, files, limits)
        const again = known === undefined ? undefined : await repeatKill(workspace, known, limits)
        return again ?? killLikeliestFirst(workspace, mutant.file, files, limits)
      })
      const { simulation, tests, testName, isCutShort } = catches
      if (isCutShort === true && simulation === undefined) {
        console.log(`TIME IS OVER  ${area}: ${id}`)
        // Without its evidence, an earlier verdict is only a hint.
        cache.keep({ simulation, tests, ...known, id, evidence: undefined })
        continue
      }
      const verdict = { id, simulation, tests, testName, evidence: evidenceOf(mutant, catches, copy) }
      cache.keep(verdict)
      console.log(describeVerdict(mutant, verdict, Date.now() - startedMs))
    }
  } finally {
    copy.close()
  }
}

/** The mutant survived or was not tested, without a documented reason. */
function isLost({ survives }: Mutant, verdict: Verdict | undefined): boolean {
  return survives === undefined && verdict?.simulation === undefined && verdict?.tests === undefined
}

function readResults(): string {
  const file = path.join(ROOT, RESULTS)
  return existsSync(file) ? readFileSync(file, 'utf8') : ''
}

function writeResults(table: string, isFast: boolean): void {
  const made = isFast ? `\`${COMMAND} --fast\`. ${FAST_MEANS}` : `\`${COMMAND}\`.`
  writeFileSync(path.join(ROOT, RESULTS), `# Mutation results\n\nMade by ${made}\n\n${table}\n`)
}

function whole(name: string, text: string): number {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 1) throw new UsageError(`--${name} is a whole number from 1`)
  return value
}
