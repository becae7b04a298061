/** `GET /events` as JSON, formula-safe CSV and a resumable stream. */
import assert from 'node:assert/strict'
import http from 'node:http'
import { type TestContext, test } from 'node:test'
import { EVENT_CATALOGUE } from '../../../../src/base/index.ts'
import type { EventQuery, EventsPort, EventView } from '../../../../src/gateway/index.ts'
import { passes } from '../../../../src/observe/index.ts'
import { run } from '../../../support/cli/run.ts'
import { type Harness, startHarness } from '../../../support/gateway/harness.ts'

class FakeHistory implements EventsPort {
  readonly types = Object.keys(EVENT_CATALOGUE)
  readonly events: EventView[] = []
  readonly asked: { readonly filter: EventQuery; readonly limit: number }[] = []
  #followers: ((events: readonly EventView[]) => void)[] = []

  get followers(): number {
    return this.#followers.length
  }

  add(event: Partial<EventView>): EventView {
    const count = this.events.length + 1
    const whole: EventView = {
      id: `e-${count}`,
      ts: moment(count),
      level: 'info',
      type: 'election_won',
      store: 's1',
      data: {},
      ...event,
    }
    this.events.unshift(whole)
    for (const take of this.#followers) take([whole])
    return whole
  }

  async query(filter: EventQuery, limit: number): Promise<readonly EventView[]> {
    this.asked.push({ filter, limit })
    const { sinceMs = 0 } = filter
    return this.events.filter((event) => Date.parse(event.ts) >= sinceMs && passes(event, filter)).slice(0, limit)
  }

  follow(filter: EventQuery, take: (events: readonly EventView[]) => void): () => void {
    const follower = (events: readonly EventView[]): void => take(events.filter((event) => passes(event, filter)))
    this.#followers.push(follower)
    return () => {
      this.#followers = this.#followers.filter((other) => other !== follower)
    }
  }
}

function moment(count: number): string {
  return new Date(Date.parse('2026-01-31T12:00:00Z') + count * 1000).toISOString()
}

/** Three stores, two of which have no events. */
async function start(t: TestContext): Promise<{ readonly h: Harness; readonly history: FakeHistory }> {
  const history = new FakeHistory()
  const h = await startHarness(t, { history })
  h.router.onRecall = () => ({ events: [] })
  return { h, history }
}

/** Reads a stream until `enough` says so. */
function readStream(h: Harness, path: string, headers: http.OutgoingHttpHeaders, enough: (text: string) => boolean) {
  return new Promise<{ readonly type: string; readonly text: string }>((resolve, reject) => {
    const request = http.get({ host: '127.0.0.1', port: h.gateway.port, path, headers, agent: false }, (response) => {
      let text = ''
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk
        if (!enough(text)) return
        resolve({ type: response.headers['content-type'] ?? '', text })
        request.destroy()
      })
      response.on('error', () => {})
      response.on('end', () => resolve({ type: response.headers['content-type'] ?? '', text }))
    })
    request.on('error', reject)
  })
}

test('events are listed, and every filter reaches the history', async (t) => {
  const { h, history } = await start(t)
  history.add({ group: 2, term: 5, index: 17, peer: 's2', data: { from: 'x' } })
  history.add({ type: 'quorum_lost', level: 'warn', group: 3 })
  const { events } = (await h.ask('/events')).json()
  assert.deepEqual(events, history.events)
  assert.deepEqual((await h.ask('/events?type=quorum_lost,election_won&group=3&level=warn&limit=5')).json().events, [
    history.events[0],
  ])
  assert.deepEqual((await h.ask('/events?peer=s2')).json().events, [history.events[1]])
  await h.ask('/events?since=2026-01-31T12:00:02Z')
  assert.equal(history.asked.at(-1)?.filter.sinceMs, Date.parse('2026-01-31T12:00:02Z'))
  const before = Date.now()
  await h.ask('/events?since=5m')
  const { sinceMs = 0 } = history.asked.at(-1)?.filter ?? {}
  assert.ok(sinceMs >= before - 300_000 && sinceMs <= Date.now() - 300_000)
  assert.deepEqual((await h.ask('/events?type=custom_order_placed')).json().events, [])
  assert.equal(history.asked.at(-1)?.limit, 101)
})

test('rejects invalid filters', async (t) => {
  const { h } = await start(t)
  const wrong = [
    'type=elections',
    'type=',
    'level=loud',
    'group=0',
    'group=x',
    'since=yesterday',
    'since=2026-01-31T12:00',
  ]
  for (const query of [...wrong, 'limit=0', 'limit=1001', 'format=xml', 'since=9999999h'])
    await h.problem(`/events?${query}`, {}, 400, 'INVALID_ARGUMENT')
  const without = await startHarness(t)
  await without.problem('/events', {}, 404, 'ROUTE_NOT_FOUND')
})

