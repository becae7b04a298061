/** `flotilla collection add-index`, `drop-index`, `import` and `export` against a running store. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../../src/index.ts'
import { TextCollection } from '../../../../src/recipes/collection/index.ts'
import { type RunOptions, run } from '../../../support/cli/run.ts'
import { startStore } from '../../../support/cluster/running-store.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const MONGO = [
  '{"_id":{"$oid":"65a1f0c2e4b0a1b2c3d4e5f6"},"email":"Ada@x.org","price":19.90}',
  '{"_id":{"$numberLong":"9007199254740993"},"email":"bob@x.org"}',
  '{"_id":369553424691494913, "2":1,"1":2}',
  '{\n  "_id": "é/1",\n  "tags": [ "a" ]\n}',
]
const MONGO_IDS = ['65a1f0c2e4b0a1b2c3d4e5f6', '9007199254740993', '369553424691494913', 'é/1']
const CONTROLS = /[^\P{Cc}\n\r]|\u202e/u

async function start(t: TestContext, settings: Record<string, string> = {}, token?: string) {
  const { base } = await startStore(t, settings)
  const db = await connect(base, token === undefined ? {} : { token })
  t.after(() => db.close())
  const folder = temporaryDirectory(t)
  const cli = (words: readonly string[], options?: RunOptions) => run(['collection', '-e', base, ...words], options)
  const json = async (...words: string[]) => {
    const { exitCode, stdout, stderr } = await cli(words)
    assert.equal(exitCode, 0, stderr)
    return JSON.parse(stdout)
  }
  const fileOf = (content: string | Buffer): string => {
    const file = path.join(folder, hash('sha1', content))
    writeFileSync(file, content)
    return file
  }
  const stored = async (name: string): Promise<Record<string, string>> => {
    const prefix = `${name}/id/`
    const entries = await Array.fromAsync(db.text().scan({ prefix }))
    return Object.fromEntries(entries.map(({ key, value }) => [key.slice(prefix.length), value]))
  }
  return { base, db, folder, cli, json, fileOf, stored }
}

/** The arguments of each displayed command, as a shell splits them. */
function commandsIn(text: string): string[][] {
  return [...text.matchAll(/flotilla (collection .*?)(?: {2}|$)/gm)].map(([, words]) =>
    execFileSync('sh', ['-c', `printf '%s\\n' ${words}`], { encoding: 'utf8' })
      .trimEnd()
      .split('\n'),
  )
}

test('add-index builds an index with its options, ls shows them, and drop-index removes it', async (t) => {
  const { db, cli, json } = await start(t)
  const name = 't/7/issues'
  const issues = new TextCollection(db.namespace('t/7/'), 'issues')
  const add = (...words: string[]) => json('add-index', name, ...words)
  assert.deepEqual(await add('title', 'title', '--unique', '--ignore-case'), { name, index: 'title', ready: true })
  await issues.put('1', '{"title":"Login","project":"a","labels":["bug","ui"]}')
  await add('label', 'project', 'labels', '--multi-entry')
  for (const _ of 'twice') await add('priority', 'priority', '--defaults', '{"priority": 2}')
  assert.equal((await issues.find('title', { title: 'LOGIN' }))?.id, '1')
  assert.equal(await issues.count({ index: 'label', where: { project: 'a', labels: 'ui' } }), 1)
  assert.equal(await issues.count({ index: 'priority', where: { priority: 2 } }), 1)
  const [title, label, priority] = (await json('ls')).collections[0].indexes
  assert.deepEqual([title.ignoreCase, label.multiEntry, priority.defaults], [true, true, { priority: 2 }])
  assert.match(
    (await cli(['ls', '-o', 'table'])).stdout,
    /unique ignore-case;.* multi-entry;.* defaults {"priority":2}/,
  )

  const before = await json('ls')
  for (const words of [
    ['title', 'other'],
    ['a b', 'x'],
    ['x', 'a,b'],
    ['x'],
    ...['2', '{', '{"other":1}', '{"x":[]}'].map((defaults) => ['x', 'x', '--defaults', defaults]),
  ])
    assert.equal((await cli(['add-index', name, ...words])).exitCode, 2, words.join(' '))
  assert.equal((await cli(['add-index', `${name}/id/1`, 'x', 'x'])).exitCode, 2)
  assert.deepEqual(await json('ls'), before)

  for (const index of ['title', 'label', 'priority']) assert((await json('drop-index', name, index)).dropped)
  assert.equal(await db.count({ prefix: `${name}/_ix/e/` }), 0)
  for (const missing of [name, 'none']) assert.equal((await cli(['drop-index', missing, 'title'])).exitCode, 3)
})

