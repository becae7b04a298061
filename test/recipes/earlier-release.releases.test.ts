/** Clients of 0.7.0 and current clients share counters, locks, semaphores and queues, on either's stores. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, describe, test } from 'node:test'
import { z } from 'zod'
import { fetchWire } from '../../src/client/http/transport/index.ts'
import { type Client, clientScopeOf, openHttpClient } from '../../src/client/index.ts'
import { connect, type openStore, type startStore as startMember } from '../../src/index.ts'
import * as current from '../../src/recipes/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { run } from '../support/cli/run.ts'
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

/** An earlier store lacks the newer operations. Only those fail, and not silently. */
async function assertWorkGoesOn(db: Client): Promise<void> {
  const queue = new current.Queue(db, 'mails', POLICY).json(z.object({ key: z.string().default(randomUUID) }))
  const refused = { code: 'NOT_READY', reason: 'upgrade-required' }
  await Promise.all([db.put('unrelated', '1'), assert.rejects(queue.pause(), refused)])
  const failOnce = async (thrown: Error): Promise<unknown[]> => {
    const [stop, errors] = [new AbortController(), [] as unknown[]]
    const onError = (error: unknown): void => {
      errors.push(error)
      stop.abort()
    }
    await queue.push({})
    await queue.work(() => Promise.reject(thrown), { signal: stop.signal, onError })
    return errors
  }
  const { dead } = await queue.counts()
  await failOnce(new Error('451'))
  assert.equal((await queue.counts()).dead, dead + 1)
  const errors = await failOnce(new current.PermanentError('550'))
  assert.partialDeepStrictEqual(
    errors.map((error) => ({ ...Object(error) })),
    [{ name: 'PermanentError' }, refused],
  )
}

describe('release 0.7.0', { skip: reasonToSkip(RELEASES['0.7.0']) }, () => {
  let build: EarlierBuild
  let earlier: typeof current
  let connectEarlier: typeof connect

  before(async () => {
    build = new EarlierBuild(RELEASES['0.7.0'])
    earlier = await build.import('src/recipes/index.js')
    connectEarlier = (await build.import<{ connect: typeof connect }>('src/index.js')).connect
  })
  after(() => build.remove())

  for (const hasFallenBack of [false, true])
    test(`its clients share each primitive with current ones, ${hasFallenBack ? 'by their own protocol' : 'through the leader'}`, async (t) => {
      const { base } = await startStore(t)
      await using oldDb = await connectEarlier(base)
      // This is the state of a client that has met a pending format.
      const unserved = async () => undefined
      if (hasFallenBack)
        Object.assign(clientScopeOf(oldDb)?.locks.leader ?? assert.fail(), { tryCall: unserved, wait: unserved })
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

  test('its workers obey a pause, run schedules, and leave no error behind', async (t) => {
    const { base } = await startStore(t)
    await using oldDb = await connectEarlier(base)
    await using db = await connect(base)
    const [old, queue] = [new earlier.Queue(oldDb, 'q'), new current.Queue(db, 'q')]
    const lease = { ttl: 60, wait: 30_000 }
    await old.push('a', { id: 'a' })
    await queue.pause()
    assert.equal(await old.take({ ttl: 60, wait: 200 }), undefined)
    await queue.resume()
    await (await queue.take(lease))?.fail('a/b')
    await queue.schedule('yearly', { cron: '0 0 1 1 *' }, '')
    assert.deepEqual(await old.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
    const [letter] = await Array.fromAsync(old.deadLetters())
    assert.deepEqual([letter?.id, letter?.attempts, await letter?.retry()], ['a', 1, true])
    await (await old.take(lease))?.giveBack({ delay: 1 })
    assert.partialDeepStrictEqual(await Array.fromAsync(queue.jobs()), [{ id: 'a', lastError: 'a/b' }])
    const job = await old.take(lease)
    await oldDb.transact(async (tx) => await job?.doneIn(tx))
    await queue.schedule('yearly', { cron: '* * * * * *' }, 'tick')
    const stop = new AbortController()
    await old.work(() => queue.unschedule('yearly').then(() => stop.abort()), { signal: stop.signal })
    assert.deepEqual(await Array.fromAsync(db.text().keys({ prefix: 'q/' })), ['q/last', 'q/paused'])
  })

  test('its client drains a queue whose name is too long, or the keys can be moved to a shorter one', async (t) => {
    const { base } = await startStore(t)
    await using oldDb = await connectEarlier(base)
    await using db = await connect(base)
    const name = 'q'.repeat(1_601)
    const long = new earlier.Queue(oldDb, name).json()
    for (const value of [1, 2]) await long.push(value)
    await long.push(3, { delay: 1 })
    const first = await long.take({ ttl: 60 })
    assert.deepEqual([first?.value, await first?.done()], [1, true])
    const [from, to] = [db.namespace(`${name}/`), db.namespace('short/')]
    for await (const { key, value, expiresIn } of from.scan()) if (expiresIn === undefined) await to.put(key, value)
    const short = new current.Queue(db, 'short').json()
    for (const value of [2, 3]) assert.equal((await short.take({ ttl: 60, wait: 30_000 }))?.value, value)
  })

  test('its leader serves current clients while the cluster adopts its formats', async (t) => {
    const old = await build.import<{ openStore: typeof openStore; startStore: typeof startMember }>('src/index.js')
    const dir = temporaryDirectory(t)
    // Such a directory starts at the first format.
    await (await old.openStore(dir)).close()
    const broker = `nats://127.0.0.1:${await freePort()}`
    await using member = await old.startStore({
      cluster: { join: true },
      store: { id: 's1', dir },
      transport: { servers: [broker], embedded: true },
      gateway: { listen: `127.0.0.1:${await freePort()}` },
      logger: { log() {} },
    })
    await using db = await connect(broker)
    const queue = new current.Queue(db, 'jobs')
    const [lock, sum, { id }] = await Promise.all([
      db.lock('lock', { ttl: 60, wait: 0 }),
      new current.Counter(db, 'n').add(),
      queue.push('a', { idempotencyKey: 'a' }),
    ])
    assert.deepEqual([lock.isHeld, sum, (await queue.take({ ttl: 60 }))?.id], [true, 1, id])

    // Its gateway accepts both forms in which a client names its release.
    for (const isBrowser of [false, true]) {
      await using http = openHttpClient([`http://${member.address}`], {}, { ...fetchWire(), isBrowser })
      await using snapshot = await http.snapshot()
      assert.deepEqual(await http.get('n'), await snapshot.get('n'))
    }

    await using http = await connect(`http://${member.address}`)
    await assertWorkGoesOn(http)
    await assertWorkGoesOn(db)
    const dead = await run(['queue', 'dead', 'mails', '-e', `http://${member.address}`])
    assert.partialDeepStrictEqual(JSON.parse(dead.stdout), { jobs: [{ state: 'dead' }, { state: 'dead' }] })
  })
})
