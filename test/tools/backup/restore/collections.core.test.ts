/** The warning of `restore` and `import` about collections, and the undo runbook's script. */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { hash, randomBytes } from 'node:crypto'
import { readFileSync, statSync, truncateSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { Collection } from '../../../../src/recipes/index.ts'
import { startFlotilla } from '../../../support/cli/databases.ts'
import { type Ran, run } from '../../../support/cli/run.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { codeBlocks } from '../../../support/markdown.ts'
import { inlineProgram, ROOT } from '../../../support/places.ts'
import { startProxy } from '../../intercepting-proxy.ts'
import { COPY, put, startLog } from '../log-fixture.ts'

interface Order {
  readonly price: number
  readonly note?: number
}

const OPTIONS = { indexes: { price: { fields: ['price'] } } } as const
const DEFINITION = JSON.stringify({ format: 1, indexes: [], dropped: [] })

/** Returns the names in the JSON output, whose commands must also be on standard error. */
function warnedOf(ran: Ran): string[] {
  assertExit(ran, 0)
  const rebuilds: { name: string; command: string }[] = JSON.parse(ran.stdout).inconsistentCollections ?? []
  assert.deepEqual(
    ran.stderr.match(/flotilla collection .*/g) ?? [],
    rebuilds.map(({ command }) => command),
  )
  return rebuilds.map(({ name }) => name)
}

const ndjson = (entries: readonly (readonly [string, string])[]): string =>
  entries.map(([key, value]) => `${JSON.stringify({ key, value })}\n`).join('')

test('a restore warns unless each collection comes from the backup as a whole', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  // The namespace and the ids contain the separators of the layout.
  const name = 't/id/7/orders'
  const orders = new Collection<Order>(store.client.namespace('t/id/7/'), 'orders', OPTIONS)
  for (const id of ['a', 'b/id/c', 'd/_ix/definition']) await orders.put(id, { price: 1 })
  await store.put('t/plain/id/1', 'x')
  await flotilla('backup')
  await orders.put('a', { price: 2 })
  await orders.put('new', { price: 2 })
  const restore = async (flags: string) => warnedOf(await attempt('restore', flags.split(' ')))
  for (const [flags, expected] of [
    ['--overwrite', [name]],
    [`--prefix ${name}/ --if-absent`, [name]],
    [`--prefix ${name}/ --replace`, []],
    [`--prefix ${name}/id/ --replace`, [name]],
    [`--prefix ${name}/i --replace`, [name]],
    [`--prefix ${name}/id/new --replace`, [name]],
    [`--prefix t/plain/ --into ${name}/id/x`, [name]],
    [`--prefix ${name}/_ix/ --into copy/_ix/`, ['copy']],
    [`--prefix ${name}/id/ --into copy/id/`, []],
    ['--prefix t/ --into copy/ --overwrite', []],
    [`--prefix ${name}/ --into t/plain/ --overwrite`, ['t/plain']],
    ['--prefix t/plain/id/ --overwrite', []],
  ] as const)
    assert.deepEqual(await restore(`${flags} --dry-run`), expected, flags)

  const [{ command }] = (await flotilla('restore', '--prefix', `${name}/id/`, '--overwrite')).inconsistentCollections
  assert.equal((await orders.check()).missing, 1)
  assertExit(await run(command.split(' ').slice(1)), 0)
  assert.equal((await orders.check()).missing, 0)
  assert.deepEqual(await restore(`--prefix ${name}/ --replace`), [])
  const { missing, extra } = await orders.check()
  assert.deepEqual([missing, extra], [0, 0])
})

