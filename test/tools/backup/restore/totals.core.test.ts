/** `restore` and `import` leave totals exact or not ready, and `collection rebuild` repairs them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openStore } from '../../../../src/index.ts'
import { Collection } from '../../../../src/recipes/index.ts'
import { EXIT } from '../../../../tools/cli/index.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { newDirectory } from '../../../support/storage/directories.ts'
import { collectionsIn, EXACT, ndjson, startSales, UNREADY } from './totals-fixture.ts'

const BOTH = ['t/events', 't/plain']
const ALL_EXACT = [EXACT, EXACT, EXACT]
const ALL_UNREADY = [UNREADY, UNREADY, UNREADY]

test('totals under raw writes', async (t) => {
  const { log, client, url, plain, events, a, b, states, sell, build, attempt, warned, cli, wipe } = await startSales(t)
  const backedUp = await log.store.contents()
  const reset = async (): Promise<void> => {
    await wipe()
    await log.flotilla('restore', '--prefix', 't/')
  }
  /** Runs `act` once, before the first request that matches. */
  const once = (matches: (target: string, body: Buffer) => boolean, act: () => Promise<unknown>) => {
    let isDone = false
    return async (target: string, body: Buffer) => {
      if (isDone || !matches(target, body)) return undefined
      isDone = true
      return await act()
    }
  }
  const isWriteOf = (key: string) => (_: string, body: Buffer) =>
    body.includes(key) || body.includes(Buffer.from(key).toString('base64'))
  const isLoad = (target: string) => target === '/ingest'
  const isVerification = (target: string) => target.startsWith('/snapshots')

  await t.test('a whole collection or partition is restored ready where it has no keys', async () => {
    for (const [prefix, mode] of [
      ['t/', ''],
      ['t/', ' --if-absent'],
      [`t/${a.prefix}`, ' --replace'],
    ] as const) {
      await wipe(prefix)
      assert.deepEqual(await warned(`restore --prefix ${prefix}${mode}`), [])
      assert.deepEqual(await log.store.contents(), backedUp)
    }
  })

  await t.test('any other restore leaves them unready, and build() repairs them', async () => {
    for (const [flags, expected, names] of [
      ['t/ --overwrite', ALL_UNREADY, BOTH],
      [`t/${a.prefix} --replace`, [EXACT, UNREADY, EXACT], ['t/events']],
      [`t/${b.prefix}id/3 --replace`, [EXACT, EXACT, UNREADY], ['t/events']],
      ['t/plain/_ix/e/ --overwrite', [UNREADY, EXACT, EXACT], ['t/plain']],
    ] as const) {
      await sell('3', 30)
      assert.deepEqual([await warned(`restore --prefix ${flags}`), await states()], [names, expected], flags)
      await build()
      assert.deepEqual(await states(), ALL_EXACT, flags)
    }
  })

  await t.test('a definition is not ready beside only a part of its keys, or beside other group keys', async () => {
    await reset()
    await sell('3', 30)
    await wipe('t/plain/_ix/definition')
    await wipe('t/plain/id/')
    assert.deepEqual(await warned('restore --prefix t/plain/ --if-absent --dry-run', () => {}), ['t/plain'])
    await wipe()
    assert.deepEqual(await warned('restore --prefix t/plain/_ix/'), ['t/plain'])
    assert.deepEqual((await plain.check()).unbuilt, ['all'])
    const dir = newDirectory()
    await log.flotilla('restore', '--prefix', 't/plain/_ix/', '--to-dir', dir)
    await using db = await openStore(dir)
    assert.deepEqual((await collectionsIn(db).plain.check()).unbuilt, ['all'])
  })

  await t.test('a collection that is used during its restore is not made ready', async () => {
    await wipe()
    const selling = once(isVerification, () => a.put('9', { tenant: 'a/é', qty: 9 }))
    assert.deepEqual(await warned('restore --prefix t/', selling), ['t/events'])
    assert.deepEqual(await states(), [EXACT, UNREADY, EXACT])
    await build()
    assert.deepEqual(await states(), ALL_EXACT)

    await wipe()
    const deleting = once(isVerification, () => wipe(`t/${b.prefix}id/1`))
    assert.deepEqual(await warned('restore --prefix t/ --if-absent', deleting), ['t/events'])
    await build()
    assert.deepEqual(await states(), ALL_EXACT)
  })

  await t.test('a writer that declares nothing does not displace the definition that a restore withholds', async () => {
    await wipe()
    const writing = once(isVerification, () => new Collection(client.namespace('t/'), 'plain').put('9', { qty: 9 }))
    assert.deepEqual(await warned('restore --prefix t/ --if-absent', writing), ['t/plain'])
    assertExit(await cli('collection', 'rebuild', 't/plain'), 0)
    assert.deepEqual(await plain.total('all'), { count: 3, sum: { qty: 12 } })
  })

  await t.test('a partition is not restored into another one', async () => {
    await reset()
    for (const [prefix, into] of [
      [a.prefix, b.prefix],
      ['plain/id/', `${b.prefix}id/old`],
      [b.prefix, `${b.prefix.slice(0, -1)}-old/`],
    ]) {
      const ran = await attempt(`restore --prefix t/${prefix} --into t/${into} --replace`)
      assert.deepEqual([ran.exitCode, await log.store.contents()], [EXIT.usage, backedUp], into)
    }
    assert.deepEqual(await warned(`restore --prefix t/${b.prefix} --into t/copy${b.prefix}`), [])
  })

  await t.test('an interrupted restore resumes, also after a total was built during a batch', async () => {
    await wipe()
    const building = once(isLoad, () => plain.build())
    let isLoaded = false
    const stopping = async (target: string, body: Buffer) => {
      isLoaded ||= isVerification(target)
      return isLoaded ? 'deny' : await building(target, body)
    }
    assert.notEqual((await attempt('restore --prefix t/', stopping)).exitCode, 0)
    assert.deepEqual(await states(), ALL_UNREADY)
    assert.deepEqual(await warned('restore --prefix t/ --resume'), ['t/plain'])
    assert.deepEqual(await states(), [UNREADY, EXACT, EXACT])
  })

  await t.test('an import never leaves a total ready, and keeps a record that resembles a definition', async () => {
    await reset()
    const { stdout } = await cli('export', 't/')
    await wipe()
    assert.deepEqual([await warned('import -', states, stdout), await states()], [BOTH, ALL_UNREADY])
    for (const name of BOTH) assertExit(await cli('collection', 'rebuild', name), 0)
    assert.deepEqual(await states(), ALL_EXACT)
    const record = { qty: 5, ...JSON.parse(backedUp['t/plain/_ix/definition'] ?? '') }
    const lines = ndjson([
      ['t/plain/id/x/_ix/definition', record],
      [`t/${events.partition('new').prefix}id/1`, { tenant: 'new', qty: 100 }],
    ])
    assert.deepEqual(await warned('import - --if-absent', states, lines), BOTH)
    assert.deepEqual(await plain.get('x/_ix/definition'), record)
    await build()
    assert.deepEqual(await events.total('all'), { count: 5, sum: { qty: 106 } })
  })

  await t.test('an import ends a build that has passed the records of a batch', async () => {
    await reset()
    let hasCounted = false
    const counting = once(isWriteOf('t/plain/id/1'), async () => {
      hasCounted = true
      const [{ generation }] = JSON.parse((await log.store.contents())['t/plain/_ix/definition'] ?? '').indexes
      await client.put(`t/plain/_ix/build/all/${generation}`, '{"after":"1","done":0}')
    })
    await warned('import -', counting, ndjson([['t/plain/id/1', { qty: 7 }]]))
    await build()
    assert.deepEqual([hasCounted, await states()], [true, ALL_EXACT])
  })

  await t.test('a build that has passed a renewed partition does not mark its master ready', async () => {
    await reset()
    const generation = async () =>
      JSON.parse((await log.store.contents())['t/events/_ix/definition'] ?? '').indexes[0].generation
    let during: unknown
    const building = once(isWriteOf(`t/${a.prefix}id/1`), async () => {
      await a.rebuild()
      during = await generation()
    })
    await warned('import -', building, ndjson([[`t/${a.prefix}id/1`, { tenant: 'a/é', qty: 7 }]]))
    assert.equal(typeof during, 'string')
    assert.deepEqual([await states(), (await generation()) === during], [[EXACT, UNREADY, EXACT], false])
  })

  await t.test('check finds wrong totals and diverged partitions, and rebuild repairs them', async () => {
    await reset()
    await client.put(`t/${a.prefix}id/1`, '{"tenant":"a/é","qty":8}')
    const copy = `t/${b.prefix}_ix/definition`
    const definition = JSON.parse(backedUp[copy] ?? '')
    const stray = { name: 'stray', fields: ['absent'], unique: false, generation: '00000000', ready: true }
    await client.put(copy, JSON.stringify({ ...definition, indexes: [...definition.indexes, stray] }))
    const wrongTotals = [{ partition: 'a/é', total: 'all' }]
    const report = async (...words: string[]) => {
      const { exitCode, stdout } = await cli('collection', ...words)
      const { records, wrongTotals, divergedPartitions } = JSON.parse(stdout)
      return [exitCode, records, wrongTotals, divergedPartitions]
    }
    assert.deepEqual(await report('check', 't/events', '--partition', 'a/é'), [1, 2, wrongTotals, []])
    assert.deepEqual(await report('check', 't/events', '--partition', 'b'), [1, 2, [], ['b']])
    const { stdout } = await cli('collection', 'check', 't/events', '-o', 'table')
    assert.match(stdout, /partition "a\/é": total all .*\npartition "b": /)
    assert.deepEqual(await report('rebuild', 't/events'), [0, 4, wrongTotals, ['b']])
    assert.deepEqual([await report('check', 't/events'), await states()], [[0, 4, [], []], ALL_EXACT])
  })

  await t.test('ls lists a partitioned collection once, and the path of a partition is no name', async () => {
    const totals = [{ name: 'all', by: [], sum: ['qty'], ready: true }]
    assert.deepEqual(JSON.parse((await cli('collection', 'ls')).stdout).collections, [
      { name: 't/events', indexes: [], totals, partitionBy: 'tenant' },
      { name: 't/plain', indexes: [], totals },
    ])
    const before = await log.store.contents()
    const absent = `t/${events.partition('absent').prefix.slice(0, -1)}`
    for (const words of [`import ${absent} -`, `add-index ${absent} qty qty`])
      assertExit(await cli('collection', ...words.split(' ')), EXIT.usage)
    for (const [route, body] of [
      ['get', { collection: 't/events', id: '1' }],
      ['list', { collection: 't/events' }],
      ['del', { collection: 't/events', id: '1' }],
      ['put', { collection: absent, id: '1', value: {} }],
      ['del', { collection: absent, id: '1' }],
    ] as const) {
      const request = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }
      const response = await fetch(`${url}/collections/${route}`, request)
      assert.partialDeepStrictEqual(await response.json(), { code: 'INVALID_ARGUMENT' }, route)
    }
    assert.deepEqual(await log.store.contents(), before)
  })
})
