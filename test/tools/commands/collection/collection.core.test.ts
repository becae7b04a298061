/** `flotilla collection` against a running store. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { type Client, connect } from '../../../../src/index.ts'
import { Collection } from '../../../../src/recipes/index.ts'
import { type RunOptions, run } from '../../../support/cli/run.ts'
import { startStore } from '../../../support/cluster/running-store.ts'

const INDEXES = { city: { fields: ['city', 'age'] }, email: { fields: ['email'], unique: true } } as const
const CLEAN = {
  ok: true,
  missing: 0,
  extra: 0,
  duplicates: [],
  invalid: [],
  unbuilt: [],
  wrongTotals: [],
  divergedPartitions: [],
}
const EMPTY_DEFINITION = { format: 1, indexes: [], dropped: [] }
const user = (i: number) => ({ city: 'Oslo', age: i, email: `${i}@example.org` })

async function start(t: TestContext, settings: Record<string, string> = {}, token?: string) {
  const { base } = await startStore(t, settings)
  const db = await connect(base, token === undefined ? {} : { token })
  t.after(() => db.close())
  const cli = (words: readonly string[], options?: RunOptions) => run(['collection', '-e', base, ...words], options)
  const json = async (...words: string[]) => {
    const { exitCode, stdout, stderr } = await cli(words)
    return [exitCode, stdout === '' ? stderr : JSON.parse(stdout)]
  }
  const names = async (...words: string[]): Promise<string[]> =>
    (await json('ls', ...words))[1].collections.map(({ name }: { name: string }) => name)
  return { base, db, cli, json, names }
}

async function fill(db: Client, name: string, count: number) {
  const users = new Collection(db, name, { indexes: INDEXES })
  await users.build()
  await Promise.all(Array.from({ length: count }, (_, i) => users.create(`u${i}`, user(i))))
  return users
}

async function contents(db: Client): Promise<string[]> {
  const keys: string[] = []
  for await (const { key, revision } of db.scan({})) keys.push(`${key}@${revision}`)
  return keys
}

/** Forwards requests to the gateway, or answers 503 if `admit` returns false. */
async function startProxy(t: TestContext, base: string, admit: (url: string) => boolean) {
  const responses: string[] = []
  const server = createServer((incoming, outgoing) => {
    const { url = '', method, headers } = incoming
    if (!admit(url)) return void outgoing.writeHead(503).end()
    const plain = { ...headers, 'accept-encoding': 'identity' }
    const forwarded = request(base + url, { method, headers: plain }, (response) => {
      response.on('data', (chunk) => responses.push(String(chunk)))
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers))
    })
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.after(() => server.close().closeAllConnections())
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, responses }
}

test('check finds what raw writes broke, and rebuild repairs it', async (t) => {
  const { base, db, cli, json } = await start(t)
  const tenant = db.namespace('tenant/7/')
  const users = await fill(tenant, 'users', 30)
  const name = 'tenant/7/users'
  assert.deepEqual(await json('check', name), [0, { name, records: 30, entries: 60, ...CLEAN }])
  await tenant.json().put('users/id/raw', user(99))
  await tenant.del('users/id/u1')
  await tenant.del('users/id/u2')
  const before = await contents(db)
  const found = { name, ...CLEAN, records: 29, missing: 2, extra: 4 }
  assert.deepEqual(await json('check', name), [1, { ...found, entries: 60, ok: false }])
  const { stdout, stderr } = await cli(['check', name], { isTerminal: true })
  assert(stdout.endsWith(`flotilla collection rebuild ${name} -e ${base}\n`), stdout)
  assert.match(stderr, /100 % records: checked 29 keys.*100 % entries: checked 60 keys/s)
  assert(stderr.endsWith('\r\u001b[K'))
  assert.deepEqual(await contents(db), before)
  assert.deepEqual(await json('rebuild', name), [0, { ...found, entries: 62 }])
  assert.deepEqual(await json('check', name), [0, { name, records: 29, entries: 58, ...CLEAN }])
  assert.equal((await users.find('email', { email: user(99).email }))?.id, 'raw')
})