test('CSV uses the JSON field names, quotes cells and escapes formulas', async (t) => {
  const { h, history } = await start(t)
  history.add({ peer: '=cmd|" /C calc"!A0', data: { reason: 'a,"b"\nc' } })
  for (const peer of ['+1', '-1', '@SUM(A1)', ' =1', '\t=1', '＝1']) history.add({ peer })
  history.add({ term: -1 })
  const answer = await h.ask('/events?format=csv')
  assert.equal(answer.headers['content-type'], 'text/csv; charset=utf-8')
  const [header, ...rows] = answer.text.split('\r\n')
  assert.equal(header, 'id,ts,level,type,store,group,term,index,peer,traceId,data')
  assert.equal(rows[0], `e-8,${moment(8)},info,election_won,s1,,-1,,,,{}`)
  for (const row of rows.slice(1, 7)) assert.match(row, /,"'[^"]*",,\{\}$/)
  assert.match(answer.text, /,"'=cmd\|"" \/C calc""!A0",,"\{""reason"":""a,\\""b\\""\\nc""\}"\r\n$/)
})

test('a stream replays missed events and ends on disconnect', async (t) => {
  const { h, history } = await start(t)
  for (let count = 1; count <= 5; count++) history.add({})
  const again = readStream(h, '/events?format=sse', { 'Last-Event-ID': 'e-3' }, (text) => text.includes('id: e-6'))
  while (history.followers === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  history.add({ type: 'quorum_lost' })
  const { type, text } = await again
  assert.equal(type, 'text/event-stream')
  assert.deepEqual(
    [...text.matchAll(/^id: (.*)$/gm)].map((match) => match[1]),
    ['e-4', 'e-5', 'e-6'],
  )
  assert.match(text, /event: quorum_lost\ndata: \{"id":"e-6",.*\}\n\n$/)
  while (history.followers > 0) await new Promise((resolve) => setTimeout(resolve, 1))
  const fresh = readStream(h, '/events', { Accept: 'text/event-stream' }, (sofar) => sofar.includes('id: '))
  while (history.followers === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  history.add({})
  assert.deepEqual(
    [...(await fresh).text.matchAll(/^id: (.*)$/gm)].map((match) => match[1]),
    ['e-7'],
  )
  const since = await readStream(h, `/events?format=sse&since=${moment(6)}`, {}, (sofar) => sofar.includes('e-7'))
  assert.deepEqual(
    [...since.text.matchAll(/^id: (.*)$/gm)].map((match) => match[1]),
    ['e-6', 'e-7'],
  )
})

test('merges events from all stores in order and lists unreachable stores', async (t) => {
  const { h, history } = await start(t)
  history.add({ level: 'warn' })
  history.add({})
  const asked: unknown[] = []
  h.router.onRecall = (store, what, query) => {
    if (what === 'events') asked.push([store, what, query])
    if (store === 's3') throw new Error('store s3 does not answer')
    // Its clock was set back between the two.
    return { events: [other('b', 0.5), other('a', 9)] }
  }
  const { events, missing } = (await h.ask('/events?limit=3')).json()
  assert.deepEqual(
    events.map(({ id }: EventView) => id),
    ['e-2', 'e-1', 'b'],
  )
  assert.deepEqual(missing, [{ store: 's3', reason: 'store s3 does not answer' }])
  assert.deepEqual(asked[0], ['s2', 'events', { filter: {}, limit: 4 }])
  assert.equal((await h.ask('/events?format=csv')).headers['flotilla-missing-stores'], 's3')
  asked.length = 0
  const own = (await h.ask('/events?store=s1')).json()
  assert.deepEqual([own.events.length, own.missing, asked], [2, [], []])
  const theirs = (await h.ask('/events?store=s2&level=warn')).json()
  assert.deepEqual([theirs.events.length, asked.length], [2, 1])
})

function other(id: string, second: number): EventView {
  return {
    id,
    ts: new Date(Date.parse(moment(0)) + second * 1000).toISOString(),
    level: 'info',
    type: 'store_up',
    store: 's2',
    data: {},
  }
}

test('a stream follows all stores, reports unreachable ones and resumes when they return', async (t) => {
  const { h, history } = await start(t)
  const told: EventView[][] = [[], [other('x', 5)], [other('x', 5), other('y', 6)]]
  const feeds = new Set<string>()
  let isAway = false
  h.router.onRecall = (store, _what, query) => {
    const { feed, sinceMs } = query as { readonly feed: string; readonly sinceMs?: number }
    if (store === 's3') return { events: [] }
    if (isAway) {
      isAway = false
      throw new Error('store s2 does not answer')
    }
    assert.equal(sinceMs === undefined, feeds.size === 0 || feeds.has(feed), 'it asks for what it missed')
    feeds.add(feed)
    const events = told.shift() ?? []
    if (events.length === 1) isAway = true
    return { events }
  }
  const stream = readStream(h, '/events?format=sse', {}, (text) => text.includes('id: y'))
  while (history.followers === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  history.add({})
  const { text } = await stream
  assert.deepEqual(
    [...text.matchAll(/^id: (.*)$/gm)].map((match) => match[1]),
    ['e-1', 'x', 'y'],
  )
  assert.match(text, /^event: missing\ndata: \{"store":"s2","reason":"store s2 does not answer"\}$/m)
  assert.equal(feeds.size, 2)
})

test('streams end when the gateway drains', async (t) => {
  const { h, history } = await start(t)
  const stream = readStream(h, '/events?format=sse', {}, () => false)
  while (history.followers === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  await h.gateway.close()
  assert.match((await stream).text, /^retry: /)
  assert.equal(history.followers, 0)
})

test('the gateway emits its own events', async (t) => {
  const told: string[] = []
  const events = { emit: ({ type }: { readonly type: string }) => void told.push(type), wants: () => false }
  const h = await startHarness(t, { events })
  h.router.before = () => {
    throw new TypeError('a bug')
  }
  assert.equal((await h.ask('/kv/a')).status, 500)
  await h.gateway.close()
  assert.deepEqual(told, ['gateway_listening', 'request_failed', 'gateway_draining', 'gateway_closed'])
})

test('flotilla events shows, filters and follows', async (t) => {
  const { h, history } = await start(t)
  history.add({ group: 2, data: { reason: 'x y' } })
  history.add({ type: 'quorum_lost', level: 'warn' })
  const endpoint = ['-e', `http://${h.gateway.address}`]
  const json = await run(['events', ...endpoint])
  assert.deepEqual(JSON.parse(json.stdout).events, history.events)
  const table = await run(['events', '-o', 'table', '--level', 'warn', ...endpoint])
  assert.match(table.stdout, /^TIME +LEVEL +STORE +TYPE[^\n]*\n2026-01-31T12:00:02.000Z +warn +s1 +quorum_lost/)
  assert.equal((await run(['events', '-o', 'csv', ...endpoint])).stdout, (await h.ask('/events?format=csv')).text)
  assert.equal((await run(['events', '--type', 'nonsense', ...endpoint])).exitCode, 2)
  assert.equal((await run(['events', '-f', '-o', 'csv', ...endpoint])).exitCode, 2)
  assert.equal((await run(['events', '-f', '-e', 'http://127.0.0.1:1'])).exitCode, 5)
})

test('a list that omits matches says so in every format', async (t) => {
  const { h, history } = await start(t)
  for (let i = 0; i < 3; i++) history.add({})
  for (const limit of [2, 3]) {
    const { events, truncated } = (await h.ask(`/events?limit=${limit}`)).json()
    assert.deepEqual([events.length, truncated], [limit, limit === 2])
    for (const flags of [['-o', 'table'], ['-o', 'csv'], ['--stats']]) {
      const { stderr } = await run(['events', '--limit', String(limit), ...flags, '-e', `http://${h.gateway.address}`])
      assert.equal(stderr.startsWith('warning: '), truncated)
    }
    const path = `/events?format=sse&since=${moment(0)}&limit=${limit}`
    const { text } = await readStream(h, path, {}, (received) => received.includes('id: e-3'))
    assert.equal(text.includes('event: warning'), truncated)
    assert.equal(text.includes('instead of -f'), truncated)
  }
  h.router.onRecall = () => ({ records: [], discardedMs: Date.parse(moment(2)) })
  assert.equal((await h.ask(`/events?since=${moment(1)}`)).json().discardedUntil, moment(2))
  assert.equal((await h.ask(`/events?since=${moment(3)}`)).json().discardedUntil, undefined)
})

test('a list joins a range delete with its record, and a stream replays only emitted events', async (t) => {
  const { h, history } = await start(t)
  const type = 'range_deleted'
  history.add({ type, data: { requestId: 'a', startedAt: moment(0), keys: 5 } })
  const records = ['b', 'a'].map((id) => ({ id, type, ts: moment(0), data: { requestId: id, start: id, keys: 2 } }))
  h.router.onRecall = (_store, _topic, query) => (Object(query).types?.includes(type) ? { records } : {})
  const { events } = (await h.ask('/events')).json()
  assert.deepEqual(
    events.map(({ id, data }: EventView) => `${id} ${data.start} ${data.keys}`),
    ['b b 2', 'e-1 a 5'],
  )
  const { text } = await readStream(h, `/events?format=sse&since=${moment(0)}`, {}, (all) => all.includes('id: e-1'))
  assert.doesNotMatch(text, /"start"/)
})