test('add-index lists the records that prevent a build, and resumes once they are corrected', async (t) => {
  const { db, cli, json } = await start(t)
  const users = new TextCollection(db, 'users')
  for (const id of ['a', 'b\u009b']) await users.put(id, '{"email":"x"}')
  const words = ['add-index', 'users', 'email', 'email', '--unique']
  const { exitCode, stderr } = await cli(words)
  assert.equal(exitCode, 4)
  assert.match(stderr, /"a", ?"b\\x9b".*collection drop-index users email/s)
  assert.doesNotMatch(stderr, CONTROLS)
  await users.del('a')
  assert((await json(...words)).ready)
})

test('add-index takes types, refuses a path into a wrapper, and warns about a field that no record has', async (t) => {
  const { db, cli, json, fileOf } = await start(t)
  const lines = [
    '{"id":"ten","n":{"$numberLong":"10"},"at":{"$date":{"$numberLong":"-1000"}}}',
    '{"id":"nine","n":{"$numberLong":"9"},"at":{"$date":"1970-01-01T00:00:00Z"}}',
  ]
  await json('import', 'things', fileOf(lines.join('\n')), '--id', 'id')
  for (const [field, path, type, ids] of [
    ['n', 'n.$numberLong', 'number', ['nine', 'ten']],
    ['at', 'at.$date.$numberLong', 'time', ['ten', 'nine']],
  ] as const) {
    const types = JSON.stringify({ [field]: type })
    const { exitCode, stderr } = await cli(['add-index', 'things', field, path])
    assert.deepEqual([exitCode, stderr.includes(`the field ${field} with --types '${types}'`)], [2, true], stderr)
    assert.deepEqual(await json('add-index', 'things', field, field, '--types', types), {
      name: 'things',
      index: field,
      ready: true,
    })
    const { items } = await new TextCollection(db, 'things').list({ index: field })
    assert.deepEqual(
      items.map(({ id }) => id),
      ids,
    )
  }
  await json('add-index', 'things', 'text', 'n.$numberLong', '--types', '{"n.$numberLong":"string"}')
  assert.match((await cli(['ls', '-o', 'table'])).stdout, /at \(at\) types {"at":"time"}/)

  const { stdout, stderr } = await cli(['add-index', 'things', '--', '-g', 'id', 'emial'])
  assert.deepEqual(JSON.parse(stdout).absentFields, ['emial'])
  assert.match(stderr, /no record has the field "emial"/)
  const [drop = []] = commandsIn(stderr)
  assert.deepEqual(JSON.parse((await run(drop)).stdout), { name: 'things', index: '-g', dropped: true })
})

test('the commands in the error of an import let records exchange their unique values', async (t) => {
  const { db, cli, json, fileOf, stored } = await start(t)
  await json('add-index', 'users', '--unique', '--ignore-case', '--types', '{"v": "string"}', '--', '-g', 'v')
  const users = new TextCollection(db, 'users')
  await users.putMany([
    ['a', '{"v":"x"}'],
    ['b', '{"v":"y"}'],
  ])
  const before = [await stored('users'), await json('ls')]
  const file = fileOf((await cli(['export', 'users'])).stdout)
  await users.putMany([
    ['a', '{"v":"z"}'],
    ['b', '{"v":"x"}'],
  ])
  const { exitCode, stderr } = await cli(['import', 'users', file])
  assert.equal(exitCode, 4)
  const [drop = [], add = []] = commandsIn(stderr)
  assert.equal((await run(drop)).exitCode, 0)
  await json('import', 'users', file)
  assert.equal((await run(add)).exitCode, 0)
  assert.deepEqual([await stored('users'), await json('ls')], before)
})

