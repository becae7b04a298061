/** Runs compiled test files in one process, and kills whatever that process leaves behind. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Results } from './reporter.ts'

/**
 * A test process that runs longer is considered hung, usually on a handle that a failed test left open. The longest tests
 * take about a minute for each unit of `TEST_SCALE`.
 */
const PROCESS_MS_MAX = 540_000 + 60_000 * (Number(process.env.TEST_SCALE) || 1)
/** Time for Node to report its own timeout. */
const REPORT_MS = 5_000
const HAS_PROCESS_GROUPS = process.platform !== 'win32'

export async function runTestProcess(
  root: string,
  files: readonly string[],
  seed: string,
): Promise<Results & { readonly output: string }> {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-tests-'))
  const resultsFile = path.join(directory, 'results')
  const outputFile = path.join(directory, 'output')
  const compiled = files.map((file) => path.join(root, 'dist-test', file.replace(/\.ts$/, '.js')))
  const args = [
    '--enable-source-maps',
    `--import=${import.meta.resolve('../../../test/support/seed.js')}`,
    '--test',
    `--test-timeout=${PROCESS_MS_MAX}`,
    ...['--test-reporter=spec', '--test-reporter-destination=stdout'],
    ...[`--test-reporter=${import.meta.resolve('./reporter.js')}`, `--test-reporter-destination=${resultsFile}`],
    writeEntry(directory, compiled),
  ]
  const env = {
    ...process.env,
    // Tests connect only to their own servers, and loading extra certificate authorities triples Node's start time.
    NODE_EXTRA_CA_CERTS: undefined,
    NODE_TEST_CONTEXT: undefined,
    TEST_SEED: seed,
    TEST_PROCESS_MS_MAX: String(PROCESS_MS_MAX),
  }
  const startedMs = performance.now()
  const fd = openSync(outputFile, 'w')
  const child = spawn(process.execPath, args, {
    cwd: root,
    env,
    stdio: ['ignore', fd, fd],
    detached: HAS_PROCESS_GROUPS,
  })
  closeSync(fd)
  const cleanUp = (): void => {
    if (child.pid !== undefined) killGroup(child.pid)
    rmSync(directory, { recursive: true, force: true })
  }
  process.once('exit', cleanUp)
  // `--test-timeout` limits each test, and not the process.
  const timer = setTimeout(() => child.kill('SIGKILL'), PROCESS_MS_MAX + REPORT_MS)
  try {
    const [exitCode, signal] = await once(child, 'exit')
    const results = readResults(resultsFile)
    if (exitCode !== 0 && results.failures.length === 0) results.failures.push(`exited with ${exitCode ?? signal}`)
    const durations =
      files.length === 1
        ? [[files[0], performance.now() - startedMs]]
        : Object.entries(results.durationsMs).map(([file, ms]) => [sourcePath(root, file), ms])
    return { ...results, durationsMs: Object.fromEntries(durations), output: readFileSync(outputFile, 'utf8') }
  } finally {
    clearTimeout(timer)
    process.off('exit', cleanUp)
    cleanUp()
  }
}

function writeEntry(directory: string, modules: readonly string[]): string {
  const entry = path.join(directory, 'entry.mjs')
  const urls = [import.meta.resolve('./watchdog.js'), ...modules.map((file) => pathToFileURL(file).href)]
  writeFileSync(entry, urls.map((url) => `import ${JSON.stringify(url)}\n`).join(''))
  return entry
}

function readResults(file: string): Results {
  try {
    return JSON.parse(readFileSync(file, 'utf8'))
  } catch {
    return { passed: 0, failures: ['ended without reporting its results'], skips: [], durationsMs: {} }
  }
}

function sourcePath(root: string, file: string): string {
  return path.relative(root, file).replace(/^dist-test.(.*)\.js$/, '$1.ts')
}

function killGroup(pid: number): void {
  try {
    process.kill(HAS_PROCESS_GROUPS ? -pid : pid, 'SIGKILL')
  } catch {
    // All of its processes have exited.
  }
}
