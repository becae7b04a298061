/**
 * The test runner: `node tools/dev/run-tests.mjs [--tier fast|slow] [FILTER...]`. A filter is a substring of a path.
 *
 * Every `*.test.ts` file under `test/` belongs to exactly one tier (`tierOf`); without `--tier`, both run. The runner
 * uses the output of `tsconfig.test.json`, and files of one folder share a process, because compiling and loading
 * modules costs more than most tests. A file opts out with `// Runs in a process of its own: ` and a reason. Tests that
 * start clusters of processes never share one, and run last.
 *
 * The last line printed is `N passed, N failed, N skipped`. The exit code is 0 only if tests ran and none failed.
 * If `TEST_EXPECTED_SKIPS` names a file, a skip is a failure unless its name or reason contains a line of that file.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'

const ROOT = path.resolve(path.dirname(fileURLToPath(import.meta.url)), '../..')
const CLUSTER_FOLDERS = ['process', 'chaos', 'smoke']
const SLOW_FOLDERS = ['process', 'chaos', 'docs']
/** Exceeds the core count of a small machine, because many tests wait for timers or I/O. */
const UNIT_CONCURRENCY = 5
/** Also applies to the rest of the slow tier, whose stores would otherwise miss real deadlines. */
const CLUSTER_CONCURRENCY = 3
/** A test process that runs longer is considered hung, usually on a handle that a failed test left open. */
const PROCESS_MS_MAX = 600_000
const FILES_PER_PROCESS_MAX = 10
/** Simulations are CPU-bound, so they fill the end of the run. All other tests start within this fraction of it. */
const SIMULATIONS = path.join('test', 'sim')
const OTHERS_BEGUN_AT = 0.7
/** Private to this run, because CI runs several Node versions concurrently. */
const GROUPS = path.join('dist-test', 'groups', String(process.pid))
/** Top-level hooks would apply to every file in a shared process. */
const NEEDS_OWN_PROCESS = /^(\/\/ Runs in a process of its own: |(before|after)(Each)?\()/m
const SLOWEST_SHOWN = Number(process.env.TEST_SLOWEST || 10)
const FAILURE_CHARS_SHOWN = 1_000
const COUNTER = pathToFileURL(path.join(ROOT, 'tools', 'dev', 'test-counts.mjs')).href
const SEEDER = pathToFileURL(path.join(ROOT, 'dist-test', 'test', 'support', 'seed.js')).href
const SEED = process.env.TEST_SEED || '605647'
/** Tests connect only to their own servers, and loading extra certificate authorities triples Node's start time. */
const INHERITED = { ...process.env, NODE_EXTRA_CA_CERTS: undefined }

const EXPECTED_SKIPS = process.env.TEST_EXPECTED_SKIPS
  ? readFileSync(process.env.TEST_EXPECTED_SKIPS, 'utf8')
      .split(/\r?\n/)
      .filter((line) => /^[^#\s]/.test(line))
  : undefined

/** @type {import('node:child_process').ChildProcess | undefined} */
let running
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => running?.kill(signal))

const { values, positionals: filters } = parseArgs({ options: { tier: { type: 'string' } }, allowPositionals: true })
if (![undefined, 'fast', 'slow'].includes(values.tier)) {
  console.error(`--tier must be fast or slow, but is ${values.tier}`)
  process.exit(2)
}
const files = readdirSync(path.join(ROOT, 'test'), { recursive: true, encoding: 'utf8' })
  .map((file) => path.join('test', file))
  .filter((file) => file.endsWith('.test.ts'))
  .filter((file) => filters.length === 0 || filters.some((filter) => file.includes(filter)))
  .filter((file) => values.tier === undefined || tierOf(file) === values.tier)
  .sort()
const total = { pass: 0, fail: 0, skipped: 0 }
/** Milliseconds by file. */
const took = new Map()
const failures = []
let isClean = files.length > 0
if (!isClean)
  console.error(`no test file of the ${values.tier ?? 'fast or slow'} tier has ${filters.join(' or ')} in its path`)
await runAll(
  groupFiles(files.filter((file) => !startsClusters(file))),
  values.tier === 'slow' ? CLUSTER_CONCURRENCY : UNIT_CONCURRENCY,
)
await runAll(files.filter(startsClusters).map(compiled), CLUSTER_CONCURRENCY)
// The output of the cluster tests would otherwise push earlier failures out of a truncated log.
for (const failure of failures) console.log(`failed: ${failure.slice(0, FAILURE_CHARS_SHOWN)}\n`)
console.log(`the slowest: ${slowest()}`)
console.log(`${total.pass} passed, ${total.fail} failed, ${total.skipped} skipped`)
process.exitCode = isClean && total.fail === 0 ? 0 : 1

function startsClusters(file) {
  return CLUSTER_FOLDERS.includes(file.split(path.sep)[1])
}

function tierOf(file) {
  return file.endsWith('.slow.test.ts') || SLOW_FOLDERS.includes(file.split(path.sep)[1]) ? 'slow' : 'fast'
}

function compiled(file) {
  return path.join('dist-test', file.replace(/\.ts$/, '.js'))
}

/**
 * Writes one entry module per process. Node runs them in name order, and the names interleave the folders so that
 * CPU-bound tests overlap with tests that wait.
 */
function groupFiles(list) {
  mkdirSync(path.join(ROOT, GROUPS), { recursive: true })
  process.once('exit', () => rmSync(path.join(ROOT, GROUPS), { recursive: true, force: true }))
  /** Test files by folder. */
  const folders = new Map()
  for (const file of list) folders.set(path.dirname(file), [...(folders.get(path.dirname(file)) ?? []), file])
  return [...folders].flatMap(([folder, members], rank) =>
    processesOf(members).map(({ title, modules }, position, { length }) => {
      const span = folder === SIMULATIONS ? 1000 : 1000 * OTHERS_BEGUN_AT
      const place = String(Math.floor((span * (position + rank / folders.size)) / length)).padStart(3, '0')
      const name = path.join(GROUPS, `${[place, ...folder.split(path.sep).slice(1), title].join('-')}.js`)
      const lines = modules.map((module) => `import '${pathToFileURL(path.join(ROOT, module)).href}'\n`)
      writeFileSync(path.join(ROOT, name), lines.join(''))
      return name
    }),
  )
}

/** Partitions the test files of a folder into processes. */
function processesOf(members) {
  const alone = members.filter((file) => NEEDS_OWN_PROCESS.test(readFileSync(path.join(ROOT, file), 'utf8')))
  const sharing = members.filter((file) => !alone.includes(file))
  const count = Math.ceil(sharing.length / FILES_PER_PROCESS_MAX)
  const groups = Array.from({ length: count }, (_, group) => {
    // Assign round-robin, because adjacent files tend to take similar time.
    const own = sharing.filter((_, position) => position % count === group)
    return { title: `group-${group + 1}`, modules: [path.join('tools', 'dev', 'test-group.mjs'), ...own.map(compiled)] }
  })
  return [...groups, ...alone.map((file) => ({ title: path.basename(file, '.test.ts'), modules: [compiled(file)] }))]
}

async function runAll(programs, concurrency) {
  if (programs.length === 0) return
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-tests-'))
  const countsFile = path.join(directory, 'counts')
  const reporters = [
    ['--test-reporter=spec', '--test-reporter-destination=stdout'],
    [`--test-reporter=${COUNTER}`, `--test-reporter-destination=${countsFile}`],
  ].flat()
  const words = [
    '--enable-source-maps',
    `--import=${SEEDER}`,
    '--test',
    `--test-concurrency=${concurrency}`,
    `--test-timeout=${PROCESS_MS_MAX}`,
    ...reporters,
    ...programs,
  ]
  try {
    const env = { ...INHERITED, TEST_SEED: SEED, TEST_PROCESS_MS_MAX: String(PROCESS_MS_MAX) }
    running = spawn(process.execPath, words, { cwd: ROOT, stdio: 'inherit', env })
    const exitCode = await new Promise((resolve) => running?.once('close', resolve))
    const counts = readCounts(countsFile)
    // A crashed runner reports no failures, which must not count as success.
    if (exitCode !== 0 && counts.fail === 0) counts.fail = 1
    if (exitCode !== 0) isClean = false
    for (const name of ['pass', 'fail', 'skipped']) total[name] += counts[name]
    failures.push(...(counts.failures ?? []))
    for (const skip of counts.skips ?? []) {
      if (EXPECTED_SKIPS?.some((expected) => skip.includes(expected)) !== false) continue
      total.fail++
      failures.push(`unexpected skip of ${skip}`)
    }
    for (const [file, ms] of Object.entries(counts.files ?? {})) took.set(path.relative(ROOT, file), ms)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

function slowest() {
  const files = [...took].sort(([, a], [, b]) => b - a).slice(0, SLOWEST_SHOWN)
  return files.map(([file, ms]) => `${file} ${Math.round(ms / 1000)} s`).join(', ')
}

function readCounts(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'))
  } catch {
    // The runner ended before it wrote its summary.
    return { pass: 0, fail: 1, skipped: 0 }
  }
}