test('rebuild leaves duplicates and invalid records, says so, and builds an index once they are gone', async (t) => {
  const { db, cli, json } = await start(t)
  const plain = new Collection(db, 'users')
  await plain.put('a', user(1))
  await plain.put('b', user(1))
  await plain.put('c', { ...user(2), city: ['Oslo'] })
  await assert.rejects(new Collection(db, 'users', { indexes: INDEXES }).build(), { code: 'PRECONDITION_FAILED' })
  for (const action of ['check', 'rebuild']) {
    const [exitCode, { ok, duplicates, invalid, unbuilt }] = await json(action, 'users')
    assert.deepEqual(
      [exitCode, ok, duplicates, invalid.map(({ id }: { id: string }) => id), unbuilt],
      [1, false, [{ index: 'email', ids: ['a', 'b'] }], ['c'], ['city', 'email']],
    )
  }
  assert.match((await cli(['rebuild', 'users'])).stderr, /duplicates and invalid records remain/)
  assert.match((await cli(['rebuild', 'users', '-o', 'table'])).stdout, /"a", "b".*"c".*invalid records remain/s)
  assert.match((await cli(['ls', '-o', 'table'])).stdout, /email \(email\) unique not built$/m)
  await plain.del('b')
  await plain.del('c')
  assert.deepEqual(await json('check', 'users'), [
    1,
    { name: 'users', records: 1, entries: 2, ...CLEAN, ok: false, unbuilt: ['city', 'email'] },
  ])
  assert.deepEqual(await json('rebuild', 'users'), [0, { name: 'users', records: 1, entries: 2, ...CLEAN }])
  const indexes = [
    { name: 'city', fields: ['city', 'age'], unique: false, ready: true },
    { name: 'email', fields: ['email'], unique: true, ready: true },
  ]
  assert.deepEqual(await json('ls'), [0, { collections: [{ name: 'users', indexes }] }])
})

test('a name without a usable definition is an error that changes nothing', async (t) => {
  const { db, cli, json } = await start(t)
  const users = await fill(db, 'users', 1)
  await users.put('x/_ix/definition', EMPTY_DEFINITION)
  await users.put('x/_ix/e/victim', user(5))
  await db.put('lost/id/1', '{}')
  await db.put('lost/_ix/e/city/00000000/sOslo!1', '1')
  await db.put('broken/_ix/definition', '{')
  await db.json().put('newer/_ix/definition', { format: 2 })
  const before = await contents(db)
  const exitCodes = {
    missing: 3,
    lost: 3,
    'users/id/x': 3,
    broken: 1,
    newer: 1,
    '': 2,
    'users/': 2,
    ['x'.repeat(5000)]: 1,
  }
  for (const action of ['check', 'rebuild'])
    for (const [name, expected] of Object.entries(exitCodes)) {
      const { exitCode, stdout } = await cli([action, name])
      assert.deepEqual([exitCode, stdout], [expected, ''], `${action} ${name}`)
    }
  assert.deepEqual(await contents(db), before)
  const [exitCode, { collections }] = await json('ls')
  assert.deepEqual(
    [exitCode, collections.map(({ name, error }: Record<string, string>) => `${name} ${error !== undefined}`)],
    [0, ['broken true', 'newer true', 'users false']],
  )
})

test('ls finds nested collections, and mistakes no id for one', async (t) => {
  const { db, names } = await start(t)
  const all = ['a-b', 'a/0', 'a', 'a/_iy', 'a/b/c', 'a/b', 'a/id0', 'a/z', 'a0', 'k/id/7', 't:1:a']
  for (const [i, name] of all.entries()) {
    const slash = name.lastIndexOf('/') + 1
    // The sizes move the ends of the pages.
    const users = await fill(slash === 0 ? db : db.namespace(name.slice(0, slash)), name.slice(slash), 3 * i)
    for (const id of ['_ix/definition', 'x/_ix/definition', 'z/_ix/definition'])
      await users.put(id, { ...EMPTY_DEFINITION, city: 'Oslo', age: 1 })
  }
  await db.batch(Array.from({ length: 500 }, (_, i) => ({ op: 'put', key: `a/c/${i}`, value: '' })))
  for (const key of ['/_ix/definition', 'q//_ix/definition']) await db.json().put(key, EMPTY_DEFINITION)
  const inKeyOrder = all.toSorted((a, b) => (`${a}/_ix/` < `${b}/_ix/` ? -1 : 1))
  assert.deepEqual(await names(), inKeyOrder)
  for (const prefix of ['a', 'a/', 'a/b', 'a/i', 'a/id/', 'a/id/x/', 'a/_ix/e', 'k/id/', 'none'])
    assert.deepEqual(
      await names(prefix),
      inKeyOrder.filter((name) => `${name}/`.startsWith(prefix)),
      prefix,
    )
})

