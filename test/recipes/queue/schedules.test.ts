/** Schedules release one job for each time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { silentLogger } from '../../../src/base/index.ts'
import { scheduleProblem, timeAfter } from '../../../src/executor/coordination/queue/cron.ts'
import { padded } from '../../../src/protocol/coordination/index.ts'
import { type Item, Queue } from '../../../src/recipes/index.ts'
import { CrashableClock } from '../../support/clocks/crashable-clock.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { workFor } from './workers.ts'

// Some builds of Node lack it.
Reflect.deleteProperty(globalThis, 'Temporal')

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS
const CLUSTER = { stores: 1 }
const EVERY_SECOND = { cron: '* * * * * *' }
const timesOf = (jobs: readonly Item[]): number[] =>
  jobs.map(({ scheduledAt = 0 }) => scheduledAt).sort((a, b) => a - b)

function assertEverySecond(times: readonly number[], first: number | null, least: number): void {
  assert.deepEqual(
    times,
    times.map((_, i) => Number(first) + 1_000 * i),
  )
  assert(times.length >= least, `${times.length} jobs`)
}

/** Returns the error of the stores' clocks, which the test can change. */
function skewClocks(t: TestContext): { ms: number } {
  const skew = { ms: 0 }
  const { wallMs } = CrashableClock.prototype
  CrashableClock.prototype.wallMs = () => Date.now() + skew.ms
  t.after(() => Object.assign(CrashableClock.prototype, { wallMs }))
  return skew
}

/** Stores a schedule of the queue `q` without evaluating it. */
async function storeSchedule(
  { client }: Pick<TestCluster, 'client'>,
  name: string,
  definition: { nextAt: number; [field: string]: unknown },
): Promise<void> {
  await client.json().put(`q/schedules/${name}`, { timeZone: 'UTC', lastAt: 0, ...definition })
  await client.put(`q/upcoming/${padded(definition.nextAt)}/${name}`, name)
}

test('each time gives one job, with several processes, a split and a new leader', () =>
  TestCluster.with({ stores: 3 }, async (cluster) => {
    const queue = new Queue(cluster.client, 'q')
    const { nextAt } = await queue.schedule('tick', EVERY_SECOND, 'v')
    const start = async (delayMs: number): Promise<Item[]> => {
      await sleep(delayMs)
      await queue.schedule('tick', EVERY_SECOND, 'v')
      return await workFor(queue, 20_000 - delayMs)
    }
    const processes = [0, 0, 1_000, 2_500].map(start)
    await sleep(5_000)
    await cluster.split(2, 'q/schedules/', 'q/upcoming/')
    await sleep(2_000)
    cluster.crash(await cluster.leaderStore(2))
    assertEverySecond(timesOf((await Promise.all(processes)).flat()), nextAt, 18)
  }))

test('a busy worker misses no time, whoever else works and however it completes its job', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    const { nextAt } = await queue.schedule('tick', EVERY_SECOND, 'v')
    const work = (durationMs: number) =>
      workFor(queue, durationMs, async (job, delivery) => {
        if (delivery === 1) await sleep(40_000)
        await db.transact(async (tx) => await job.doneIn(tx))
      })
    const jobs = await Promise.all([work(60_000), sleep(15_000).then(() => work(45_000))])
    assertEverySecond(timesOf(jobs.flat()), nextAt, 59)
    await sleep(10_000)
    assert.equal((await queue.counts()).waiting, 0)
  }))

test('a new leader releases all the times for which a worker was busy, in several rounds', () =>
  TestCluster.with({ stores: 3 }, async (cluster) => {
    const queue = new Queue(cluster.client, 'q')
    await queue.push('long')
    const job = await queue.take({ ttl: 30 })
    await sleep(10_500 - (Date.now() % 10_000))
    await Promise.all(Array.from({ length: 150 }, (_, i) => queue.schedule(`s${i}`, { cron: '*/10 * * * * *' }, '')))
    const leader = await cluster.leaderStore(2)
    await cluster.router.admin.transferLeader(2, leader === 's1' ? 's2' : 's1')
    await sleep(52_000)
    await job?.done()
    await sleep(30_000)
    assert.equal((await queue.counts()).waiting, 5 * 150)
  }))

