/** The snapshot workers refuse the tasks of other builds, and a task that no worker has begun runs on the main thread. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import type { MessagePort } from 'node:worker_threads'
import { decodeBlock, RecordPacker } from '../../../src/chunks/index.ts'
import { BUILD_ID } from '../../../src/installation/index.ts'
import { encodeRecord } from '../../../src/machine/kv/record.ts'
import { LevelKvStore } from '../../../src/storage/engines/level/index.ts'
import { LinkServer } from '../../../src/storage/engines/level/worker-link.ts'
import { type DataStore, openDataStore } from '../../../src/storage/index.ts'
import { runTask } from '../../../src/storage/raft-snapshots/tasks.ts'
import { run } from '../../../src/storage/raft-snapshots/worker.ts'
import { WorkerPool } from '../../../src/storage/raft-snapshots/worker-pool.ts'
import type { Attempt } from '../../../src/storage/raft-snapshots/worker-protocol.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { bytes, text } from '../../support/bytes.ts'
import { testClock } from '../../support/clocks/real-clock.ts'
import { withCode } from '../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const ALL = { start: '', end: undefined }
const GROUP = 2
const VALUE = encodeRecord(1, Buffer.alloc(100_000, 'v'))

async function open(t: TestContext, warnings: string[] = []): Promise<DataStore> {
  const store = await openDataStore({
    engine: { kind: 'classic-level', directory: temporaryDirectory() },
    overlayBytes: 1 << 20,
    clock: testClock,
    logger: { log: (_level, message) => warnings.push(message) },
    onFatal: (error) => assert.fail(error),
  })
  t.after(() => store.close())
  return store
}

function fill(store: DataStore): void {
  for (const key of ['a', 'b', 'c']) store.put(GROUP, key, VALUE)
  store.setState(GROUP, bytes('state'))
}

/** The ports are lost, as they are after a transfer to a thread that dies. */
function failWorkers(t: TestContext): void {
  t.mock.method(WorkerPool.prototype, 'run', async ({ ports = [] }: Attempt) => {
    for (const port of ports) (port as MessagePort).close()
    throw new Error('the worker file is missing')
  })
}

test('the entry file runs only the tasks of its own build', async () => {
  const task = { kind: 'ping' } as const
  await run({ build: BUILD_ID, task })
  assert.throws(() => run({ build: 'other', task }), /another build/)
})

test('without workers, a store exports, installs and deletes a replica, and warns once', async (t) => {
  failWorkers(t)
  const warnings: string[] = []
  const [source, target] = [await open(t), await open(t, warnings)]
  fill(source)
  const exported = source.exportSnapshot(GROUP, ALL)
  await exported.state
  source.put(GROUP, 'd', VALUE)
  await source.flush()
  const imported = target.importSnapshot(GROUP)
  for (let chunk = await exported.next(); chunk !== undefined; chunk = await exported.next())
    await imported.write(chunk)
  await imported.install(ALL, await imported.finish())
  assert.deepEqual((await target.getMany(['a', 'c', 'd'])).map(text), [text(VALUE), text(VALUE), undefined])
  await target.destroyGroup(GROUP, ALL)
  assert.deepEqual(await target.getMany(['a', 'c']), [undefined, undefined])
  assert.equal(warnings.length, 1)
})

test('without workers, a store encodes backup chunks', async (t) => {
  failWorkers(t)
  const packer = new RecordPacker()
  packer.add('key', Buffer.alloc(100_000, 'v'), 1, undefined)
  const records = packer.finish()
  const expected = Buffer.from(records)
  const chunk = await (await open(t)).bulk.encode(records, 'binary')
  assert.deepEqual(Buffer.from((await decodeBlock(chunk.bytes)) ?? []), expected)
})

test('an export that is cancelled during its first attempt releases its snapshot', async (t) => {
  const store = await open(t)
  for (let key = 0; key < 20; key++) store.put(GROUP, `key${key}`, VALUE)
  fill(store)
  const exported = store.exportSnapshot(GROUP, ALL)
  const attempt = t.mock.method(WorkerPool.prototype, 'run', async () => {
    exported.cancel()
    throw new Error('the worker file is missing')
  })
  await assert.rejects(exported.state, withCode('CANCELLED'))
  // It would wait for an export that has not received the cancellation.
  await store.close()
  assert.equal(attempt.mock.callCount(), 1)
})

test('a task that has opened the database is not repeated when its worker dies', async (t) => {
  const store = await open(t)
  fill(store)
  t.mock.method(WorkerPool.prototype, 'run', async ({ task }: Attempt) => {
    assert(task.kind === 'export')
    await (await LevelKvStore.open(task.database.level)).close()
    await once(task.database.level.link?.port ?? assert.fail('no link'), 'close')
    throw new Error('the worker has died')
  })
  await assert.rejects(store.exportSnapshot(GROUP, ALL).state, /the worker has died/)
})

test('a task that starts after it was abandoned fails without using the database', async (t) => {
  const store = await open(t)
  fill(store)
  let late: Promise<unknown> | undefined
  t.mock.method(WorkerPool.prototype, 'run', async ({ task }: Attempt) => {
    late = runTask(task).catch(withCode('CANCELLED'))
    throw new Error('the pool is broken')
  })
  await store.destroyGroup(GROUP, ALL)
  assert.equal(await late, true)
})

test('a task opens only a database that it shares with the store', async (t) => {
  const options = { cacheBytes: 0, writeBufferBytes: 1 << 18 }
  const [own, unshared] = ['own', 'unshared'].map((name) => path.join(temporaryDirectory(), name)) as [string, string]
  await (await LevelKvStore.open({ ...options, directory: unshared })).close()
  const engine = await LevelKvStore.open({ ...options, directory: own })
  const server = engine.serveWorker()
  t.after(() => {
    server.close()
    return engine.close()
  })
  await assert.rejects(LevelKvStore.open({ ...options, directory: unshared, link: server.link }), /exists/)
  assert.equal(server.isAttached, false)
})

test('a reopening does not wait for a task that ends as it begins', async (t) => {
  const options = { directory: path.join(temporaryDirectory(), 'level'), cacheBytes: 0, writeBufferBytes: 1 << 18 }
  const engine = await LevelKvStore.open(options)
  t.after(() => engine.close())
  const server = engine.serveWorker()
  const task = await LevelKvStore.open({ ...options, link: server.link })
  await task.exclusively(async () => {})
  // The reopening has then listed the task.
  t.mock.method(server, 'suspend', async () => {
    const close = t.mock.method(server, 'close')
    await task.close()
    await poll('the link to close', 10_000, () => close.mock.callCount() > 0)
    await LinkServer.prototype.suspend.call(server)
  })
  await engine.exclusively(() => engine.reopen({ start: 'a', end: 'b' }, (open) => open()))
  assert.equal(engine.reopenings, 1)
})
