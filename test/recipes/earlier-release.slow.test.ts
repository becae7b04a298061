/** Clients of release 0.2.0 and current clients share counters, locks, semaphores and queues. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../src/index.ts'
import * as current from '../../src/recipes/index.ts'
import { startStore } from '../server/running-store.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'

const ROUNDS = 10

test('old and new clients share each primitive', { skip: reasonToSkip(RELEASES['0.2.0']) }, async (t) => {
  const build = new EarlierBuild(RELEASES['0.2.0'])
  t.after(() => build.remove())
  const { base } = await startStore(t)
  await using oldDb = await (await build.import<{ connect: typeof connect }>('src/index.js')).connect(base)
  await using newDb = await connect(base)
  const earlier = await build.import<typeof current>('src/recipes/index.js')
  const pair = [
    { db: oldDb, recipes: earlier },
    { db: newDb, recipes: current },
  ]
  const workers = [...pair, ...pair]
  const pushed: string[] = []
  const completed: string[] = []
  const addUnsafely = async (key: string) =>
    await newDb.json().put(key, ((await newDb.json<number>().get(key)) ?? 0) + 1)

  await Promise.all(
    workers.map(async ({ db, recipes }, worker) => {
      for (let round = 0; round < ROUNDS; round++) {
        await new recipes.Counter(db, 'counted').add()
        const lock = await db.lock('lock', { ttl: 60, wait: 60_000 })
        await addUnsafely('locked')
        await lock.release()
        const permit = await new recipes.Semaphore(db, 'pool', { permits: 1, ttl: 60 }).acquire()
        await addUnsafely('permitted')
        await permit.release()
        pushed.push(`${worker}/${round}`)
        await new recipes.Queue(db, 'jobs').push(`${worker}/${round}`)
      }
    }),
  )
  assert.deepEqual(
    await newDb.json().getMany(['counted', 'locked', 'permitted']),
    Array(3).fill(workers.length * ROUNDS),
  )

  await Promise.all(
    workers.map(async ({ db, recipes }) => {
      const queue = new recipes.Queue(db, 'jobs')
      await (await queue.take({ ttl: 60 }))?.giveBack()
      for (let item = await queue.take({ ttl: 60 }); item !== undefined; item = await queue.take({ ttl: 60 })) {
        completed.push(Buffer.from(item.value).toString())
        await item.done()
      }
    }),
  )
  assert.deepEqual(completed.sort(), pushed.sort())
})
