/** `bench metering` on real processes, with short rounds. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import type { Result } from '../../../bench/metering/metering-command.ts'
import { ChildProcesses, FlotillaSystem, PostgresSystem } from '../../../bench/systems/index.ts'
import { WITH_HOSTS } from '../../support/hosts.ts'
import { program } from '../../support/places.ts'

const directory = mkdtempSync(join(tmpdir(), 'flotilla-bench-test-'))
// PostgreSQL may run as another user.
chmodSync(directory, 0o711)
after(() => rmSync(directory, { recursive: true, force: true }))

const children = new ChildProcesses()
const missing = [FlotillaSystem, PostgresSystem].flatMap((System) => new System(children).missing() ?? [])

function metering(...words: readonly string[]): Promise<{ readonly stdout: string }> {
  const env = { ...process.env, NODE_PATH: join(process.env.FLOTILLA_HOSTS_DIR ?? '', 'node_modules') }
  const args = [...program('bench/main'), 'metering', '--dir', directory, ...words]
  return promisify(execFile)(process.execPath, args, { env })
}

test('an invalid option fails before anything is started', async () => {
  await assert.rejects(metering('--stores', '3,0'), { code: 2, stdout: '' })
  await assert.rejects(metering('--shards', '201'), { code: 2, stdout: '' })
})

test('a run measures and verifies one store, six stores and PostgreSQL, and leaves only its results', {
  skip: missing.join('; ') || WITH_HOSTS.skip,
}, async () => {
  const file = join(directory, 'results.json')
  const short = ['--callers', '8', '--batch-callers', '2', '--rounds', '1', '-d', '500ms', '--run-in', '0']
  const { stdout } = await metering('--stores', '1,6', ...short, '--json', file)
  const { results }: { results: Result[] } = JSON.parse(readFileSync(file, 'utf8'))
  const systems = ['flotilla-1', 'flotilla-6', 'postgres']
  assert.deepEqual(
    results.map(({ system, batch, rounds }) => [system, batch, rounds.map(({ errors }) => errors)]),
    [1, 500].flatMap((batch) => systems.map((system) => [system, batch, [{}]])),
  )
  assert.deepEqual(stdout.match(/(?<=^verifying ).*/gm), systems)
  const [, flotilla, postgres] = results.slice(-3).map(({ rounds }) => rounds[0])
  assert(flotilla?.perEvent !== undefined && postgres !== undefined)
  const { logEntries, cpuUs } = flotilla.perEvent
  assert(logEntries > 0 && logEntries < 1 && cpuUs > 0, JSON.stringify(flotilla.perEvent))
  const row = /^\| Flotilla, 6 stores +\| +500 \|.*$/m.exec(stdout)?.[0].split('|')
  assert.deepEqual(
    [row?.at(-5)?.trim(), row?.at(-3)?.trim()],
    [logEntries.toFixed(3), (flotilla.operationsPerSecond / postgres.operationsPerSecond).toFixed(2)],
  )
  assert.deepEqual(readdirSync(directory), ['results.json'])
})