test('a restore under a waiting worker gives one job for the times since the backup', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    await queue.schedule('tick', { cron: '*/10 * * * * *' }, 'v')
    const backup = await Array.fromAsync(db.scan({ prefix: 'q/' }))
    const worker = workFor(queue, 60_000)
    await sleep(55_000)
    await db.batch(backup.map(({ key, value }) => ({ op: 'put', key, value })))
    const times = timesOf(await worker)
    assert.equal(times.length - new Set(times).size, 1)
  }))

test('the times without a worker, or during a pause, give one job', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    const { nextAt } = await queue.schedule('tick', { cron: '*/10 * * * * *' }, 'old')
    await sleep(Number(nextAt) - Date.now() + 41_000)
    // A process that starts after the time must not skip it.
    assert.deepEqual(await queue.schedule('tick', { cron: '0,10,20,30,40,50 * * * * *' }, 'new'), { nextAt })
    const [job, ...others] = await workFor(queue, 1_000)
    assert.deepEqual([job?.scheduledAt, Buffer.from(job?.value ?? []).toString(), others], [nextAt, 'new', []])
    await queue.pause()
    const worker = workFor(queue, 42_000)
    await sleep(40_000)
    assert.equal((await queue.counts()).waiting, 0)
    await queue.resume()
    assert.deepEqual(timesOf(await worker), [Number(nextAt) + 50_000])
  }))

test('schedules are listed, replaced and deleted, and outlive a purge', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    const names = Array.from({ length: 120 }, (_, i) => `å/${100 + i}`)
    await Promise.all(names.map((name) => queue.schedule(name, EVERY_SECOND, name)))
    await sleep(2_000)
    assert.equal(
      new Set((await workFor(queue, 900, undefined, { concurrency: 120 })).map(({ value }) => String(value))).size,
      120,
    )
    const nightly = { cron: '0 2 * * *', timeZone: 'Europe/Oslo' }
    const { nextAt } = await queue.schedule('nightly', nightly, 'v')
    await queue.purge()
    const listed = await queue.schedules()
    assert.deepEqual(
      listed.map(({ name }) => name),
      [...names, 'nightly'],
    )
    assert.deepEqual(listed.at(-1), { name: 'nightly', ...nightly, nextAt, value: new TextEncoder().encode('v') })
    assert.notDeepEqual(await queue.schedule('nightly', { cron: '0 2 * * *' }, 'v'), { nextAt })
    for (const name of [...names, 'nightly']) assert.equal(await queue.unschedule(name), true)
    assert.deepEqual([await queue.unschedule('nightly'), await db.count({ prefix: 'q/' })], [false, 1])
  }))

test('a timer that a restore has brought back releases nothing', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    await queue.schedule('tick', EVERY_SECOND, 'v')
    const backup = await Array.fromAsync(db.scan({ prefix: 'q/' }))
    const before = await workFor(queue, 3_000)
    await db.batch(backup.map(({ key, value }) => ({ op: 'put', key, value, ifAbsent: true })))
    const times = timesOf([...before, ...(await workFor(queue, 3_000))])
    assertEverySecond(times, times[0] ?? null, 5)
    assert.equal(await db.count({ prefix: 'q/upcoming/' }), 1)
  }))

test('a leader whose clock is behind does not release a time again', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const lastAt = 1_000 * Math.ceil(Date.now() / 1_000) + 5_000
    await db.json().put('q/schedules/tick', { cron: '*/1 * * * * *', timeZone: 'UTC', nextAt: lastAt + 1_000, lastAt })
    assert.deepEqual(await new Queue(db, 'q').schedule('tick', EVERY_SECOND, 'v'), { nextAt: lastAt + 1_000 })
  }))

