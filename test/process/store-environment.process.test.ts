/**
 * Runtime settings that must be in place before start-up. A store needs more than libuv's default four threads, because
 * a compaction occupies one. Thread counts are read from /proc.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { http } from '../../tools/dev/cluster/http.ts'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { STORE_ENVIRONMENT } from '../../tools/store-environment.ts'
import { ROOT } from '../support/places.ts'

/** Uses the build, because source loaders start the thread pool before the program runs. */
const PROGRAM = path.join(ROOT, 'dist/tools/flotilla.js')
const THREADS = Number(STORE_ENVIRONMENT.UV_THREADPOOL_SIZE)
const THREAD_NAME = 'libuv-worker'
const WARNING = /UV_THREADPOOL_SIZE=8/
const skip = process.platform === 'linux' ? false : 'only Linux tells of the threads of a process'

async function startStore(
  t: TestContext,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<ManagedProcess> {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-threads-'))
  const address = `127.0.0.1:${await freePort()}`
  const settings = {
    'store.dir': directory,
    'cluster.bootstrap.stores': 's1',
    'cluster.bootstrap.shards': '1',
    'transport.servers': `nats://127.0.0.1:${await freePort()}`,
    'gateway.listen': address,
  }
  const words = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  const store = new ManagedProcess('s1', [process.execPath, PROGRAM, 'start', ...words], environment)
  t.after(async () => {
    await store.kill()
    rmSync(directory, { recursive: true, force: true })
  })
  await poll(`a store that serves\n${store.output()}`, 60_000, async () => {
    assert.ok(store.isRunning, store.output())
    return (await http(address, { method: 'GET', path: '/readyz' }).catch(() => undefined))?.status === 200
  })
  return store
}

function threadNames(pid: number | undefined): string[] {
  const folder = `/proc/${pid}/task`
  return readdirSync(folder).map((thread) => readFileSync(path.join(folder, thread, 'comm'), 'utf8').trim())
}

test('a store has enough I/O threads', { skip }, async (t) => {
  const bare = await startStore(t, { UV_THREADPOOL_SIZE: undefined })
  assert.equal(threadNames(bare.pid).filter((name) => name === THREAD_NAME).length, THREADS)
  assert.doesNotMatch(bare.output(), WARNING)
})
