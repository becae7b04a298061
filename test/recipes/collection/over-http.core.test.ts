/** The one request of a page or `find`, between the HTTP client and a running store. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { fetchWire } from '../../../src/client/http/transport/index.ts'
import { openHttpClient } from '../../../src/client/index.ts'
import { connect } from '../../../src/client/web/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { startStore } from '../../support/cluster/running-store.ts'
import { allPages, idsOf } from './fixture.ts'

const INDEXES = {
  tag: { fields: ['tags'], multiEntry: true },
  email: { fields: ['email'], unique: true },
} as const
const TOKENS = [
  { name: 'root', role: 'admin' },
  { name: 'partial', role: 'read', prefixes: ['ü/users/_ix/', 'ü/users/id/a'] },
  { name: 'entries', role: 'read', prefixes: ['ü/users/_ix/e/', 'ü/users/id/'] },
  { name: 'records', role: 'read', prefixes: ['ü/users/_ix/definition', 'ü/users/id/'] },
]
const DENIED = { code: 'PERMISSION_DENIED' }

type Proxy = (path: string, forward: () => Promise<Response>) => Promise<Response>

async function start(t: TestContext) {
  const tokens = TOKENS.map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(tokens) })
  const send = fetch
  const { mock } = t.mock.method(globalThis, 'fetch')
  /** All later requests pass through `proxy`. */
  const open = async (token: string, proxy: Proxy = (_, forward) => forward()) => {
    mock.mockImplementation((url, init) => proxy(String(url).slice(base.length), () => send(url, init)))
    const db = await connect(base, { token })
    t.after(() => db.close())
    return { db, users: new Collection<unknown, typeof INDEXES>(db.namespace('ü/'), 'users', { indexes: INDEXES }) }
  }
  const { db, users } = await open('root')
  await users.create('a', { email: 'a@x', tags: ['one', 'two'] })
  await users.create('bé', { email: 'bé@x', tags: ['two'] })
  return { base, db, users, open, mock }
}

test('a page or find takes one request, also of a snapshot, and behind a proxy that rejects lists of calls', async (t) => {
  const { open } = await start(t)
  for (const allowsCalls of [true, false]) {
    let requests = 0
    const { db, users } = await open('root', async (path, forward) => {
      if (path === '/calls' && !allowsCalls) return new Response('', { status: 404 })
      if (!path.startsWith('/readyz')) requests++
      return await forward()
    })
    await users.build()
    await using snapshot = await db.snapshot()
    await users.put('c', { tags: ['zero'] })
    requests = 0
    assert.deepEqual(idsOf(await users.list({ index: 'tag', reverse: true })), ['c', 'bé', 'a'])
    assert.deepEqual(idsOf(await users.list({ index: 'tag', where: { tags: 'one' }, consistency: 'stale' })), ['a'])
    assert.deepEqual(idsOf(await users.in(snapshot).list({ index: 'tag' })), ['a', 'bé'])
    assert.deepEqual(await users.find('email', { email: 'bé@x' }), {
      id: 'bé',
      value: { email: 'bé@x', tags: ['two'] },
    })
    assert.equal(await users.in(snapshot).find('email', { email: 'none' }), undefined)
    assert.equal(requests, 5)
    await users.del('c')
  }
})

test('the token must cover the entries, the definition and each record', async (t) => {
  const { base, open } = await start(t)
  const { users } = await open('partial')
  assert.deepEqual(idsOf(await users.list({ index: 'tag', where: { tags: 'one' } })), ['a'])
  await assert.rejects(users.list({ index: 'tag', where: { tags: 'two' } }), DENIED)
  await assert.rejects(users.find('email', { email: 'bé@x' }), DENIED)
  const name = encodeURIComponent('ü/users/')
  const statusOf = async (token: string, query: string): Promise<number> => {
    const response = await fetch(`${base}/kv?prefix=${name}_ix/e/&${query}`, {
      headers: { authorization: `Bearer ${token}` },
    })
    await response.arrayBuffer()
    return response.status
  }
  const valid = `targets=${name}id/&guard=${name}_ix/definition`
  assert.deepEqual(
    await Promise.all(['root', 'entries', 'records'].map((each) => statusOf(each, valid))),
    [200, 403, 403],
  )
  for (const query of ['targets=a', 'guard=a', 'targets=a&guard=', `${valid}&count=true`, `${valid}&limit=1000`])
    assert.equal(await statusOf('root', query), 400, query)
})

test('large records are streamed, and a response that a proxy has cut is an error', async (t) => {
  const { users, open } = await start(t)
  const large = { tags: ['large'], text: 'é'.repeat(400_000) }
  for (const id of ['l1', 'l2', 'l3']) await users.create(id, large)
  const query = { index: 'tag', where: { tags: 'large' }, limit: 2 } as const
  const pages = await allPages((cursor) => users.list({ ...query, cursor }))
  assert.deepEqual(pages.map(idsOf), [['l1', 'l2'], ['l3']])
  assert.deepEqual(pages[1]?.items[0]?.value, large)
  const cut = await open('root', async (path, forward) => {
    if (path === '/calls') return new Response('', { status: 404 })
    const response = await forward()
    if (!path.includes('targets=')) return response
    return new Response((await response.bytes()).slice(0, -1), { headers: response.headers })
  })
  await assert.rejects(cut.users.list(query), { code: 'UNAVAILABLE' })
})

test('a long value is found through a proxy that limits URLs', async (t) => {
  const { users, open } = await start(t)
  const email = 'é'.repeat(1_900)
  await users.create('long', { email })
  const proxied = await open('root', async (path, forward) =>
    path === '/calls' || path.length > 8_000 ? new Response('', { status: path === '/calls' ? 404 : 414 }) : forward(),
  )
  assert.equal((await proxied.users.find('email', { email }))?.id, 'long')
})

for (const [repeatsRequests, transactions] of [
  [false, 1],
  [true, 3],
] as const)
  test(`the partitions of a batch take ${transactions} transactions if repeatsRequests is ${repeatsRequests}`, async (t) => {
    const { base, mock } = await start(t)
    await using db = openHttpClient([base], { token: 'root' }, { ...fetchWire(), repeatsRequests })
    const events = new Collection(db.namespace('ü/'), 'events', { partitionBy: 'tenant' })
    const batch = (id: string) => ['a', 'b', 'c'].map((tenant) => [id, { tenant }] as const)
    await events.createMany(batch('1'))
    mock.resetCalls()
    await events.createMany(batch('2'))
    const bodies = mock.calls.map(({ arguments: [, init] }) => Buffer.from((init?.body ?? []) as Uint8Array))
    assert.equal(
      Buffer.concat(bodies)
        .toString('latin1')
        .match(/"then"/g)?.length,
      transactions,
    )
  })