for (const [worker, busyMs] of [
  ['an idle', 0],
  ['a busy', 1_500],
] as const)
  test(`a schedule with ${worker} worker recovers from a clock that was a year ahead`, (t) =>
    TestCluster.with(CLUSTER, async ({ client: db }) => {
      const skew = skewClocks(t)
      const queue = new Queue(db, 'q')
      await queue.schedule('tick', EVERY_SECOND, 'v')
      const jobs = workFor(queue, 30_000, () => sleep(busyMs), { concurrency: 10, ttl: 5 })
      await sleep(3_000)
      skew.ms = YEAR_MS
      await sleep(3_000)
      skew.ms = 0
      const correctedMs = Date.now()
      const times = timesOf(await jobs)
      const later = times.filter((time) => time > correctedMs && time < correctedMs + HOUR_MS)
      assertEverySecond(later, later[0] ?? null, 19)
      assert.equal(new Set(times).size, times.length)
      // The year that the clock skipped gives one job.
      assert(times.length < 40, `${times.length} jobs`)
      assert.equal(await db.count({ prefix: 'q/upcoming/' }), 1)
    }))

test('schedules that were stored under a wrong clock are repaired after one take, or by storing them again', (t) =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const skew = skewClocks(t)
    const queue = new Queue(db, 'q')
    const daily = { cron: `0 ${(new Date().getUTCHours() + 12) % 24} * * *` }
    const nextAt = timeAfter(daily, Date.now())
    skew.ms = YEAR_MS
    await Promise.all(Array.from({ length: 250 }, (_, i) => queue.schedule(`s${i}`, daily, `s${i}`)))
    await sleep(20_000)
    skew.ms = 0
    assert.deepEqual(await queue.schedule('s99', daily, 's99'), { nextAt })
    await sleep(20_000)
    assert.equal(await queue.take({ ttl: 5 }), undefined)
    await sleep(5_000)
    const listed = await queue.schedules()
    assert.equal(listed.length, 250)
    for (const each of listed) assert.deepEqual([each.nextAt, Buffer.from(each.value).toString()], [nextAt, each.name])
  }))

test('a clock that is set back by less than an hour repeats no time, also under a new leader', (t) =>
  TestCluster.with({ stores: 3 }, async (cluster) => {
    const skew = skewClocks(t)
    const queue = new Queue(cluster.client, 'q')
    const { nextAt } = await queue.schedule('tick', EVERY_SECOND, 'v')
    const jobs = workFor(queue, 30_000)
    await sleep(8_000)
    skew.ms = -5_000
    cluster.crash(await cluster.leaderStore(2))
    await sleep(10_000)
    skew.ms = -0.9 * HOUR_MS
    await sleep(6_000)
    assertEverySecond(timesOf(await jobs), nextAt, 11)
  }))

const setClock = (skew: { ms: number }, time: string) => Object.assign(skew, { ms: Date.parse(time) - Date.now() })

for (const [cron, behindHours, expected] of [
  ['0 2 * * *', 48, ['2027-03-10T02:00Z']],
  ['0 * * * *', 3, ['2027-03-10T02:00Z']],
  ['0 0 1 1 *', 365 * 24, []],
] as const)
  test(`a clock that is briefly ${behindHours} hours behind adds no job to ${cron}`, (t) =>
    TestCluster.with(CLUSTER, async ({ client: db }) => {
      const skew = setClock(skewClocks(t), '2027-03-10T01:59:58Z')
      const queue = new Queue(db, 'q')
      await queue.schedule('s', { cron }, 'v')
      const jobs = workFor(queue, 20_000)
      await sleep(8_000)
      skew.ms -= behindHours * HOUR_MS
      await sleep(3_000)
      skew.ms += behindHours * HOUR_MS
      assert.deepEqual(timesOf(await jobs), expected.map(Date.parse))
      assert.equal((await queue.schedules())[0]?.nextAt, timeAfter({ cron }, Date.now() + skew.ms))
    }))

test('a clock that is briefly behind releases no time that was merged, or that precedes a schedule of 0.8.0', (t) =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const skew = setClock(skewClocks(t), '2027-03-10T12:00Z')
    const missedAt = Date.parse('2027-03-01T02:00Z')
    await storeSchedule(cluster, 'daily', { cron: '0 2 * * *', nextAt: missedAt })
    await storeSchedule(cluster, 'yearly', { cron: '0 0 1 1 *', nextAt: Date.parse('2028-01-01') })
    const jobs = workFor(new Queue(cluster.client, 'q'), 10_000)
    await sleep(3_000)
    skew.ms -= YEAR_MS
    await sleep(3_000)
    skew.ms += YEAR_MS
    assert.deepEqual(timesOf(await jobs), [missedAt])
  }))

