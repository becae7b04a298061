/** The totals of a mirror's target are exact or not ready. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startFlotilla } from '../../../support/cli/databases.ts'
import { run } from '../../../support/cli/run.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { collectionsIn, EXACT, startSales, UNREADY } from '../../backup/restore/totals-fixture.ts'
import { startProxy } from '../../intercepting-proxy.ts'

const ALL_EXACT = [EXACT, EXACT, EXACT]

test('the totals of a mirror are not ready, so a write that arrived in part is counted by the rebuild', async (t) => {
  const { url, b, client, plain } = await startSales(t)
  const lookalike = { qty: 5, ...JSON.parse(new TextDecoder().decode(await client.get('t/plain/_ix/definition'))) }
  await plain.put('x/_ix/definition', lookalike)
  const target = await startFlotilla(t)
  const { states, plain: mirrored } = collectionsIn(target.client)
  assertExit(await run(['mirror', url, target.url, '--until-caught-up']), 0)
  assert.deepEqual([await states(), await mirrored.get('x/_ix/definition')], [[UNREADY, UNREADY, UNREADY], lookalike])
  await mirrored.build()
  await target.client.put(`t/${b.prefix}id/3`, '{"tenant":"b","qty":3}')
  assertExit(await run(['collection', 'rebuild', 't/events', '-e', target.url]), 0)
  assert.deepEqual(await states(), ALL_EXACT)
})

test('a mirror into a target that has totals makes them unready before its first write', async (t) => {
  const { url, b, sell } = await startSales(t)
  await sell('3', 30)
  for (const prefix of ['t/', 't/plain/id/', `t/${b.prefix}`]) {
    const target = await startFlotilla(t)
    const { states, sell, build } = collectionsIn(target.client)
    await sell('1', 100)
    const failures: unknown[] = []
    const proxy = await startProxy(t, target, () =>
      states().then(
        () => {},
        (error) => void failures.push(error),
      ),
    )
    assertExit(await run(['mirror', url, proxy.url, '--prefix', prefix, '--replace', '--until-caught-up']), 0)
    await states()
    await build()
    assert.deepEqual([failures, await states()], [[], ALL_EXACT], prefix)
  }
})
