/** Paging through the stores' event histories and the audit log. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { EVENT_CATALOGUE } from '../../../../src/base/index.ts'
import { HttpClient } from '../../../../src/client/index.ts'
import { EventFeeds } from '../../../../src/diagnostics/event-feeds.ts'
import type { EventQuery, EventView } from '../../../../src/gateway/index.ts'
import { EventHistory } from '../../../../src/observe/events/history.ts'
import { systemClock } from '../../../../src/system/adapters.ts'
import { run } from '../../../support/cli/run.ts'
import { startHarness } from '../../../support/gateway/harness.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const at = (second: number): string => new Date(Date.UTC(2026, 0, 1, 0, 0, second)).toISOString()

function event(id: string, second: number, data = {}, type = 'range_deleted'): EventView {
  return { id, ts: at(second), level: 'info', type, store: 's1', data: { startedAt: at(second), ...data } }
}

/** The lists are oldest first. s1 is local. */
async function start(t: TestContext, lists: Partial<Record<'s1' | 's2' | 's3' | 'records' | 'changes', EventView[]>>) {
  const open = async (events: EventView[] = []) => {
    const history = await EventHistory.open({ directory: temporaryDirectory(t), wallMs: Date.now, segmentBytes: 1 })
    for (let i = 0; i < events.length; i += 300) await history.write(events.slice(i, i + 300))
    const query = (filter: EventQuery, limit: number) => history.query(filter, limit)
    return { types: Object.keys(EVENT_CATALOGUE), query, follow: () => () => {} }
  }
  const h = await startHarness(t, { history: await open(lists.s1) })
  const s2 = new EventFeeds(await open(lists.s2), systemClock)
  const s3 = new EventFeeds(await open(lists.s3), systemClock)
  h.router.onRecall = (store, topic, query) => {
    const newest = (list: EventView[] = []) => list.toReversed().slice(0, (query as { limit: number }).limit)
    if (topic === 'audit')
      return { records: newest(lists.records), ...(store === 's1' ? {} : { changes: lists.changes }) }
    return (store === 's2' ? s2 : s3).query(topic, query)
  }
  const listAll = async (query: string, cursor = ''): Promise<EventView[]> => {
    const { events, next, truncated } = (await h.ask(`/events?${query}${cursor}`)).json()
    assert.equal(truncated, next !== undefined)
    return truncated ? [...events, ...(await listAll(query, `&cursor=${next}`))] : events
  }
  return { h, listAll, cli: (...flags: string[]) => run(['events', ...flags, '-e', `http://${h.gateway.address}`]) }
}

test('pages contain each event once, despite equal times and clocks that were set back', async (t) => {
  const history = (store: string) => [5, 5, 9, 2, 5].map((second, i) => event(store + i, second, {}, 'election_won'))
  const lists = {
    s1: history('a'),
    s2: history('b'),
    s3: history('c'),
    records: [event('r1', 5), event('r2', 5), event('r3', 8)],
  }
  const { h, listAll } = await start(t, lists)
  const ids = (events: EventView[]) => events.map(({ id }) => id).sort()
  for (const until of [at(5), at(9)])
    for (const limit of [1, 4, 100])
      assert.deepEqual(
        ids(await listAll(`limit=${limit}&until=${until}`)),
        ids(
          Object.values(lists)
            .flat()
            .filter(({ ts }) => ts <= until),
        ),
      )
  for (const query of ['cursor=x', 'until=soon', 'until=1h&since=1m', 'until=1m&format=sse'])
    await h.problem(`/events?${query}`, {}, 400, 'INVALID_ARGUMENT')
})

test('a cluster change is listed once and in order, also if the first store has no changes', async (t) => {
  const change = (id: string, second: number, store: string) => ({ ...event(id, second, {}, 'config_changed'), store })
  const own = [change('a-9', 5, 's1'), event('a-10', 5, {}, 'config_applied'), change('a-11', 5, 's1')]
  const departed = { ...change('b-1', 2, 's9'), group: 2 }
  const changes = [change('a-11', 5, 's1'), departed, change('a-9', 5, 's1')]
  const { h, listAll } = await start(t, { s1: own, s2: [change('c-1', 1, 's2')], changes })
  const ids = async (query: string) => (await listAll(query)).map(({ id }) => id)
  for (const limit of [1, 2, 100]) assert.deepEqual(await ids(`limit=${limit}`), ['a-11', 'a-10', 'a-9', 'b-1', 'c-1'])
  for (const query of ['group=2', 'peer=s9']) assert.deepEqual(await ids(query), ['b-1'])
  assert.deepEqual(await ids(`until=${at(3)}`), ['b-1', 'c-1'])
  assert.deepEqual(await ids('level=warn'), [])
  assert.deepEqual((await h.ask('/events')).json().missing, [])
})

