/** A worker of 0.8.0 and a current one give a typed job the same value, whichever takes it first. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/index.ts'
import * as current from '../../../src/recipes/index.ts'
import { startStore } from '../../support/cluster/running-store.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../../support/earlier-build.ts'
import { LARGE, STORABLE, UNSTORABLE } from './fixtures/typed-jobs.ts'

test('workers of both releases agree on a job', { skip: reasonToSkip(RELEASES['0.8.0']) }, async (t) => {
  const build = new EarlierBuild(RELEASES['0.8.0'])
  t.after(() => build.remove())
  const earlier = await build.import<typeof current>('src/recipes/index.js')
  const { base } = await startStore(t)
  await using oldDb = await (await build.import<{ connect: typeof connect }>('src/index.js')).connect(base)
  await using db = await connect(base)
  const queues = {
    '0.8.0': (name: string) => new earlier.Queue(oldDb, name),
    current: (name: string) => new current.Queue(db, name),
  }
  for (const [order, jobs] of [
    [['current', '0.8.0'], { ...STORABLE, ...LARGE }],
    [['0.8.0', 'current'], { ...STORABLE, ...UNSTORABLE }],
  ] as const)
    for (const [subject, [schema, job]] of Object.entries(jobs)) {
      const name = `${subject}, first at ${order[0]}`
      await t.test(name, async () => {
        await queues.current(name).json().push(job)
        const values: unknown[] = []
        for (const release of [...order, ...order]) {
          const taken = (await queues[release](name).json(schema).take({ ttl: 30 })) ?? assert.fail()
          values.push(taken.value)
          await taken.giveBack()
        }
        assert.deepEqual(values, Array(4).fill(values[0]))
      })
    }
})
