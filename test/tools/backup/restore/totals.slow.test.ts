/** Restored totals with many partitions, restore points, losses, live writers and narrow tokens. */
import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { statSync, truncateSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { connect, openStore } from '../../../../src/index.ts'
import { startFlotilla } from '../../../support/cli/databases.ts'
import { run } from '../../../support/cli/run.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { newDirectory } from '../../../support/storage/directories.ts'
import { COPY, put } from '../log-fixture.ts'
import { collectionsIn, EXACT, ndjson, startSales, UNREADY } from './totals-fixture.ts'

const ALL_EXACT = [EXACT, EXACT, EXACT]
const unobserved = (): void => {}

test('many partitions are restored in batches, and named once', async (t) => {
  const { log, events, proxy, warned, wipe } = await startSales(t)
  const count = 1_500
  await events.putMany(Array.from({ length: count }, (_, i) => ['1', { tenant: `tenant ${i}`, qty: 1 }] as const))
  await log.flotilla('backup')
  await wipe()
  assert.deepEqual(await warned('restore --prefix t/', unobserved), [])
  assert.deepEqual(await events.total('all'), { count: count + 4, sum: { qty: count + 6 } })
  assert.deepEqual(await warned('restore --prefix t/events/ --replace', unobserved), ['t/events'])
  await assert.rejects(events.total('all'), { reason: 'index-not-ready' })
  assert.ok(proxy.targets.length < count / 5, `${proxy.targets.length} requests`)
})

test('a restore point, another name and a directory have exact totals', async (t) => {
  const { log, client, sell, a, warned } = await startSales(t)
  const writer = await log.open()
  await writer.takeBase(COPY)
  const point = await log.publish(writer, put('t/other', '1'))
  await sell('3', 30)
  const copy = collectionsIn(client, 'copy/')
  assert.deepEqual(await warned(`restore --at ${point} --prefix t/ --into copy/`, copy.states), [])
  assert.deepEqual([await copy.states(), await copy.a.total('all')], [ALL_EXACT, { count: 2, sum: { qty: 3 } }])
  const back = `restore --at ${point} --prefix t/${a.prefix}id/ --into copy/${a.prefix}id/old`
  assert.deepEqual(await warned(back, copy.states), ['copy/events'])
  await copy.build()
  assert.deepEqual(await copy.a.total('all'), { count: 4, sum: { qty: 6 } })
  const dir = newDirectory()
  await log.flotilla('restore', '--at', point, '--to-dir', dir)
  await using db = await openStore(dir)
  assert.deepEqual(await collectionsIn(db).states(), ALL_EXACT)
})

test('a restored position of a build never meets a live generation', async (t) => {
  const { log, client, plain, states, sell, warned, wipe } = await startSales(t)
  const key = 't/plain/_ix/definition'
  const ready = (await log.store.contents())[key] ?? ''
  const position = `t/plain/_ix/build/all/${JSON.parse(ready).indexes[0].generation}`
  await client.put(key, ready.replace('"ready":true', '"ready":false'))
  await client.put(position, '{"after":"2","done":2}')
  await log.flotilla('backup')
  for (const flags of ['t/plain/_ix/build/ --overwrite', 't/plain/ --if-absent', 't/plain/']) {
    await wipe()
    await log.flotilla('restore', '--prefix', 't/')
    await sell('0', 10)
    await wipe(flags === 't/plain/' ? flags : position)
    await warned(`restore --prefix ${flags}`)
    await plain.build()
    assert.deepEqual(await states(), ALL_EXACT, flags)
  }
})

test('a salvage that loses records leaves no total ready', async (t) => {
  const { log, client, plain, warned, wipe } = await startSales(t)
  for (const id of 'abc') await plain.put(id, { tenant: randomBytes(500_000).toString('base64'), qty: 1 })
  const { backup } = await log.flotilla('backup')
  const file = path.join(backup, '000001.ndjson.gz')
  truncateSync(file, statSync(file).size - 100)
  await wipe()
  assert.deepEqual(await warned('restore --salvage --prefix t/', unobserved), ['t/events', 't/plain'])
  const dir = newDirectory()
  await log.flotilla('restore', '--salvage', '--to-dir', dir)
  await using db = await openStore(dir)
  for (const each of [client, db]) assert.deepEqual(await collectionsIn(each).states(), [UNREADY, UNREADY, UNREADY])
})

test('totals are exact or unready beside a writer at each request of a restore', async (t) => {
  const { states, sell, build, attempt, wipe } = await startSales(t)
  for (const mode of ['', ' --if-absent'])
    for (let at = 3, requests = at + 1; at < requests; at++) {
      await wipe()
      requests = 0
      await attempt(`restore --prefix t/${mode}`, async () => {
        if (requests++ === at) await sell('new', 9)
      })
      await states()
      await build()
      assert.deepEqual(await states(), ALL_EXACT, `request ${at}${mode}`)
    }
})

test('an import with the token of one partition makes only its totals unready', async (t) => {
  const { prefix } = collectionsIn((await startFlotilla(t)).client).b
  const tokens = [
    { name: 'all', role: 'write' },
    { name: 'b', role: 'write', prefixes: [`t/${prefix}`] },
  ].map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { url } = await startFlotilla(t, { 'gateway.tokens': JSON.stringify(tokens) })
  await using db = await connect(url, { token: 'all' })
  const { sell, states } = collectionsIn(db)
  await sell('1', 1)
  const stdin = ndjson([[`t/${prefix}id/2`, { tenant: 'b', qty: 2 }]])
  assertExit(await run(['import', '-', '-e', url, '--token', 'b'], { stdin }), 0)
  assert.deepEqual(await states(), [EXACT, EXACT, UNREADY])
  assertExit(await run(['collection', 'rebuild', 't/events', '-e', url, '--token', 'all']), 0)
  assert.deepEqual(await states(), ALL_EXACT)
})
