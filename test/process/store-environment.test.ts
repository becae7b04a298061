/**
 * What has to be settled before the program runs. However a store is started, Node writes its files on more threads than the usual four, of which a compaction holds one
 * (Linux tells what a process really has), and V8 does not shrink its heap.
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

/** As people run it: loaders of sources use threads of their own before the program begins. */
const PROGRAM = path.join(ROOT, 'dist/tools/flotilla.js')
const THREADS = Number(STORE_ENVIRONMENT.UV_THREADPOOL_SIZE)
/** Of the threads on which Node writes files; older versions give them no name. */
const THREAD_NAME = 'libuv-worker'
const WARNING = /UV_THREADPOOL_SIZE=8/
const isNamed = Number.parseInt(process.versions.node, 10) >= 22
const skip = process.platform === 'linux' ? false : 'only Linux tells of the threads of a process'

async function startStore(
  t: TestContext,
  environment: Readonly<Record<string, string | undefined>>,
  nodeFlags: readonly string[] = [],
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
  const store = new ManagedProcess('s1', [process.execPath, ...nodeFlags, PROGRAM, 'start', ...words], environment)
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

test('a store has enough threads for its files, or says what it needs', { skip }, async (t) => {
  const bare = await startStore(t, { UV_THREADPOOL_SIZE: undefined })
  if (isNamed) {
    assert.equal(threadNames(bare.pid).filter((name) => name === THREAD_NAME).length, THREADS)
    assert.doesNotMatch(bare.output(), WARNING)
    return
  }
  assert.match(bare.output(), WARNING)
  const told = await startStore(t, STORE_ENVIRONMENT)
  assert.doesNotMatch(told.output(), WARNING)
  assert.equal(threadNames(told.pid).length - threadNames(bare.pid).length, THREADS - 4)
})

const onNode20 = { skip: isNamed ? 'from Node 22 on a store turns the memory reducer off while it runs' : false }

test(
  'on Node 20 the memory reducer of a store never looks at the heap, unless it is asked for',
  onNode20,
  async (t) => {
    // Left to these flags it would look, and say so, while the program is still being loaded.
    const eager = ['--trace-gc-verbose', '--gc-memory-reducer-start-delay-ms=1']
    const asked = await startStore(t, {}, [...eager, '--memory-reducer'])
    assert.ok(asked.lines.some((line) => line.includes('Memory reducer')))
    const store = await startStore(t, {}, eager)
    assert.ok(!store.lines.some((line) => line.includes('Memory reducer')))
  },
)