test('check lists a record that is invalid in no particular index', async (t) => {
  const { db, cli } = await start(t)
  await new TextCollection(db, 'users').put('a', '{}')
  await db.put('users/id/raw', '{')
  const { exitCode, stdout } = await cli(['check', 'users', '-o', 'table'])
  assert.equal(exitCode, 1)
  assert.match(stdout, /^the record "raw" is invalid/m)
})

test('import keeps the text of records, takes their ids from a field, and maintains the indexes', async (t) => {
  const { db, cli, json, fileOf, stored } = await start(t)
  const expected = Object.fromEntries(MONGO_IDS.map((id, i) => [id, MONGO[i]]))
  const inputs = [MONGO.join('\n'), `[${MONGO.join()}]`, Buffer.from(`\ufeff${MONGO.join('\r\n')}\r\n`, 'utf16le')]
  for (const [i, input] of inputs.entries()) {
    const [name, file] = [`file${i}`, fileOf(input)]
    await json('add-index', name, 'email', 'email', '--unique')
    assert.deepEqual(await json('import', name, file, '--id', '_id'), { name, file, records: 4 })
    assert.equal((await new TextCollection(db, name).find('email', { email: 'Ada@x.org' }))?.id, MONGO_IDS[0])
    assert.equal((await cli(['import', `t/pipe${i}`, '-', '--id', '_id'], { stdin: input })).exitCode, 0)
    assert.deepEqual([await stored(name), await stored(`t/pipe${i}`)], [expected, expected])
  }
  const repeated = await cli(['import', 'nested', '-', '--id', 'a.b'], { stdin: '{"a":{"b":1}}\n{"a":{"b":1},"c":2}' })
  assert.match(repeated.stderr, /warning: line 2 .* line 1/)
  assert.deepEqual(await stored('nested'), { 1: '{"a":{"b":1},"c":2}' })
})

test('import reads an array on one line that is longer than any line of NDJSON', async (t) => {
  const { db, json, fileOf } = await start(t)
  const records = Array.from({ length: 6_000 }, (_, id) => ({ id, text: 'x'.repeat(3_000) }))
  assert.equal((await json('import', 'large', fileOf(JSON.stringify(records)), '--id', 'id')).records, 6_000)
  assert.equal(await db.count({ prefix: 'large/id/' }), 6_000)
})

test('import names the line of a bad record', async (t) => {
  const { db, cli, json, fileOf, folder, stored } = await start(t)
  const good = '{"id":"a","email":"a"}\n\n'
  const ids = ['null', '""', '[]', '{"x":"1"}', 'true', '"\\ud800"', `"${'x'.repeat(5000)}"`]
  const records = [
    '{"id":1,}',
    '{"id":1',
    '{}',
    `{"id":1,"x":"${'x'.repeat(2 ** 20)}"}`,
    `{"id":1,"x":${'['.repeat(500)}${']'.repeat(500)}}`,
    ...ids.map((id) => `{"id":${id}}`),
  ]
  for (const record of records) {
    const { exitCode, stderr } = await cli(['import', 'users', fileOf(good + record), '--id', 'id'])
    assert.equal(exitCode, 2)
    assert.match(stderr, /line 3 /)
  }
  assert.match((await cli(['import', 'users', fileOf('{"id":"a","value":1}')])).stderr, /line 1 .*--id id/)
  for (const file of [folder, path.join(folder, 'none')])
    assert.equal((await cli(['import', 'users', file])).exitCode, 1)
  assert.equal(await db.count({ prefix: 'users/' }), 0)

  assert.equal((await cli(['import', 'users', '-', '--id', 'id'], { stdin: `${good}{` })).exitCode, 2)
  assert.deepEqual(Object.keys(await stored('users')), ['a'])
  await json('add-index', 'users', 'email', 'email', '--unique')
  for (const [email, expected] of [['"a"', 4] as const, ['{}', 2] as const]) {
    const file = fileOf(`${good}{"id":"b","email":${email}}\n{"id":"c"}`)
    const { exitCode, stderr } = await cli(['import', 'users', file, '--id', 'id'])
    assert.equal(exitCode, expected)
    assert.match(stderr, /line 3 /)
  }
  assert((await json('check', 'users')).ok)
})

