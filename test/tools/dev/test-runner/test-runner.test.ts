/** The test runner's suites, scheduling and verdicts. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { planJobs, runJobs } from '../../../../tools/dev/test-runner/schedule.ts'
import { findTestFiles, GATE_SUITES, isInGate, SUITES, suiteOf } from '../../../../tools/dev/test-runner/suites.ts'
import { ROOT } from '../../../support/places.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const FILES = findTestFiles(ROOT)
const read = (file: string): string => readFileSync(path.join(ROOT, file), 'utf8')

test('every suite runs either in the gate or in the nightly run', () => {
  const nightly = /^SUITES=\((.*)\)/m.exec(read('.ci/nightly'))?.[1]?.split(' ') ?? []
  assert.deepEqual([...GATE_SUITES, ...nightly].sort(), [...SUITES].sort())
})

test('the name of a file selects its suite, and every suite has files', () => {
  assert.equal(suiteOf('test/process/a.test.ts'), 'fast')
  assert.equal(suiteOf('test/a.b/c.third-party.test.ts'), 'third-party')
  for (const file of ['test/a.slwo.test.ts', 'test/a.core.slow.test.ts']) assert.throws(() => suiteOf(file), /a suite/)
  assert.deepEqual(new Set(FILES.map(suiteOf)), new Set(SUITES))
})

test('the gate runs every test file that kills a mutant', () => {
  const killers = new Set(read('test/mutants/RESULTS.md').match(/test\/[\w/.-]+\.test\.ts/g))
  assert.ok(killers.size > 0)
  assert.deepEqual(
    [...killers].filter((file) => !FILES.includes(file) || !isInGate(file)),
    [],
  )
})

test('each file runs once, with at most two clusters at a time and none waiting for the network lock', async () => {
  const finished: string[] = []
  const running = new Set<string>()
  const countRunning = (pattern: RegExp): number => [...running].filter((file) => pattern.test(file)).length
  let clustersMax = 0
  await runJobs(planJobs(FILES, read), async ({ files }) => {
    for (const file of files) running.add(file)
    clustersMax = Math.max(clustersMax, countRunning(/^test\/(process|smoke)\/|\.chaos\./))
    if (countRunning(/chaos\/(cables|chaos|findings)/) > 0)
      assert.equal(countRunning(/chaos\/(cables|chaos|findings)|process\/console/), 1)
    await nextTurn()
    for (const file of files) running.delete(file)
    finished.push(...files)
  })
  assert.equal(clustersMax, 2)
  assert.deepEqual(finished.sort(), FILES)
})

test('no other job runs beside a file that runs alone', async () => {
  const files = ['test/process/alone.process.test.ts', 'test/alone.test.ts', 'test/a.test.ts', 'test/b.slow.test.ts']
  const sourceOf = (file: string): string => (file.includes('alone') ? '// Runs alone: it needs every core.' : '')
  const running = new Set<string>()
  const atStarts: string[] = []
  await runJobs(planJobs(files, sourceOf), async (job) => {
    running.add(job.files.join())
    atStarts.push([...running].join())
    await nextTurn()
    running.delete(job.files.join())
  })
  assert.deepEqual(atStarts, ['test/a.test.ts', 'test/a.test.ts,test/b.slow.test.ts', files[0], files[1]])
})

/** Runs the compiled runner in a repository that has only these tests. */
function runOn(t: TestContext, bodies: Readonly<Record<string, string>>) {
  const cwd = temporaryDirectory(t)
  for (const folder of ['test', 'dist-test/test']) mkdirSync(path.join(cwd, folder), { recursive: true })
  writeFileSync(path.join(cwd, 'package.json'), '{ "type": "module" }')
  writeFileSync(path.join(cwd, 'skips'), '# A comment\r\n\r\nnot applicable\r\n')
  for (const [name, body] of Object.entries(bodies)) {
    writeFileSync(path.join(cwd, `test/${name}.test.ts`), '')
    writeFileSync(path.join(cwd, `dist-test/test/${name}.test.js`), `import { test } from 'node:test'\n${body}`)
  }
  const runner = path.join(ROOT, 'dist-test/tools/dev/test-runner/main.js')
  const env = { ...process.env, TEST_EXPECTED_SKIPS: 'skips' }
  const { status, stdout } = spawnSync(process.execPath, [runner], { cwd, env, encoding: 'utf8' })
  return [status, stdout.trimEnd().split('\n').at(-1)]
}

test('a run with only passes and expected skips succeeds', (t) => {
  const result = runOn(t, { a: "test('a', () => {})", b: "test('b', { skip: 'not applicable' })" })
  assert.deepEqual(result, [0, '1 passed, 0 failed, 1 skipped'])
})

test('an error, an unexpected skip and a crash each count as a failure', (t) => {
  const result = runOn(t, {
    a: "test('a', () => { throw new Error('wrong') })",
    b: "test('b', { skip: 'no server' })",
    'c.slow': "process.kill(process.pid, 'SIGKILL')",
  })
  assert.deepEqual(result, [1, '0 passed, 3 failed, 1 skipped'])
})

test('an early exit with code 0 and a process without tests each count as a failure', (t) => {
  const early = "test('a', () => {})\ntest('b', () => new Promise(() => setTimeout(() => process.exit(0), 100)))"
  const [status, summary] = runOn(t, { early, 'empty.slow': '', 'suite.slow': "test.describe('a', () => {})" })
  assert.equal(status, 1)
  assert.match(String(summary), / 3 failed/)
})

test('a run without tests fails', (t) => assert.deepEqual(runOn(t, {}), [2, '']))
