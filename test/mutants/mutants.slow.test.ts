/** The mutation testing tool: isolated source copies, baseline runs and cached verdicts. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { ROOT } from '../support/places.ts'
import {
  catchesInResults,
  evidenceOf,
  formatVerdict,
  killWithTests,
  MUTANTS,
  type Mutant,
  parseVerdicts,
  plant,
  repeatKill,
  resultsTable,
  runChild,
  runTests,
  type SearchLimits,
  summary,
  VerdictCache,
  WorkingCopy,
  type Workspace,
} from './index.ts'

test('rejects a mutant whose anchor is missing or ambiguous', () => {
  const [mutant] = MUTANTS
  assert(mutant !== undefined)
  assert.throws(() => plant(mutant, 'something else'), /occurs 0 times/)
  assert.throws(() => plant(mutant, mutant.before + mutant.before), /occurs 2 times/)
})

function sourceOf({ file }: Mutant): string {
  return readFileSync(path.join(ROOT, file), 'utf8')
}

const LIMITS: SearchLimits = { seeds: 1, ticks: 100, simulationMs: 60_000, testsMs: 60_000 }

/** A setup in which all baseline checks pass, or all fail. */
function workspaceIn({ directory }: WorkingCopy, passes = true): Workspace {
  const baseline = { passesTests: () => Promise.resolve(passes), passesSeed: () => Promise.resolve(passes) }
  return { directory, baseline, costs: new Map<string, number>() }
}

test('a mutant is applied and killed in a copy, leaving the sources unchanged', {
  timeout: 180_000,
}, async () => {
  const mutant = MUTANTS.find(({ id }) => id === 'hand out an id twice')
  assert(mutant !== undefined)
  const before = sourceOf(mutant)
  const file = 'test/machine/placement/placement-machine.test.ts'
  const workshop = new WorkingCopy(ROOT)
  try {
    const sources = workshop.fingerprint()
    const workspace = workspaceIn(workshop)
    await workshop.with(mutant, async () => {
      assert.notEqual(workshop.fingerprint(), sources, 'other sources have the same name')
      assert.equal(sourceOf(mutant), before)
      const known = await killWithTests(workspace, [file], LIMITS)
      assert.equal(known.tests, file)
      assert.notEqual(known.testName, undefined)
      assert.deepEqual(await repeatKill(workspace, known, LIMITS), known)
      assert.deepEqual(await repeatKill(workspace, { ...known, testName: 'a renamed test' }, LIMITS), known)
      const accused = await killWithTests(workspaceIn(workshop, false), [file], LIMITS)
      assert.equal(accused.tests, undefined, 'what fails without the bug too has noticed nothing')
    })
    assert.equal((await runTests(workshop.directory, file)).kind, 'passed', 'it fails without the bug')
    assert.equal(workshop.fingerprint(), sources)
    assert.equal(readFileSync(path.join(workshop.directory, mutant.file), 'utf8'), before, 'the bug is taken out again')
  } finally {
    workshop.close()
  }
  assert(!existsSync(workshop.directory))
})

test('a test is named only if it fails alone, a single failure is no kill, and programs run the copy', async (t) => {
  const copy = new WorkingCopy(ROOT)
  t.after(() => copy.close())
  const file = 'test/machine/placement/placement-machine.test.ts'
  const imports = `
    import assert from 'node:assert'
    import { spawnSync } from 'node:child_process'
    import { mkdirSync } from 'node:fs'
    import { describe, test } from 'node:test'
    import { storeCommand } from '../../../tools/dev/cluster/programs.ts'
  `
  const check = async (body: string, expected: readonly (string | undefined)[]): Promise<void> => {
    const kill = () => killWithTests(workspaceIn(copy), [file], LIMITS)
    const { tests, testName } = await copy.edit(file, () => imports + body, kill)
    assert.deepEqual([tests, testName], expected, body)
  }
  await check("describe('suite', () => { test('a (b) + c', () => assert.fail()) })", [file, 'a (b) + c'])
  await check("let n = 0; test('first', () => { n++ }); test('second', () => assert(n === 0))", [file, undefined])
  await check("test('crash', () => process.exit(1))", [file, undefined])
  await check("test('once', () => assert(!mkdirSync('marker', { recursive: true })))", [undefined, undefined])
  const store = "test('store', () => assert(spawnSync(process.execPath, storeCommand('').slice(1)).status !== 42))"
  await copy.edit(
    'tools/flotilla.ts',
    () => 'process.exit(42)',
    () => check(store, [file, 'store']),
  )
})

