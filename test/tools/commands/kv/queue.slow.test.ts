/** `flotilla queue` against a running store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../../src/index.ts'
import { Queue } from '../../../../src/recipes/index.ts'
import { run } from '../../../support/cli/run.ts'
import { startStore } from '../../../support/cluster/running-store.ts'

test('an operator inspects, retries and purges several pages of dead letters', async (t) => {
  const { base } = await startStore(t)
  await using db = await connect(base)
  const queue = new Queue(db, 'mails', { maxAttempts: 1 })
  const cli = (...words: string[]) => run(['queue', ...words, '-e', base])
  const json = async (...words: string[]) => JSON.parse((await cli(...words)).stdout)
  const ids = Array.from({ length: 450 }, (_, i) => `mail ${i}`)
  const fail = (count: number) =>
    Promise.all(Array.from({ length: count }, async () => (await queue.take({ ttl: 600 }))?.giveBack()))
  await Promise.all(ids.map((id) => queue.push('text', { id })))
  await fail(450)
  assert.deepEqual(await json('mails'), { waiting: 0, active: 0, delayed: 0, dead: 450, oldestAge: null })
  assert.equal((await json('dead', 'mails', '--limit', '3')).jobs.length, 3)
  const retriedMs = Date.now()
  assert.deepEqual(await json('retry', 'mails', '--id', 'mail 7'), { retried: 1 })
  assert.equal((await cli('retry', 'mails', '--id', 'mail 7')).exitCode, 3)
  assert.deepEqual(await json('retry', 'mails'), { retried: 449 })
  await fail(400)
  assert.equal((await cli('purge', 'mails')).exitCode, 2)
  assert.deepEqual(await json('purge', 'mails', '-y'), { deleted: 400 })
  const { waiting, oldestAge } = await json('show', 'mails')
  assert.deepEqual([waiting, oldestAge > 0 && oldestAge <= Date.now() - retriedMs], [50, true])
})

test('an unknown name is reported, but an empty queue is not', async (t) => {
  const { base } = await startStore(t)
  await using db = await connect(base)
  const cli = (...words: string[]) => run(['queue', ...words, '-e', base])
  await db.put('typo/other', 'not a job')
  for (const words of [['typo'], ['dead', 'typo'], ['retry', 'typo'], ['purge', 'typo', '-y']]) {
    const { exitCode, stdout } = await cli(...words, '-o', 'table')
    assert.deepEqual([exitCode, stdout], [0, 'no queue has the name typo\n'])
  }
  const piped = await cli('typo')
  assert.deepEqual(JSON.parse(piped.stdout), { waiting: 0, active: 0, delayed: 0, dead: 0, oldestAge: null })
  assert.deepEqual([piped.exitCode, piped.stderr], [0, 'warning: no queue has the name typo\n'])

  await new Queue(db, 'geleert ü').push('text')
  await cli('purge', 'geleert ü', '--state', 'all', '-y')
  assert.match((await cli('geleert ü', '-o', 'table')).stdout, /^0 +0 +0 +0 +- +no$/m)
  await new Queue(db, 'later').push('text', { delay: 600_000 })
  assert.equal((await cli('retry', 'later', '-o', 'table')).stdout, 'retried 0 jobs\n')
})

test('an operator finds a queue, reads why its job failed, pauses it and schedules it', async (t) => {
  const { base } = await startStore(t)
  await using db = await connect(base)
  const queue = new Queue(db, 'mails')
  const cli = (...words: string[]) => run(['queue', ...words, '-e', base])
  const json = async (...words: string[]) => JSON.parse((await cli(...words)).stdout)
  for (const id of ['bad', 'good']) await queue.push('text', { id })
  await (await queue.take({ ttl: 600 }))?.fail('550\x1b[2J no such mailbox')
  const dead = { id: 'bad', state: 'dead', lastError: '550\x1b[2J no such mailbox' }
  assert.partialDeepStrictEqual(await json('jobs', 'mails'), { jobs: [{ id: 'good', state: 'waiting' }, dead] })
  const table = (await cli('dead', 'mails', '-o', 'table')).stdout
  assert.deepEqual(
    [table.includes('no such mailbox'), table.includes('\x1b'), table.includes('good')],
    [true, false, false],
  )

  assert.deepEqual(await json('pause', 'mails'), { changed: true })
  assert.partialDeepStrictEqual(await json('ls'), { queues: [{ queue: 'mails', waiting: 1, dead: 1, paused: true }] })
  assert.deepEqual(await json('ls', '--prefix', 'x'), { queues: [] })
  assert.deepEqual(await json('resume', 'mails'), { changed: true })
  assert.deepEqual(await json('remove', 'mails', '--id', 'good'), { deleted: 1 })

  const times = ['--cron', '0 2 * * *', '--time-zone', 'Asia/Tokyo']
  const { nextAt } = await json('schedule', 'mails', 'nightly', 'digest', ...times)
  assert.equal(new Date(nextAt).getUTCHours(), 17)
  assert.partialDeepStrictEqual(await json('schedules', 'mails'), {
    schedules: [{ schedule: 'nightly', nextAt, value: 'digest' }],
  })
  assert.deepEqual(await json('unschedule', 'mails', 'nightly'), { deleted: 1 })
  for (const words of [
    ['pause', 'mials'],
    ['remove', 'mails', '--id', 'good'],
    ['unschedule', 'mails', 'nightly'],
  ])
    assert.equal((await cli(...words)).exitCode, 3, words.join(' '))
  assert.match((await cli('schedule', 'mails', 'nightly', 'digest', '--cron', '0 25 * * *')).stderr, /cron must be/)
})

test('discovery lists the queues that were stored without a leader, from then on', async (t) => {
  const { base } = await startStore(t)
  await using db = await connect(base)
  const names = async (...flags: string[]) =>
    JSON.parse((await run(['queue', 'ls', ...flags, '-e', base])).stdout).queues.map(
      ({ queue }: { queue: string }) => queue,
    )
  await db.put('idle ü/last', '1799417438603002')
  await db.put('page/last', '17')
  await db.put('shop/items/4006381333931001', 'pen')
  await db.put('user/last', 'Lovelace')
  await db.transact(async (tx) => Queue.pushIn(tx, 'outbox', 'job'))
  const found = ['idle ü', 'outbox']
  assert.deepEqual([await names(), await names('--discover'), await names()], [[], found, found])
})

test('a terminal receives no control characters in any format, and a pipe the exact text', async (t) => {
  const { base } = await startStore(t)
  await using db = await connect(base)
  const queue = new Queue(db, 'q')
  const text = 'a\x1b[2J\x9b\u202e\u{e0041}'
  await queue.push(text)
  await (await queue.take({ ttl: 30 }))?.fail(text)
  for (const words of [
    ['queue', 'dead', 'q'],
    ['scan', 'q/dead/'],
  ])
    for (const format of ['csv', 'json', 'ndjson', 'raw']) {
      const { stdout } = await run([...words, '-o', format, '-e', base], { isTerminal: true })
      assert.match(stdout, /a\\u001b\[2J\\u009b\\u202e\\udb40\\udc41/, format)
    }
  assert((await run(['queue', 'dead', 'q', '-o', 'csv', '-e', base])).stdout.includes(text))
})