test('a clock that is behind repeats only the times that it shows, although a worker is busy at its correction', (t) =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const skew = setClock(skewClocks(t), '2027-03-10T01:59:55Z')
    const queue = new Queue(db, 'q')
    await queue.schedule('s', { cron: '* * * * *' }, 'v')
    const jobs = workFor(queue, 130_000, () => sleep(20_000), { concurrency: 2 })
    await sleep(30_000)
    skew.ms -= 3 * HOUR_MS
    await sleep(40_000)
    skew.ms += 3 * HOUR_MS
    const times = ['09T23:01', '10T02:00', '10T02:01', '10T02:02'].map((time) => Date.parse(`2027-03-${time}Z`))
    assert.deepEqual(timesOf(await jobs), times)
  }))

test('a schedule that was stored under a clock one period ahead misses no time', (t) =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const skew = setClock(skewClocks(t), '2028-03-10T12:00Z')
    const queue = new Queue(db, 'q')
    await queue.schedule('s', { cron: '0 0 1 1 *' }, 'v')
    setClock(skew, '2027-03-10T12:00Z')
    assert.deepEqual(await workFor(queue, 2_000), [])
    setClock(skew, '2027-12-31T23:59:58Z')
    assert.deepEqual(timesOf(await workFor(queue, 5_000)), [Date.parse('2028-01-01')])
  }))

test('a job that was delayed under a clock that was ahead is listed, and can be replaced', (t) =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const skew = Object.assign(skewClocks(t), { ms: YEAR_MS })
    const queue = new Queue(db, 'q')
    await queue.push('v', { delay: 1_000 })
    skew.ms = 0
    for await (const { id, value, dueAt = 0 } of queue.jobs({ state: 'delayed' })) {
      assert(dueAt > Date.now() + YEAR_MS)
      await queue.push(value)
      await queue.cancel(id)
    }
    assert.deepEqual([(await workFor(queue, 2_000)).length, (await queue.counts()).delayed], [1, 0])
  }))

test('a daily time that a wrong clock has released early is not released again', () =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const queue = new Queue(cluster.client, 'q')
    const daily = { cron: `0 ${(new Date().getUTCHours() + 12) % 24} * * *` }
    const lastAt = Number(timeAfter(daily, Date.now()))
    await storeSchedule(cluster, 'daily', { ...daily, lastAt, nextAt: lastAt + YEAR_MS })
    assert.deepEqual(await workFor(queue, 1_000), [])
    assert.equal((await queue.schedules())[0]?.nextAt, lastAt + 24 * HOUR_MS)
  }))

test('a schedule that a store cannot evaluate is reported, and resumes once it can be evaluated', (t) =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const log = t.mock.method(silentLogger, 'log')
    const queue = new Queue(cluster.client, 'q')
    const lastAt = 1_000 * Math.floor(Date.now() / 1_000)
    await storeSchedule(cluster, 'tick', { ...EVERY_SECOND, timeZone: 'Mars/Olympus', nextAt: lastAt })
    assert.deepEqual(timesOf(await workFor(queue, 65_000)), [lastAt])
    const errors = log.mock.calls.flatMap(({ arguments: [level, , fields] }) => (level === 'error' ? [fields] : []))
    assert.deepEqual(errors, Array(2).fill({ queue: 'q', schedule: 'tick', ...EVERY_SECOND, timeZone: 'Mars/Olympus' }))
    assert.equal((await queue.schedules())[0]?.nextAt, null)

    // A store of 0.8.0 without `Temporal` leaves this state.
    await sleep(20_000)
    await storeSchedule(cluster, 'tick', { ...EVERY_SECOND, nextAt: 4e15, lastAt })
    const resumedMs = Date.now()
    const [missed, ...later] = timesOf(await workFor(queue, 5_500))
    assert.equal(missed, lastAt + 1_000)
    assertEverySecond(later, 1_000 * Math.floor(resumedMs / 1_000 + 1), 5)
  }))