test('a restore names the indexes that it removes, leaves unbuilt or brings back', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  const price = { fields: ['price'], unique: true } as const
  const open = (name: string, indexes = {}) => new Collection<Order>(store.client.namespace('t/'), name, { indexes })
  for (const name of ['added', 'unbuilt']) await open(name).put('1', { price: 1 })
  await open('unbuilt', { price }).put('2', { price: 2 })
  for (const name of ['dropped', 'other', 'same']) await open(name, { price }).put('1', { price: 1 })
  await flotilla('backup')
  for (const name of ['dropped', 'other', 'same']) await open(name).dropIndex('price')
  for (const name of ['added', 'new', 'same', 'unbuilt']) await open(name, { price }).build()
  await open('other', { price: { fields: ['note'] } }).build()
  const added = { name: 't/added', toBuild: ['price'], toDrop: [] }
  const dropped = { name: 't/dropped', toBuild: [], toDrop: ['price'] }
  const deleted = { ...added, name: 't/new' }
  const other = { ...added, name: 't/other', toDrop: ['price'] }
  const unbuilt = { ...added, name: 't/unbuilt' }
  for (const [flags, expected] of [
    ['--prefix t/ --replace', [added, dropped, deleted, other, unbuilt]],
    ['--overwrite', [added, dropped, other, unbuilt]],
    ['--if-absent', undefined],
    ['--prefix t/added/id/ --replace', undefined],
    ['--prefix t/ --into copy/ --replace', undefined],
    ['--prefix t/dropped/ --into t/added/ --replace', undefined],
    ['--prefix t/added/ --into t/new/ --replace', [deleted]],
  ] as const)
    assert.deepEqual((await flotilla('restore', ...flags.split(' '), '--dry-run')).changedIndexes, expected, flags)

  const contents = await store.contents()
  const terminal = { isTerminal: true, isInteractive: true, stdin: 'n\n' }
  const { stderr } = await attempt('restore', ['--prefix', 't/', '--replace'], terminal)
  assert.match(
    stderr,
    /t\/added.*: price\n.*build\(\)[\s\S]*t\/dropped: price\n.*dropIndex\('price'\)[\s\S]*\d+ deleted/,
  )
  assert.deepEqual(await store.contents(), contents)

  const ran = await attempt('restore', ['--prefix', 't/new/_ix/', '--replace'])
  assert.deepEqual([warnedOf(ran), JSON.parse(ran.stdout).changedIndexes], [[], [deleted]])
  assert.deepEqual((await flotilla('restore', '--prefix', 't/', '--replace')).changedIndexes, [
    added,
    dropped,
    other,
    unbuilt,
  ])
  const application = open('added', { price })
  await assert.rejects(application.list({ index: 'price' }), { reason: 'index-not-ready' })
  await application.build()
  await assert.rejects(application.create('2', { price: 1 }), { reason: 'unique-violation' })
})

test('an import names the indexes that it removes or brings back', async (t) => {
  const { url, client } = await startFlotilla(t)
  const price = { fields: ['price'], unique: true } as const
  const open = (name: string, indexes = {}) => new Collection<Order>(client, name, { indexes })
  await open('added').put('1', { price: 1 })
  for (const name of ['dropped', 'same']) await open(name, { price }).put('1', { price: 1 })
  const { stdout: exported } = await run(['export', '-e', url])
  await open('added', { price }).build()
  await open('dropped').dropIndex('price')
  // A repeated key starts a new batch, so the definition of `added` comes after the collection's first batch.
  const stdin = ndjson([['added/id/1', '{"price":1}']]).repeat(2) + exported
  const load = (...flags: string[]) => run(['import', '-', '-e', url, ...flags], { stdin })
  assert.equal(JSON.parse((await load('--if-absent')).stdout).changedIndexes, undefined)

  const { stdout, stderr } = await load()
  assert.deepEqual(JSON.parse(stdout).changedIndexes, [
    { name: 'added', toBuild: ['price'], toDrop: [] },
    { name: 'dropped', toBuild: [], toDrop: ['price'] },
  ])
  assert.match(stderr, /import .* added.*: price\n.*build\(\)[\s\S]* dropped: price\n.*dropIndex\('price'\)/)
  const application = open('added', { price })
  await application.build()
  await assert.rejects(application.create('2', { price: 1 }), { reason: 'unique-violation' })
})