for (const store of ['s1', 's2'])
  test(`a large delete is listed behind 1,100 small ones through ${store}`, async (t) => {
    const small = Array.from({ length: 1_100 }, (_, i) => event(`e${i}`, 10 + i, { requestId: `q${i}`, keys: 1 }))
    const large = { requestId: 'large', keys: 5_000 }
    const records = [event('r', 0, { ...large, start: 't/' }), ...small.slice(-700)]
    const { cli } = await start(t, { [store]: [event('e', 1, large), ...small], records })
    const { events, missing } = JSON.parse((await cli('--all')).stdout)
    assert.deepEqual([events.length, missing.length], [1_101, 0])
    assert.equal(events.at(-1).data.start, 't/')
    assert.deepEqual(JSON.parse((await cli('--until', at(5))).stdout).events, events.slice(-1))
    assert.equal((await cli('--all', '-o', 'csv')).stdout.trimEnd().split('\n').length, events.length + 1)
  })

test('a record replaces the events of all requests, retries and leaders of its delete', async (t) => {
  const { listAll } = await start(t, {
    s1: [
      event('e', 0, { requestId: 'unrecorded', keys: 7 }),
      ...Array.from({ length: 5_000 }, (_, i) => event(`e${i}`, 4, { requestId: 'a', keys: 1 })),
    ],
    s2: [
      event('share', 3, { kind: 'range_deleted', address: 'client' }, 'deletion_recorded'),
      event('retry', 200, { requestId: 'c', retryId: 'x', keys: 2 }),
    ],
    records: [
      event('r1', 1, { requestId: 'a', keys: 5_000 }),
      event('r2', 2, { requestId: 'b', retryId: 'x', keys: 2 }),
      event('r3', 3, { requestId: 'r3', record: 'r3', address: 'client', keys: 3 }),
    ],
  })
  for (const limit of [1, 100])
    assert.deepEqual(
      (await listAll(`limit=${limit}`)).map(({ data }) => data.keys),
      [3, 2, 5_000, 7],
    )
  assert.equal((await listAll('type=range_deleted,deletion_recorded')).length, 5)
})

test('the requests of one deleteRange call share a request id', async (t) => {
  const h = await startHarness(t)
  const ids: unknown[] = []
  t.mock.method(
    h.router,
    'deleteRange',
    async (_start: string, _end: string, { caller }: { caller: { requestId: string } }) =>
      ids.push(caller.requestId) < 3 ? { deleted: 1, next: `a${ids.length}` } : { deleted: 1 },
  )
  const client = new HttpClient(`http://${h.gateway.address}`)
  t.after(() => client.close())
  assert.equal(await client.deleteRange({ prefix: 'a' }), 3)
  assert.equal(new Set(ids).size, 1)
})

const PAGE = { keys: 500 }
const REPEAT = { keys: 500, retryId: 'x' }
for (const [name, requests, recorded, expected] of [
  ['a failed page', [PAGE, {}], { atLeast: 500 }, [undefined, 500]],
  ['a failed page whose share is lost', [PAGE, {}], PAGE, [undefined, 500]],
  ['a running page', [PAGE], { atLeast: 500 }, [undefined, 500]],
  ['a lost share', [PAGE, PAGE], { keys: 600 }, [1_000, undefined]],
  ['a repeated request', [REPEAT, REPEAT], REPEAT, [500, undefined]],
] as const)
  test(`the count of a delete allows for ${name}`, async (t) => {
    const { listAll } = await start(t, {
      s1: requests.map((data, i) => event(`e${i}`, 5 * i, { requestId: 'a', ...data })),
      records: [event('r', 0, { requestId: 'a', endedAt: at(9), ...recorded })],
    })
    assert.deepEqual(
      (await listAll('')).map(({ data }) => [data.keys, data.atLeast]),
      [expected],
    )
  })

for (const [field, second] of [
  ['requestId', 30],
  ['retryId', 36_000],
] as const)
  test(`a delete whose record was evicted is listed although another has its ${field}`, async (t) => {
    const s1 = [event('e1', 0, { [field]: 'x', keys: 50_000 }), event('e2', second, { [field]: 'x', keys: 3 })]
    for (const record of s1) {
      const { listAll } = await start(t, { s1, records: [record] })
      assert.deepEqual(
        (await listAll('')).map(({ data }) => data.keys),
        [3, 50_000],
      )
    }
  })