test('ls reads no values but definitions, and few keys of a large collection', async (t) => {
  const { base, db } = await start(t)
  await fill(db, 'users', 600)
  await fill(db, 'visitors', 600)
  await db.put('other', 'a secret')
  const { url, responses } = await startProxy(t, base, () => true)
  assert.equal(JSON.parse((await run(['collection', 'ls', '-e', url])).stdout).collections.length, 2)
  const received = responses.join('')
  const keys = received.match(/"key":/g)?.length ?? 0
  assert(keys > 0 && keys < 100, `${keys} keys`)
  assert.doesNotMatch(received, /"value":/)
})

test('an outage exits with 5, and suggests running the command again', async (t) => {
  const { base, db } = await start(t)
  await fill(db, 'users', 1)
  let requests = 0
  const { url } = await startProxy(t, base, () => requests++ === 0)
  const { exitCode, stdout, stderr } = await run(['collection', 'rebuild', 'users', '-e', url, '--timeout', '2s'])
  assert.deepEqual([exitCode, stdout], [5, ''])
  assert(stderr.includes(`try: flotilla collection rebuild users -e ${url}\n`), stderr)
})

test('a read token with a prefix lists and checks, but cannot rebuild', async (t) => {
  const tokens = [
    { name: 'all', role: 'admin' },
    { name: 'reader', role: 'read', prefixes: ['t/id/7/users/'] },
    { name: 'writer', role: 'write', prefixes: ['t/id/7/users/'] },
  ].map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { db, cli, json, names } = await start(t, { 'gateway.tokens': JSON.stringify(tokens) }, 'all')
  const name = 't/id/7/users'
  await fill(db.namespace('t/id/7/'), 'users', 40)
  await db.json().put(`${name}/id/raw`, user(99))
  await db.del(`${name}/id/u1`)
  assert.deepEqual(await names(`${name}/`, '--token', 'reader'), [name])
  const refused = await cli(['ls', '--token', 'reader'])
  assert.equal(refused.exitCode, 1)
  assert.match(refused.stderr, /PERMISSION_DENIED.*try: flotilla collection ls PREFIX/s)
  const checked = await cli(['check', name, '--token', 'reader', '-o', 'json'], { isTerminal: true })
  assert.deepEqual(JSON.parse(checked.stdout), {
    name,
    ...CLEAN,
    ok: false,
    records: 40,
    entries: 80,
    missing: 2,
    extra: 2,
  })
  assert.match((await json('rebuild', name, '--token', 'reader')).join(), /^1,error: PERMISSION_DENIED/)
  assert.equal((await json('rebuild', name, '--token', 'writer'))[0], 0)
  assert.equal((await json('check', name, '--token', 'reader'))[0], 0)
})

test('names, ids and fields stay text on a terminal, and the suggested command works in a shell', async (t) => {
  const { db, cli, json } = await start(t)
  const field = 'f\u001b[2J'
  const indexes = { only: { fields: [field], unique: true } }
  const namespaces = ["it's $(echo) `x`  ü/", '--', '\u001b]0;x\u0007\n', '\ufeff', Uint8Array.of(0xff, 0)]
  for (const namespace of namespaces) {
    const view = db.namespace(namespace)
    await new Collection(view, 'é', { indexes }).build()
    for (const id of ['\u009b1', '\u001b2']) await view.json().put(`é/id/${id}`, { [field]: 1 })
    await view.json().put('é/id/\u202e3', { [field]: [] })
    const name = Buffer.concat([Buffer.from(namespace), Buffer.from('é')]).toString('base64')
    const { stdout } = await cli(['check', '--key-base64', name, '-o', 'table'])
    assert.doesNotMatch(stdout, /[^\P{C}\n]/u)
    const suggested = /run: flotilla collection (.*)$/m.exec(stdout)?.[1]
    const words = execFileSync('sh', ['-c', `printf '%s\\n' ${suggested}`], { encoding: 'utf8' })
    const [exitCode, { records, missing }] = await json(...words.trimEnd().split('\n'))
    assert.deepEqual([exitCode, records, missing], [1, 3, 1])
  }
  await db.put('\u001bx/_ix/definition', '')
  const { stdout } = await cli(['ls', '-o', 'table'])
  assert.equal(stdout.trimEnd().split('\n').length, 2 + namespaces.length)
  const errors = await Promise.all(['\u001bx', '\u001by'].map(async (name) => (await cli(['check', name])).stderr))
  assert.doesNotMatch(stdout + errors.join(''), /[^\P{C}\n]/u)
  const { name, keyEncoding } = (await json('ls'))[1].collections.at(-1)
  assert.deepEqual([name, keyEncoding], ['/wDDqQ==', 'base64'])
})
