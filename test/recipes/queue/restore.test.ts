/** A job's key is never reused, so restoring the absent keys of a queue loses no job. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, EntryOf } from '../../../src/client/index.ts'
import { Queue } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const CLUSTER = { stores: 1 }
const TAKE = { ttl: 600 }
const ALL = { prefix: 'q/' }

async function read(db: Client): Promise<EntryOf[]> {
  const entries: EntryOf[] = []
  for await (const entry of db.scan(ALL)) entries.push(entry)
  return entries
}

async function drain(queue: Queue): Promise<string> {
  const values: string[] = []
  for (let job = await queue.take(TAKE); job !== undefined; job = await queue.take(TAKE)) {
    values.push(Buffer.from(job.value).toString())
    await job.done()
  }
  return values.sort().join('')
}

const open = (db: Client): Queue => new Queue(db, 'q', { maxAttempts: 1 })

test('restored jobs of every state join the jobs pushed since the delete', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    // After the pause, the leader remembers no number, as in another cluster.
    for (const pauseMs of [6_000, 0]) {
      const queue = open(db)
      const fill = async ([dead = '', delayed = '', ...waiting]: string): Promise<void> => {
        for (const value of [dead, ...waiting]) await queue.push(value)
        await (await queue.take(TAKE))?.giveBack()
        await queue.push(delayed, { delay: 100 })
      }
      await fill('wxABC')
      const backup = await read(db)
      await db.deleteRange(ALL)
      await sleep(pauseMs)
      await fill('yzDE')
      await db.batch(backup.map(({ key, value }) => ({ op: 'put', key, value, ifAbsent: true })))
      for await (const letter of queue.deadLetters()) await letter.retry()
      await sleep(100)
      assert.equal(await drain(queue), 'ABCDEwxyz')
      await db.deleteRange(ALL)
    }
  }))

test('numbers are consecutive, and do not repeat after the counter was set back', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = open(db)
    const push = async (): Promise<number> => Number.parseInt((await queue.push('a')).id, 10)
    const first = await push()
    assert.deepEqual([await push(), await drain(queue)], [first + 1, 'aa'])
    await db.put('q/last', String(first))
    const third = await push()
    assert(third > first + 1)
    // Another producer uses a number, and an idle worker keeps the leader's state alive.
    await db.increment('q/last')
    await drain(queue)
    await queue.take({ ...TAKE, wait: 6_000 })
    await db.put('q/last', String(third))
    assert((await push()) > third + 1)
  }))
