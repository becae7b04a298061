/**
 * Runs the tests: `node tools/dev/run-tests.mjs [FILTER...]`. Every file under `test/` that ends in `.test.ts`, as `tsconfig.test.json` compiles it: compiling
 * in each process would take longer than most tests. Files of a folder share processes (`groupFiles`), one after another, because loading the modules costs more than most tests do;
 * a file that cannot have neighbours says `// Runs in a process of its own: ` and why. Those under `test/process/` and `test/chaos/` start whole clusters, never share, and run after the others, three at a
 * time. What tests draw by chance comes from one seed (`test/support/seed.ts`). A filter is a part of a path. The last line printed is `N passed, N failed, N skipped`; the exit code is 0
 * only when something ran and nothing failed.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const ROOT = path.resolve(path.dirname(fileURLToPath(import.meta.url)), '../..')
const PROCESS_TESTS = ['process', 'chaos'].map((folder) => path.join('test', folder) + path.sep)
/** More than the processors of a small machine: many tests wait for a clock. */
const UNIT_CONCURRENCY = 5
const CLUSTER_CONCURRENCY = 3
/** A process that takes longer hangs, most often on something that a failed test left open. */
const PROCESS_MS_MAX = 600_000
const FILES_PER_PROCESS_MAX = 10
/** These tests only compute, and end the run: one that waits for a minute would leave the processors idle there. All others have begun when this share of them has. */
const SIMULATIONS = path.join('test', 'sim')
const OTHERS_BEGUN_AT = 0.7
/** Of this run alone: others may be under way, under another release of Node. */
const GROUPS = path.join('dist-test', 'groups', String(process.pid))
/** Hooks outside of tests would be those of all files in the process. */
const NEEDS_OWN_PROCESS = /^(\/\/ Runs in a process of its own: |(before|after)(Each)?\()/m
const SLOWEST_SHOWN = Number(process.env.TEST_SLOWEST || 10)
const COUNTER = pathToFileURL(path.join(ROOT, 'tools', 'dev', 'test-counts.mjs')).href
const SEEDER = pathToFileURL(path.join(ROOT, 'dist-test', 'test', 'support', 'seed.js')).href
const SEED = process.env.TEST_SEED || '605647'
/** Tests reach only servers of their own. Extra certificate authorities would triple what Node needs to start, in each of their many processes. */
const INHERITED = { ...process.env, NODE_EXTRA_CA_CERTS: undefined }

/** @type {import('node:child_process').ChildProcess | undefined} */
let running
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => running?.kill(signal))

const filters = process.argv.slice(2)
const files = readdirSync(path.join(ROOT, 'test'), { recursive: true, encoding: 'utf8' })
  .map((file) => path.join('test', file))
  .filter((file) => file.endsWith('.test.ts'))
  .filter((file) => filters.length === 0 || filters.some((filter) => file.includes(filter)))
  .sort()
const total = { pass: 0, fail: 0, skipped: 0 }
/** Milliseconds by file. */
const took = new Map()
let isClean = files.length > 0
if (!isClean) console.error(`no test file has ${filters.join(' or ')} in its path`)
await runAll(groupFiles(files.filter((file) => !startsClusters(file))), UNIT_CONCURRENCY)
await runAll(files.filter(startsClusters).map(compiled), CLUSTER_CONCURRENCY)
console.log(`the slowest: ${slowest()}`)
console.log(`${total.pass} passed, ${total.fail} failed, ${total.skipped} skipped`)
process.exitCode = isClean && total.fail === 0 ? 0 : 1

function startsClusters(file) {
  return PROCESS_TESTS.some((folder) => file.startsWith(folder))
}

function compiled(file) {
  return path.join('dist-test', file.replace(/\.ts$/, '.js'))
}

/**
 * Writes one module for each process, which imports its test files. The runner takes them in the order of their names, and these spread each folder over the whole run: some folders mostly
 * wait and others only compute, so one after the other they would leave the processors idle.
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

/** Which of a folder's test files run together. */
function processesOf(members) {
  const alone = members.filter((file) => NEEDS_OWN_PROCESS.test(readFileSync(path.join(ROOT, file), 'utf8')))
  const sharing = members.filter((file) => !alone.includes(file))
  const count = Math.ceil(sharing.length / FILES_PER_PROCESS_MAX)
  const groups = Array.from({ length: count }, (_, group) => {
    // Neighbours in the list often take equally long, so they are dealt out like cards.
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
    // A runner that died has counted nothing; that must not pass for success.
    if (exitCode !== 0 && counts.fail === 0) counts.fail = 1
    if (exitCode !== 0) isClean = false
    for (const name of ['pass', 'fail', 'skipped']) total[name] += counts[name]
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
