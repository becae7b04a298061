/** A package is installed over running stores, which are restarted only afterwards. Their replicas must stay equal. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { readManifest } from '../../tools/backup/manifest.ts'
import { FolderStorage } from '../../tools/backup/storage/folder-storage.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { startFlotilla } from '../support/cli/databases.ts'
import { run } from '../support/cli/run.ts'
import { buildAgain, install, installCopy } from '../support/installed-package.ts'
import { ROOT } from '../support/places.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const WAIT_MS = 90_000
const SHARD = 2

let nextBuild: string | undefined
after(() => nextBuild && rmSync(nextBuild, { recursive: true }))

function next(): string {
  nextBuild ??= buildAgain()
  return nextBuild
}

function installed(t: TestContext, source: string): string {
  const directory = installCopy(source)
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

function withStoresIn(directory: string, scenario: (cluster: ProcessCluster) => Promise<void>): Promise<void> {
  const program = path.join(directory, 'dist/tools/flotilla.js')
  const commandOf = (_store: string, file: string): string[] => [process.execPath, program, 'start', '-c', file]
  // A short log makes a stopped store need a snapshot.
  const config = { raft: { compactEntries: 10 } }
  return withCluster({ broker: ANY_BROKER, shards: 1, config, commandOf }, scenario)
}

async function flotilla(cluster: ProcessCluster, via: string, ...words: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await run([...words, '-e', `http://${cluster.address(via)}`])
  assert.equal(exitCode, 0, stdout + stderr)
  return stdout
}

async function operate(cluster: ProcessCluster, kind: string, store: string): Promise<void> {
  await poll(`${kind} ${store}`, WAIT_MS, async () => {
    const request = { method: 'POST', path: `/admin/shards/${SHARD}/${kind}?wait=20s`, body: JSON.stringify({ store }) }
    const { body } = await cluster.http('s2', request)
    assert.equal(JSON.parse(String(body)).state, 'finished', String(body))
    return true
  })
}

/** Stops s1, and writes until s2 no longer has the entries that s1 lacks. */
async function fallBehind(cluster: ProcessCluster): Promise<void> {
  const { lastIndex } = await cluster.replica('s1', SHARD)
  await cluster.stop('s1')
  let key = 0
  await poll('the logs have been compacted', WAIT_MS, async () => {
    for (const end = key + 20; key < end; key++)
      await cluster.put(`fill/${key}`, randomBytes(50_000).toString('hex'), 's2')
    const replicas = await Promise.all(['s2', 's3'].map((id) => cluster.replica(id, SHARD)))
    return replicas.every(({ firstIndex }) => Number(firstIndex) > Number(lastIndex) + 200)
  })
}

/** Increments a counter until the result is called, which checks it against the responses. */
function count(cluster: ProcessCluster): () => Promise<void> {
  const body = JSON.stringify({ ops: [{ op: 'increment', key: 'zz', delta: 1 }] })
  const counts = { sent: 0, applied: 0, isStopped: false }
  const running = (async () => {
    while (!counts.isStopped && cluster.running.length > 0) {
      const response = await cluster
        .http(cluster.running.at(-1) ?? '', { method: 'POST', path: '/batch', body })
        .catch(() => {})
      counts.sent++
      if (response?.status === 200 && JSON.parse(String(response.body)).results[0].error === undefined) counts.applied++
    }
  })()
  return async () => {
    counts.isStopped = true
    await running
    const value = Number((await cluster.http('s1', { method: 'GET', path: '/kv/zz' })).body)
    assert(counts.applied > 0 && counts.applied <= value && value <= counts.sent, JSON.stringify({ value, ...counts }))
  }
}

test('stores keep moving replicas after another build is installed, and ask for a restart', async (t) => {
  const [directory, replacement] = [installed(t, ROOT), next()]
  await withStoresIn(directory, async (cluster) => {
    await cluster.put('first', 'v')
    assert(!(await cluster.findings()).includes('restart-required'))
    install(replacement, directory)
    await cluster.untilReported('restart-required')
    const verify = count(cluster)
    await fallBehind(cluster)
    await cluster.restart('s1')
    await operate(cluster, 'transfer-leader', 's2')
    await flotilla(cluster, 's2', 'config', 'set', 'placement.replicas', '2')
    await operate(cluster, 'remove-replica', 's3')
    await flotilla(cluster, 's2', 'config', 'set', 'placement.replicas', '3')
    await operate(cluster, 'add-replica', 's3')
    await flotilla(cluster, 's2', 'backup', path.join(directory, 'backups'))
    await flotilla(cluster, 's2', 'check', 'consistency')
    for (const id of ['s2', 's3']) assert.equal(cluster.logged(id, 'run on the main thread').length, 1, id)
    assert.equal((await cluster.http('s2', { method: 'GET', path: '/console' })).status, 503)
    for (const id of ['s2', 's3']) {
      await cluster.stop(id)
      await cluster.restart(id)
    }
    await cluster.untilCleared('restart-required')
    await verify()
    await flotilla(cluster, 's1', 'check', 'consistency')
  })
})

