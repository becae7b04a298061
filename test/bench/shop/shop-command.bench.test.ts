/** `bench shop` on real processes, with few orders. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import { packageVersion } from '../../../bench/optional-packages.ts'
import type { Result } from '../../../bench/shop/shop-command.ts'
import {
  ChildProcesses,
  EtcdSystem,
  FlotillaSystem,
  MongodbSystem,
  PostgresSystem,
} from '../../../bench/systems/index.ts'
import { WITH_HOSTS } from '../../support/hosts.ts'
import { program } from '../../support/places.ts'

const directory = mkdtempSync(join(tmpdir(), 'flotilla-bench-test-'))
// PostgreSQL may run as another user.
chmodSync(directory, 0o711)
after(() => rmSync(directory, { recursive: true, force: true }))

const children = new ChildProcesses()
const missing = [FlotillaSystem, EtcdSystem, PostgresSystem, MongodbSystem].flatMap(
  (System) => new System(children).missing() ?? [],
)

function shop(packages: string, ...words: readonly string[]): Promise<{ readonly stdout: string }> {
  const env = { ...process.env, NODE_PATH: packages }
  return promisify(execFile)(process.execPath, [...program('bench/main'), 'shop', '--dir', directory, ...words], {
    env,
  })
}

test('an invalid option fails before anything is started', async () => {
  await assert.rejects(shop('', '--callers', '64,0'), { code: 2, stdout: '' })
  await assert.rejects(shop('', '--systems', 'mysql'), { code: 2, stdout: '' })
})

test('a system without its client is skipped', {
  skip: packageVersion('pg') !== undefined && 'pg is installed',
}, async () => {
  await assert.rejects(shop('', '--systems', 'postgres'), { code: 1, stdout: /^skipping postgres: / })
})

test('a run measures the default systems without errors, compares them with two peers, and leaves only its results', {
  skip: missing.join('; ') || WITH_HOSTS.skip,
}, async () => {
  const file = join(directory, 'results.json')
  const packages = join(process.env.FLOTILLA_HOSTS_DIR ?? '', 'node_modules')
  const short = ['--orders', '200', '--callers', '1,8', '--rounds', '1', '-d', '500ms', '--run-in', '0']
  const { stdout } = await shop(packages, ...short, '--json', file)
  const { results }: { results: Result[] } = JSON.parse(readFileSync(file, 'utf8'))
  const systems = ['flotilla', 'collection', 'flotilla-spread', 'collection-spread', 'etcd', 'postgres', 'mongodb']
  assert.deepEqual(
    results.map(({ system, callers, rounds }) => [system, callers, rounds.map(({ errors }) => errors)]),
    [1, 8].flatMap((callers) => systems.map((system) => [system, callers, [{}]])),
  )
  const [spread = 0, , , postgres = 0, mongodb = 0] = results
    .slice(-5)
    .map(({ rounds }) => rounds[0]?.operationsPerSecond)
  const row = /^\| Flotilla, three shards +\| +8 \|.*$/m.exec(stdout)?.[0]
  assert.equal(Number(row?.split('|').at(-5))?.toFixed(2), (spread / postgres).toFixed(2))
  assert.equal(Number(row?.split('|').at(-3))?.toFixed(2), (spread / mongodb).toFixed(2))
  assert.deepEqual(readdirSync(directory), ['results.json'])
})

test('a collection in 16 shards is compared with its hand-written twin', {
  skip: new FlotillaSystem(children).missing() ?? false,
}, async (t) => {
  const file = join(directory, 'twins.json')
  t.after(() => rmSync(file, { force: true }))
  const short = ['--orders', '200', '--callers', '8', '--rounds', '1', '-d', '500ms', '--run-in', '0']
  const { stdout } = await shop('', '--systems', 'flotilla-16,collection-16', ...short, '--json', file)
  const { results }: { results: Result[] } = JSON.parse(readFileSync(file, 'utf8'))
  const [twin, collection] = results.map(({ rounds }) => rounds[0])
  assert(twin !== undefined && collection !== undefined)
  assert.deepEqual([twin.errors, collection.errors], [{}, {}])
  const row = stdout.trimEnd().split('\n').at(-1)?.split('|')
  assert.deepEqual(
    row?.slice(1, 4).map((cell) => cell.trim()),
    ['Collection, 16 shards', '8', (collection.operationsPerSecond / twin.operationsPerSecond).toFixed(2)],
  )
})