test('a question mark stands for any day, and the two day fields are alternatives', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    const noon = await queue.schedule('s', { cron: '0 12 * * *' }, '')
    for (const cron of ['0 12 ? * *', '0 0 12 * * ?']) assert.deepEqual(await queue.schedule('s', { cron }, ''), noon)
    const next = (cron: string) => new Date(timeAfter({ cron }, Date.parse('2027-01-09'))).getUTCDate()
    assert.deepEqual(['0 0 13 * FRI', '0 0 20 * FRI', '0 0 */10 * FRI'].map(next), [13, 15, 11])
  }))

test('an invalid schedule is refused, and stores nothing', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    const crons = ['', 'nightly', '61 * * * *', '0 0 30 2 *', '0 0 0 1 1 * 2090', '2090-01-01T00:00:00', '0 0 L * +1#1']
    const zones = ['', 'Mars/Olympus', '+01:00', 'BST', 'PST', 1]
    for (const options of [
      ...crons.map((cron) => ({ cron })),
      ...zones.map((timeZone) => ({ ...EVERY_SECOND, timeZone })),
      { ...EVERY_SECOND, tz: 'UTC' },
      // These are noon in EventBridge.
      ...['0 12 * * ? *', '0 12 ? * 2-6 *'].map((cron) => ({ cron })),
      // The clocks skip this hour in every year.
      { cron: '* * 2 * 3 0L', timeZone: 'Europe/Oslo' },
      '* * * * *',
    ])
      await assert.rejects(
        queue.schedule('s', options as never, ''),
        { code: 'INVALID_ARGUMENT' },
        JSON.stringify(options),
      )
    assert.equal(await db.count(), 0)
  }))

test('the expressions of EventBridge are all refused for the same reason', () => {
  const crons = ['0 12 * * ? *', '0 12 ? * MON-FRI *', '0/15 * * * ? *', '0 12 1 * ? 2027', 'cron(0 12 * * ? *)']
  for (const cron of crons) assert.match(scheduleProblem({ cron }, Date.now()) ?? '', /there is no year/, cron)
})

test('a fixed time runs once on each day on which the clocks change, and an interval follows the clock', () => {
  const runs = (cron: string, timeZone: string, from: string, count: number): string[] => {
    let ms = Date.parse(`2027-${from}Z`)
    return Array.from({ length: count }, () => {
      ms = Number(timeAfter({ cron, timeZone }, ms))
      return new Date(ms).toISOString().slice(5, 16)
    })
  }
  assert.deepEqual(runs('30 2 * * *', 'Europe/Oslo', '03-27T00:00', 3), ['03-27T01:30', '03-28T01:00', '03-29T00:30'])
  assert.deepEqual(runs('30 2 * * *', 'Europe/Oslo', '10-30T00:00', 3), ['10-30T00:30', '10-31T00:30', '11-01T01:30'])
  // A release that is late, in the repeated hour.
  assert.deepEqual(runs('30 2 * * *', 'Europe/Oslo', '10-31T01:10', 1), ['11-01T01:30'])
  assert.deepEqual(runs('30 2,14 * * *', 'Europe/Oslo', '10-31T00:00', 2), ['10-31T00:30', '10-31T13:30'])
  assert.deepEqual(runs('0 * * * *', 'Europe/Oslo', '10-30T23:30', 3), ['10-31T00:00', '10-31T01:00', '10-31T02:00'])
  assert.deepEqual(runs('0 * * * *', 'Europe/Oslo', '03-27T23:30', 3), ['03-28T00:00', '03-28T01:00', '03-28T02:00'])
  assert.deepEqual(runs('*/30 2 * * *', 'Europe/Oslo', '03-27T01:10', 2), ['03-27T01:30', '03-29T00:00'])
  assert.deepEqual(runs('0 0 * * *', 'America/Santiago', '09-04T00:00', 3), [
    '09-04T04:00',
    '09-05T04:00',
    '09-06T03:00',
  ])
  assert.deepEqual(runs('45 1 * * *', 'Australia/Lord_Howe', '04-03T00:00', 2), ['04-03T14:45', '04-04T15:15'])
})