test('a cached kill lasts until the mutant, its source or its test changes; survivors rerun after any change', async () => {
  const mutant = MUTANTS.find(({ id }) => id === 'hand out an id twice')
  assert(mutant !== undefined)
  const caught = { simulation: undefined, tests: 'test/machine/placement/placement-machine.test.ts' }
  const folder = mkdtempSync(path.join(tmpdir(), 'flotilla-kept-'))
  const workshop = new WorkingCopy(ROOT)
  try {
    const file = path.join(folder, 'new', 'kept.jsonl')
    new VerdictCache(file).keep({ id: mutant.id, ...caught, evidence: evidenceOf(mutant, caught, workshop) })
    const kept = new VerdictCache(file)
    assert.equal(kept.verdict(mutant.id)?.tests, caught.tests)
    assert(kept.isCurrent(mutant, workshop))
    assert(!kept.isCurrent({ ...mutant, after: `${mutant.after} ` }, workshop))
    assert(!kept.isCurrent({ ...mutant, area: 'leases' }, workshop), 'that test does not answer for this area')
    for (const [changed, remains] of [
      [mutant.file, false],
      [caught.tests, false],
      ['test/machine/kv/kv-machine.test.ts', true],
      ['src/base/limits.ts', true],
    ] as const)
      await workshop.edit(
        changed,
        (source) => `${source}\n`,
        () => assert.equal(kept.isCurrent(mutant, workshop), remains, changed),
      )
    // A test's fingerprint includes its imports from `test/`.
    const helped = { simulation: undefined, tests: 'test/placement/shard-reports.test.ts' }
    kept.keep({ id: mutant.id, ...helped, evidence: evidenceOf(mutant, helped, workshop) })
    const edited = (file: string, remains: boolean): Promise<void> =>
      workshop.edit(
        file,
        (source) => `${source}\n`,
        () => assert.equal(kept.isCurrent(mutant, workshop), remains, file),
      )
    await edited('test/support/builders/map-arbitraries.ts', false)
    await edited('test/support/builders/plan-clusters.ts', true)
    const survived = { simulation: undefined, tests: undefined }
    kept.keep({ id: mutant.id, ...survived, evidence: evidenceOf(mutant, survived, workshop) })
    assert(kept.isCurrent(mutant, workshop))
    await workshop.edit(
      'src/base/limits.ts',
      (source) => `${source}\n`,
      () => assert(!kept.isCurrent(mutant, workshop)),
    )
    kept.keep({ id: mutant.id, ...caught })
    assert(!kept.isCurrent(mutant, workshop), 'a verdict without evidence is a hint')
  } finally {
    workshop.close()
    rmSync(folder, { recursive: true })
  }
})

test('kills a program that exceeds its CPU limit, and captures the output of one that fails', async () => {
  const busy = await runChild(['-e', 'for (;;);'], ROOT, 1_000)
  assert.equal(busy.kind, 'hung')
  assert(busy.spentMs > 0)
  const failing = await runChild(['-e', 'console.log("so far"); process.exit(3)'], ROOT, 60_000)
  assert.deepEqual([failing.kind, failing.output], ['failed', 'so far\n'])
})

test('the report lists the test that killed each mutant, and the survivors', () => {
  const [first, second, third] = MUTANTS
  assert(first !== undefined && second !== undefined && third !== undefined)
  const verdicts = parseVerdicts(
    formatVerdict({ id: first.id, simulation: 'seed 3: two leaders', tests: undefined }) +
      formatVerdict({ id: second.id, simulation: undefined, tests: undefined }) +
      formatVerdict({ id: third.id, simulation: undefined, tests: 'test/raft/x.test.ts', testName: 'a | b' }),
  )
  assert.match(
    summary(MUTANTS, verdicts),
    /^2 of 3 mutants caught \(66.7 %\): 1 by the simulator, 1 by tests of their area, 1 by the simulator alone$/,
  )
  const table = resultsTable(MUTANTS, verdicts)
  assert(table.includes(`| core | ${first.id} | ${first.breaks} | seed 3 | - |`), table)
  assert(table.includes('test/raft/x.test.ts |'))
  assert(table.includes(`- ${second.id}: `))
  const read = catchesInResults(`| figure | value |\n\n${table}`)
  assert.deepEqual(
    [first, second, third].map(({ id }) => read.get(id)),
    [
      { simulation: 'seed 3', tests: undefined, testName: undefined },
      { simulation: undefined, tests: undefined, testName: undefined },
      { simulation: undefined, tests: 'test/raft/x.test.ts', testName: 'a | b' },
    ],
  )
})

test('the report separates earlier results and counts untested mutants', () => {
  const mutants = MUTANTS.slice(0, 4)
  const [first, second] = mutants
  assert(first !== undefined && second !== undefined)
  const caught = { simulation: undefined, tests: 'test/raft/x.test.ts' }
  const earlier = new Map([first, second].map(({ id }) => [id, { simulation: 'seed 3', tests: undefined }]))
  const table = resultsTable(mutants, new Map([[first.id, { id: first.id, ...caught }]]), earlier)
  assert.match(
    table,
    /^1 of 1 mutants .* Of the other 3 in the list, 1 have the row of an earlier run, and 2 have none\.\n/,
  )
  assert(table.includes(`| ${first.breaks} | - | test/raft/x.test.ts | - | last |`), table)
  assert(table.includes(`| ${second.breaks} | seed 3 | - | - | earlier |`), table)
})