test('both imports reject a huge record before they parse it', async (t) => {
  const { base, cli, fileOf } = await start(t)
  // The trailing comma would fail the parser.
  const file = fileOf(`{"key":"a","value":[${'{},'.repeat(400_000)}]}`)
  for (const { exitCode, stderr } of [
    await cli(['import', 'users', file, '--id', 'key']),
    await run(['import', file, '-e', base]),
  ])
    assert.deepEqual([exitCode, /line 1 .*is too large/.test(stderr)], [2, true], stderr)
})

test('an export imports again with the same ids, text and TTLs, also from a terminal', async (t) => {
  const { db, cli, json, fileOf, folder, stored } = await start(t)
  const source = new TextCollection(db, 'source')
  const texts = [
    ...MONGO,
    ' {"a":1}\n',
    '{"recordId":"x","record":1}',
    '{"a":\t"\u009b\u202e\u{e0001}"}',
    'null',
    '1.0',
  ]
  for (const [i, text] of texts.entries()) await source.put(`${i}"\n\u009b`, text)
  await source.put('expiring', '{}', { ttl: 1000 })
  const file = path.join(folder, 'export.ndjson')
  const interrupted = await cli(['export', 'source', '--file', file], { onSignal: (stop) => stop('SIGINT') })
  assert.deepEqual([interrupted.exitCode, readdirSync(folder).filter((name) => name.startsWith('export'))], [130, []])
  assert.deepEqual(await json('export', 'source', '--file', file), { name: 'source', file, records: 10, skipped: 0 })
  assert.equal((await cli(['export', 'source', '--file', file])).exitCode, 1)
  const piped = (await cli(['export', 'source'])).stdout
  assert(piped.includes(`"record":${MONGO[0]}}\n`))
  const shown = (await cli(['export', 'source'], { isTerminal: true })).stdout
  assert.doesNotMatch(shown, CONTROLS)
  for (const [i, text] of [readFileSync(file, 'utf8'), piped, shown].entries()) {
    assert.equal(text.trimEnd().split('\n').length, 10)
    await json('import', `copy${i}`, fileOf(text.replaceAll('\n', '\r\n')))
    assert.deepEqual(await stored(`copy${i}`), await stored('source'))
    const ttls = (await Array.fromAsync(db.scan({ prefix: `copy${i}/id/` }))).flatMap(
      ({ expiresIn }) => expiresIn ?? [],
    )
    assert.equal(ttls.length, 1)
  }
  assert.match((await cli(['import', 'copy', file, '--id', 'recordId'])).stderr, /omit --id/)
  assert.equal((await cli(['export', 'none'])).exitCode, 3)

  await db.put('source/id/broken', '{')
  const partial = await cli(['export', 'source'])
  assert.deepEqual([partial.exitCode, partial.stdout.trimEnd().split('\n').length], [1, 10])
  assert.match(partial.stderr, /source\/id\/broken/)
})

test('the commands work with a token for the collection alone', async (t) => {
  const tokens = [
    { name: 'all', role: 'admin' },
    { name: 'reader', role: 'read', prefixes: ['t/users/'] },
    { name: 'writer', role: 'write', prefixes: ['t/users/'] },
  ].map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { cli, json, fileOf } = await start(t, { 'gateway.tokens': JSON.stringify(tokens) }, 'all')
  for (const words of [
    ['import', 't/users', fileOf('{"id":1}'), '--id', 'id'],
    ['add-index', 't/users', 'id', 'id'],
    ['drop-index', 't/users', 'id'],
  ]) {
    assert.match((await cli([...words, '--token', 'reader'])).stderr, /^error: PERMISSION_DENIED/)
    await json(...words, '--token', 'writer')
  }
  assert.deepEqual(await json('export', 't/users', '--token', 'reader'), { recordId: '1', record: { id: 1 } })
})

test('flotilla import points to collection import for a file of records', async (t) => {
  const { base, fileOf } = await start(t)
  for (const input of [MONGO.join('\n'), `[${MONGO.join()}]`, MONGO.toReversed().join('\n'), '{"key":"A-1","n":1}']) {
    const { exitCode, stderr } = await run(['import', fileOf(input), '-e', base])
    assert.equal(exitCode, 2)
    assert.match(stderr, /flotilla collection import/)
  }
})