test('an application keeps its store, and loads no part of the new build', async (t) => {
  const directory = installed(t, ROOT)
  const cwd = path.join(directory, 'application')
  mkdirSync(path.join(cwd, 'node_modules'), { recursive: true })
  symlinkSync(directory, path.join(cwd, 'node_modules/flotilla'))
  writeFileSync(
    path.join(cwd, 'machine.mjs'),
    "export default { name: 'probe', apply: (tx, key, input) => (input === 'exit' ? process.exit(1) : 'ran') }",
  )
  const script = `import { cpSync, rmSync } from 'node:fs'
    import { setTimeout as sleep } from 'node:timers/promises'
    import { createCluster, openStore, startStore } from 'flotilla'
    const store = await startStore({
      cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
      transport: { servers: ['nats://127.0.0.1:${await freePort()}'], embedded: true },
      machines: ['./machine.mjs'],
      logger: { log() {} },
    })
    await (await openStore('first')).close()
    rmSync('../dist', { recursive: true })
    cpSync(${JSON.stringify(path.join(next(), 'dist'))}, '../dist', { recursive: true })
    while (!(await store.admin.status()).findings.some(({ code }) => code === 'restart-required')) await sleep(50)
    await (await openStore('second')).close()
    const execute = (input) => store.execute('probe', 'k', input, { timeout: 10000 }).catch((error) => error.code)
    const results = [await execute('run'), await createCluster().catch((error) => error.code)]
    await execute('exit')
    console.log(JSON.stringify([...results, await execute('run')]))
    await store.close()`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { cwd })
  assert.deepEqual(JSON.parse(stdout), ['ran', 'UNAVAILABLE', 'NO_LEADER'])
})

test('a worker that exits as it starts, without an error, fails its task', async (t) => {
  const directory = installed(t, ROOT)
  writeFileSync(path.join(directory, 'dist/src/storage/raft-snapshots/worker.js'), 'process.exit()')
  const script = `import { checkSnapshotWorkers } from './dist/src/storage/index.js'
    const alive = setInterval(() => {}, 1000)
    console.log(await checkSnapshotWorkers().finally(() => clearInterval(alive)))`
  const words = ['--input-type=module', '-e', script]
  const { stdout } = await promisify(execFile)(process.execPath, words, { cwd: directory, timeout: WAIT_MS })
  assert.match(stdout, /exited/)
})

test('the machine process loads no module for a store of another build', async (t) => {
  const directory = installed(t, ROOT)
  const [module, trace] = [path.join(directory, 'machine.mjs'), path.join(directory, 'loaded')]
  writeFileSync(module, `(await import('node:fs')).writeFileSync(${JSON.stringify(trace)}, '')`)
  const folders = ['dist/src/machine-modules', 'dist/library/workers']
  for (const entry of folders.map((folder) => `${folder}/machine-main.js`))
    for (const build of [undefined, 'other']) {
      const settings = JSON.stringify({ build, paths: [module], residentMibMax: 512 })
      const words = ['-c', 'exec "$@" 4>&1', 'sh', process.execPath, path.join(directory, entry), settings]
      await assert.rejects(promisify(execFile)('sh', words), { code: 1, stdout: /"failed".*another build/ })
    }
  assert.equal(existsSync(trace), false)
})

test('a waiting backup schedule no longer needs the files of its package', async (t) => {
  const [source, folder, directory] = [await startFlotilla(t), temporaryDirectory(t), installed(t, ROOT)]
  const words = ['-e', source.url, 'backup', folder]
  const { version } = JSON.parse((await run(['version'])).stdout)
  assert.equal((await run(words)).exitCode, 0)
  const child = spawn(process.execPath, [path.join(directory, 'dist/tools/flotilla.js'), ...words, '--every', '10s'])
  t.after(() => child.kill())
  await once(child.stderr, 'data')
  for (const name of ['dist', 'package.json']) rmSync(path.join(directory, name), { recursive: true })
  const [output] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')])
  assert.ok(Buffer.isBuffer(output), `the schedule exited with ${output}`)
  assert.equal((await readManifest(new FolderStorage(JSON.parse(String(output)).backup))).version, version)
})