test('a restore of records warns if it omits their definition', async (t) => {
  const { store, attempt, flotilla, open, publish } = await startLog(t)
  await new Collection<Order>(store.client, 'orders', OPTIONS).put('1', { price: 1 })
  await store.put('plain/id/1', 'x')
  await flotilla('backup')
  const writer = await open()
  await writer.takeBase(COPY)
  const point = await publish(writer, put('orders/id/2', '{}'))
  for (const prefix of ['orders/', 'plain/']) await store.client.deleteRange({ prefix })
  const omitted = (name: string) => [{ name, toBuild: ['price'], toDrop: [] }]
  for (const [flags, expected] of [
    [`--prefix orders/id/2 --at ${point}`, omitted('orders')],
    ['--prefix orders/id/ --into copy/id/', omitted('copy')],
    ['--prefix orders/id/none', undefined],
    ['--prefix orders/', undefined],
    ['--prefix plain/id/', undefined],
  ] as const)
    assert.deepEqual((await flotilla('restore', ...flags.split(' '), '--dry-run')).changedIndexes, expected, flags)
  const ran = await attempt('restore', ['--prefix', 'orders/id/'])
  assert.deepEqual([warnedOf(ran), JSON.parse(ran.stdout).changedIndexes], [[], omitted('orders')])
  assert.match(ran.stderr, /prefix orders\/ instead, or call build\(\)/)
})

test('a salvage that loses records warns about the collections that it restores', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  await store.put('orders/_ix/definition', DEFINITION)
  for (const id of 'abc') await store.put(`orders/id/${id}`, randomBytes(700_000))
  const { backup } = await flotilla('backup')
  const salvage = async () =>
    warnedOf(await attempt('restore', ['--salvage', '--prefix', 'orders/', '--into', 'copy/', '--dry-run']))
  assert.deepEqual(await salvage(), [])
  const file = path.join(backup, '000001.ndjson.gz')
  truncateSync(file, statSync(file).size - 100)
  assert.deepEqual(await salvage(), ['copy'])
})

test('the printed command passes any name through a shell, and keeps the endpoint', async (t) => {
  const { url, client } = await startFlotilla(t)
  const names = ["a b/it's $(exit 1) `x` | flotilla y", '--help', 'a\n\u001b[2J\0', 'é']
  for (const name of names) await client.put(`${name}/_ix/definition`, DEFINITION)
  const stdin = ndjson(names.map((name) => [`${name}/id/1`, '{}']))
  const ran = await run(['import', '-'], { stdin, env: { FLOTILLA_ENDPOINT: url } })
  assert.deepEqual([warnedOf(ran), ran.stderr.includes('\u001b')], [names, false])
  for (const { name, command } of JSON.parse(ran.stdout).inconsistentCollections) {
    const words = execFileSync('sh', ['-c', `flotilla() { printf '%s\\n' "$@"; }; ${command}`], { encoding: 'utf8' })
    const argument = /^-|\n/.test(name) ? ['--key-base64', Buffer.from(name).toString('base64')] : [name]
    assert.deepEqual(words.trimEnd().split('\n'), ['collection', 'rebuild', ...argument, '-e', url])
  }
})

