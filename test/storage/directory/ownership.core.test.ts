/** One owner per directory, among processes, containers and threads. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import fs from 'node:fs'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { openStore } from '../../../src/index.ts'
import { inspectDirectory } from '../../../src/node/index.ts'
import { ENGINES, increment, NO_CONTAINERS, newDirectory, startOwner } from '../../support/storage/directories.ts'

const LOCKED = { code: 'STORE_LOCKED' }

async function openInWorker(dir: string, engine: string): Promise<Worker> {
  const isSource = import.meta.url.endsWith('.ts')
  const library = new URL(`../../../src/index.${isSource ? 'ts' : 'js'}`, import.meta.url).href
  const source = `const { parentPort, workerData: { library, dir, engine } } = require('node:worker_threads')
    import(library).then(async ({ openStore }) => {
      const db = await openStore(dir, { engine })
      parentPort.postMessage(await db.increment('count'))
    })`
  const worker = new Worker(source, { eval: true, workerData: { library, dir, engine } })
  await once(worker, 'message')
  return worker
}

for (const engine of ENGINES) {
  test(`${engine}: a frozen owner that has copied its directory keeps it, and the copy opens`, async (t) => {
    const dir = newDirectory()
    const owner = startOwner(t, dir, { engine })
    await owner.run('open', 'increment', 'copy')
    await owner.send('freeze')
    await assert.rejects(increment(dir), LOCKED)
    await assert.rejects(inspectDirectory(dir), LOCKED)
    assert.equal(await increment(`${dir}.copy`), 2)
    fs.writeFileSync(`${dir}.thaw`, '')
    assert.equal(await owner.next(), 'ok')
    await owner.kill()
    assert.equal(await increment(dir), 3)
  })

  test(`${engine}: a displaced owner stops without harming its successor`, { skip: NO_CONTAINERS }, async (t) => {
    const dir = newDirectory()
    const owner = startOwner(t, dir, { engine, isContained: true })
    await owner.run('open', 'increment', 'copy')
    await owner.send('freeze')
    for (const count of [2, 3, 4]) assert.equal(await increment(dir), count)
    fs.writeFileSync(`${dir}.thaw`, '')
    assert.equal(await owner.next(), 'CLOSED')
    assert.equal(await owner.send('close'), 'CLOSED')
    await owner.exit()
    assert.equal(await increment(dir), 5)
  })

  test(`${engine}: an owner that replaces its program opens its directory again`, async (t) => {
    const dir = newDirectory()
    const owner = startOwner(t, dir, { engine })
    await owner.run('open', 'increment', 'execve', 'open', 'increment', 'execve', 'open')
    assert.equal(await owner.send('open'), 'STORE_LOCKED')
    await assert.rejects(increment(dir), LOCKED)
    await owner.run('close', 'open', 'increment', 'close')
    assert.equal(await increment(dir), 4)
  })

  test(`${engine}: a terminated worker releases its directory`, async (t) => {
    const dir = newDirectory()
    const worker = await openInWorker(dir, engine)
    t.after(() => worker.terminate())
    await assert.rejects(increment(dir), { ...LOCKED, message: /in this process/ })
    await worker.terminate()
    assert.equal(await increment(dir), 2)
    await (await openInWorker(dir, engine)).terminate()
    await startOwner(t, dir, { engine }).run('open', 'increment', 'close')
    assert.equal(await increment(dir), 5)
  })
}

test('an owner in another container keeps a copied directory until it crashes', { skip: NO_CONTAINERS }, async (t) => {
  const dir = newDirectory()
  const owner = startOwner(t, dir, { isContained: true })
  await owner.run('open', 'copy')
  await assert.rejects(increment(dir), LOCKED)
  await owner.run('increment')
  await owner.kill()
  assert.equal(await increment(dir), 2)
})

test('a process opens a copy of its own open directory', async () => {
  const dir = newDirectory()
  await using db = await openStore(dir)
  await db.increment('count')
  fs.cpSync(dir, `${dir}.copy`, { recursive: true })
  assert.equal(await increment(`${dir}.copy`), 2)
  await assert.rejects(increment(dir), LOCKED)
  assert.equal(await db.increment('count'), 2)
})
