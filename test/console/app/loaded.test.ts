/** During an outage, views show cached data with its age, but never deleted data or data fetched with another token. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, Failure } from '../../../src/console/api/client.ts'
import { readData } from '../../../src/console/api/reads.ts'
import { Loaded, type LoadedContext } from '../../../src/console/app/loaded.ts'
import { ResponseCache } from '../../../src/console/app/response-cache.ts'

/** A manual clock. */
class Clock {
  nowMs = 1_000_000
  #timers: { readonly atMs: number; readonly run: () => void }[] = []

  after(delayMs: number, run: () => void): () => void {
    const timer = { atMs: this.nowMs + delayMs, run }
    this.#timers.push(timer)
    return () => {
      this.#timers = this.#timers.filter((each) => each !== timer)
    }
  }

  pass(ms: number): void {
    this.nowMs += ms
    const due = this.#timers.filter(({ atMs }) => atMs <= this.nowMs)
    this.#timers = this.#timers.filter(({ atMs }) => atMs > this.nowMs)
    for (const { run } of due) run()
  }
}

function contextOf(clock: Clock, responses: ResponseCache): LoadedContext {
  const memory = { getItem: () => null, setItem: () => {}, removeItem: () => {} }
  const world = {
    nowMs: () => clock.nowMs,
    after: (delayMs: number, run: () => void) => clock.after(delayMs, run),
    beforePaint: () => {},
    session: memory,
    memory,
  }
  return { world, responses, redraw: () => {} }
}

const silence = (): Promise<string> => new Promise(() => {})

test('a view opened during an outage shows cached data and its age', async () => {
  const clock = new Clock()
  const context = contextOf(clock, new ResponseCache())
  const before = new Loaded(context, 'stores', () => Promise.resolve('three stores'))
  await before.load()
  assert.equal(before.ageSeconds, undefined)

  clock.pass(20_000)
  const after = new Loaded(context, 'stores', silence)
  void after.load()
  assert.equal(after.value, undefined)
  clock.pass(400)
  assert.equal(after.value, 'three stores')
  assert.equal(after.ageSeconds, 20.4)
  assert.equal(after.isOwn, false)

  const other = new Loaded(contextOf(clock, new ResponseCache()), 'stores', silence)
  void other.load()
  clock.pass(2_000)
  assert.equal(other.value, undefined)
  assert.equal(other.waitedSeconds, 2)
})

test('data is marked stale only while a refresh fails or is late', async () => {
  const clock = new Clock()
  let answer: () => Promise<string> = () => Promise.resolve('first')
  const loaded = new Loaded(contextOf(clock, new ResponseCache()), 'status', () => answer())
  await loaded.load()
  clock.pass(4_000)
  answer = () => Promise.reject(new Failure('no leader', 'QUORUM_LOST', 503))
  await loaded.load()
  assert.deepEqual([loaded.value, loaded.ageSeconds], ['first', 4])

  let give: (value: string) => void = () => {}
  answer = () => new Promise((resolve) => (give = resolve))
  const late = loaded.load()
  clock.pass(3_000)
  assert.equal(loaded.ageSeconds, 7)
  give('second')
  await late
  assert.deepEqual([loaded.value, loaded.ageSeconds], ['second', undefined])
})

test('a deleted item is not shown from a cached list', async () => {
  const clock = new Clock()
  const responses = new ResponseCache()
  responses.set('shards', { value: [{ id: 2 }, { id: 3 }], atMs: clock.nowMs })
  const recall = () => responses.find<{ id: number }>('shards', ({ id }) => id === 3)
  const fails = (status: number) => () => Promise.reject(new Failure('refused', 'CODE', status))
  const silent = new Loaded(contextOf(clock, responses), 'shard 3', fails(504), recall)
  await silent.load()
  assert.deepEqual(silent.value, { id: 3 })
  const gone = new Loaded(contextOf(clock, responses), 'shard 3', fails(404), recall)
  const asked = gone.load()
  clock.pass(400)
  await asked
  assert.equal(gone.value, undefined)
})

test('an item that is deleted while it is shown disappears, and an outage does not', async () => {
  let answer = (): Promise<string> => Promise.resolve('shard 3')
  const loaded = new Loaded(contextOf(new Clock(), new ResponseCache()), 'shard 3', () => answer())
  await loaded.load()
  for (const [status, value] of [
    [503, 'shard 3'],
    [404, undefined],
  ] as const) {
    answer = () => Promise.reject(new Failure('refused', 'CODE', status))
    await loaded.load()
    assert.equal(loaded.value, value)
  }
})

test('the response to an earlier query is never shown for a later one', async () => {
  let query = 'first'
  const answers = new Map<string, (value: string) => void>()
  const fetch = (): Promise<string> => new Promise((resolve) => answers.set(query, resolve))
  const loaded = new Loaded(contextOf(new Clock(), new ResponseCache()), () => query, fetch)
  const first = loaded.load()
  answers.get('first')?.('first rows')
  await first
  query = 'second'
  const second = loaded.load()
  assert.equal(loaded.value, undefined)
  query = 'third'
  const third = loaded.load()
  answers.get('third')?.('third rows')
  answers.get('second')?.('second rows')
  await Promise.all([second, third])
  assert.equal(loaded.value, 'third rows')
})

test('reads fall back to a replica and report staleness', async () => {
  const refusal = new Failure('no leader', 'QUORUM_LOST', 503)
  const asked: string[] = []
  const client = (staleness: string, refused = refusal): Client => {
    const send = (path: string): Promise<Response> => {
      asked.push(path)
      if (!path.includes('consistency=stale')) return Promise.reject(refused)
      if (staleness === '') return Promise.reject(new Failure('no replica here', 'UNAVAILABLE', 503))
      return Promise.resolve(new Response('{}', { headers: { 'Flotilla-Staleness-Ms': staleness } }))
    }
    return { send } as unknown as Client
  }
  assert.deepEqual((await readData(client('2500'), 'kv?limit=1')).old, { failure: refusal, seconds: 2.5 })
  const unknown = await readData(client(String(Number.MAX_SAFE_INTEGER)), 'kv64/YQ')
  assert.deepEqual(unknown.old, { failure: refusal, seconds: undefined })
  assert.deepEqual(asked.slice(0, 4), [
    'kv?limit=1',
    'kv?limit=1&consistency=stale',
    'kv64/YQ',
    'kv64/YQ?consistency=stale',
  ])
  await assert.rejects(readData(client(''), 'kv64/YQ'), refusal)
  asked.splice(0)
  const missing = new Failure('there is no such key', 'KEY_NOT_FOUND', 404)
  await assert.rejects(readData(client('1', missing), 'kv64/YQ'), missing)
  assert.equal(asked.length, 1)
})

test('the response cache is bounded and keeps recent entries', () => {
  const responses = new ResponseCache()
  for (let i = 0; i < 100; i++) {
    responses.set(`events ${i}`, { value: i, atMs: i })
    responses.set('stores', { value: 'all', atMs: i })
  }
  assert.equal(responses.get('events 0'), undefined)
  assert.deepEqual(responses.get('events 99'), { value: 99, atMs: 99 })
  assert.deepEqual(responses.get('stores'), { value: 'all', atMs: 99 })
})