test('an import warns about existing collections in a few requests, as far as its token can read', async (t) => {
  const tokens = [
    { name: 'all', role: 'write' },
    { name: 'tenant', role: 'write', prefixes: ['t/id/7/'] },
  ].map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { url } = await startFlotilla(t, { 'gateway.tokens': JSON.stringify(tokens) })
  const load = async (token: string, entries: readonly (readonly [string, string])[]) =>
    warnedOf(await run(['import', '-', '-e', url, '--token', token], { stdin: ndjson(entries) }))
  const requests = async (): Promise<number> => {
    const metrics = await (await fetch(`${url}/metrics`, { headers: { Authorization: 'Bearer all' } })).text()
    const counts = Array.from(
      metrics.matchAll(/^flotilla_http_request_duration_seconds_count\{.* (\d+)$/gm),
      ([, count]) => Number(count),
    )
    return counts.reduce((sum, count) => sum + count, 0)
  }
  const collections = Array.from({ length: 600 }, (_, i) => `t/id/7/c${1_000 + i}`)
  const entries = collections.flatMap(
    (name) =>
      [
        [`${name}/_ix/definition`, DEFINITION],
        [`${name}/id/1`, '{}'],
      ] as const,
  )
  const before = await requests()
  assert.deepEqual(await load('all', entries), [])
  const used = (await requests()) - before
  assert.ok(used >= 3 && used < 30, `${used} requests`)
  assert.deepEqual(
    await load(
      'tenant',
      entries.filter(([key]) => key.endsWith('/1')),
    ),
    collections,
  )
})

function copyPrices(url: string, changes: string, variables = {}) {
  const [script = ''] = codeBlocks(readFileSync(path.join(ROOT, 'docs/operations/undo.md'), 'utf8'), 'js')
  const source = script.replace(/'flotilla(\/recipes)?'/g, "'./src$1/index.ts'")
  const env = { ...process.env, FLOTILLA_ENDPOINT: url, ...variables }
  const copying = promisify(execFile)(process.execPath, inlineProgram(source), { cwd: ROOT, env })
  copying.child.stdin?.end(changes)
  return copying
}

test("the runbook's script sends FLOTILLA_TOKEN", async (t) => {
  const tokens = [{ name: 'undo', role: 'write', hash: `sha256:${hash('sha256', 'undo')}` }]
  const { url } = await startFlotilla(t, { 'gateway.tokens': JSON.stringify(tokens) })
  const key = 't/acme/orders/id/1'
  const [before, after] = [{ value: '{"price":1}' }, { value: '{"price":99}' }]
  const headers = { Authorization: 'Bearer undo' }
  assert.ok((await fetch(`${url}/kv/${key}`, { method: 'PUT', headers, body: after.value })).ok)
  await copyPrices(url, JSON.stringify({ change: 'changed', key, before, after }), { FLOTILLA_TOKEN: 'undo' })
  assert.equal(await (await fetch(`${url}/kv/${key}`, { headers })).text(), before.value)
})

test("the runbook's script copies one field back beside the application", async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  const orders = new Collection<Order>(store.client.namespace('t/acme/'), 'orders', OPTIONS)
  const ids = ['é/id/1', 'busy', 'corrected', 'deleted']
  for (const [price, id] of ids.entries()) await orders.put(id, { price })
  await flotilla('backup')
  for (const id of [...ids, 'newer']) await orders.put(id, { price: 99, note: 0 })
  const { stdout } = await attempt('backup-diff', ['--prefix', 't/acme/orders/id/', '--values'])
  await orders.put('corrected', { price: 7 })
  await orders.del('deleted')

  const copying = copyPrices(store.url, stdout)
  let note = 0
  const application = async (): Promise<void> => {
    for (; copying.child.exitCode === null && copying.child.signalCode === null; note++)
      await orders.update('busy', (old) => ({ ...old, note: (old.note ?? 0) + 1 }))
  }
  await Promise.all([copying, application()])
  assert.deepEqual((await orders.list({ index: 'price' })).items, [
    { id: 'é/id/1', value: { price: 0, note: 0 } },
    { id: 'busy', value: { price: 1, note } },
    { id: 'corrected', value: { price: 7 } },
    { id: 'newer', value: { price: 99, note: 0 } },
  ])
  const { missing, extra } = await orders.check()
  assert.deepEqual([missing, extra], [0, 0])
})

test('a replacing restore that another writer disturbs prints the rebuild command', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  const orders = new Collection<Order>(store.client, 'orders', OPTIONS)
  await orders.put('a', { price: 1 })
  await flotilla('backup')
  let scans = 0
  // The scan for definitions precedes the load, and the scan for keys to delete follows it.
  const proxy = await startProxy(t, store, async (target) => {
    if (target.startsWith('/kv?') && ++scans === 2) await orders.put('a', { price: 2 })
  })
  const ran = await attempt('restore', ['--prefix', 'orders/', '--replace', '-e', proxy.url])
  assertExit(ran, 1)
  assert.equal((await orders.check()).missing, 1)
  assert.match(ran.stderr, /collection rebuild orders/)
})
