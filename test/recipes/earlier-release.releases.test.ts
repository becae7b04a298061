/** Clients of 0.8.0 and current clients share counters, locks, semaphores and queues, on either's stores. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, describe, test } from 'node:test'
import { z } from 'zod'
import { connect, startStore as startMember } from '../../src/index.ts'
import * as current from '../../src/recipes/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const ROUNDS = 10
const POLICY = { maxAttempts: 1 }

/** Each client delivers the delayed jobs and dead letters that the other has stored. */
async function exchangeStoredJobs(one: current.Queue, other: current.Queue): Promise<void> {
  for (const [writer, reader] of [
    [one, other],
    [other, one],
  ] as const) {
    await writer.push('dead')
    await (await writer.take({ ttl: 60, wait: 30_000 }))?.giveBack()
    for await (const letter of reader.deadLetters()) await letter.retry()
    await writer.push('delayed', { delay: 50 })
    for (const value of ['dead', 'delayed']) {
      const job = await reader.take({ ttl: 60, wait: 30_000 })
      assert.equal(Buffer.from(job?.value ?? []).toString(), value)
      await job?.done()
    }
  }
}

describe('release 0.8.0', { skip: reasonToSkip(RELEASES['0.8.0']) }, () => {
  let build: EarlierBuild
  let earlier: typeof current
  let connectEarlier: typeof connect

  before(async () => {
    build = new EarlierBuild(RELEASES['0.8.0'])
    earlier = await build.import('src/recipes/index.js')
    connectEarlier = (await build.import<{ connect: typeof connect }>('src/index.js')).connect
  })
  after(() => build.remove())

  test('its clients share each primitive with current ones', async (t) => {
    const { base } = await startStore(t)
    await using oldDb = await connectEarlier(base)
    await using newDb = await connect(base)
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
    await exchangeStoredJobs(new earlier.Queue(oldDb, 'stored', POLICY), new current.Queue(newDb, 'stored', POLICY))
  })

  test('its leader serves current clients, and a current leader continues its queue', async (t) => {
    const old = await build.import<{ startStore: typeof startMember }>('src/index.js')
    const dir = temporaryDirectory(t)
    const start = async (startWith: typeof startMember) =>
      await startWith({
        cluster: { bootstrap: { stores: ['s1'] } },
        store: { id: 's1', dir },
        transport: { servers: [`nats://127.0.0.1:${await freePort()}`], embedded: true },
        gateway: { listen: `127.0.0.1:${await freePort()}` },
        logger: { log() {} },
      })
    const schema = z.object({ key: z.string().default(randomUUID) })
    const lease = { ttl: 60, wait: 30_000 }
    const prepare = async () => {
      await using member = await start(old.startStore)
      await using db = await connect(`http://${member.address}`)
      const queue = new current.Queue(db, 'q').json(schema)
      const { id } = await queue.push({})
      const job = await queue.take(lease)
      await job?.fail('550')
      const { nextAt } = await queue.schedule('yearly', { cron: '*/30 0 1 1 *', timeZone: 'Europe/Oslo' }, {})
      await queue.pause()
      assert.partialDeepStrictEqual(await Array.fromAsync(queue.deadLetters()), [{ id, lastError: '550' }])
      return { id, nextAt, value: job?.value }
    }
    const { id, nextAt, value } = await prepare()

    await using member = await start(startMember)
    await using db = await connectEarlier(`http://${member.address}`)
    const queue = new earlier.Queue(db, 'q').json(schema)
    assert.deepEqual(
      [await queue.retry(id), await queue.take({ ttl: 60 }), await queue.resume()],
      [true, undefined, true],
    )
    const job = await queue.take(lease)
    assert.deepEqual([job?.value, job?.lastError, await job?.done()], [value, '550', true])
    assert.partialDeepStrictEqual(await queue.schedules(), [{ name: 'yearly', nextAt }])
  })
})
