/** The built library, as an application imports it: what it loads, and what its entry points share. Requires the build. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { ROOT } from '../support/places.ts'

const cwd = mkdtempSync(path.join(tmpdir(), 'flotilla-library-'))
mkdirSync(path.join(cwd, 'node_modules'))
symlinkSync(ROOT, path.join(cwd, 'node_modules/flotilla'))
after(() => rmSync(cwd, { recursive: true, force: true }))

const { exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as {
  exports: Record<string, { types?: string }>
}
const ENTRY_POINTS = Object.entries(exports).flatMap(([subpath, { types }]) =>
  types === undefined ? [] : [{ name: path.posix.join('flotilla', subpath), types }],
)
const HEAVY_PACKAGES = ['nats', 'hono', 'zod', 'yaml', 'pino', 'prom-client', 'piscina', 'classic-level']

/** Runs the body of an async function, and returns its result. */
async function evaluate<Result>(body: string, flags: string[] = [], file = 'app.mjs'): Promise<Result> {
  writeFileSync(
    path.join(cwd, file),
    `(async () => { ${body} })().then((result) => console.log(JSON.stringify(result)))`,
  )
  const env = { ...process.env, NODE_OPTIONS: '' }
  return JSON.parse((await promisify(execFile)(process.execPath, [...flags, file], { cwd, env })).stdout)
}

/** Lists the files that the main thread evaluates. */
async function loadedBy(body: string): Promise<{ files: string[]; packages: string[] }> {
  const urls = await evaluate<string[]>(`
    const session = new (await import('node:inspector')).Session()
    const urls = []
    session.connect()
    session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url))
    session.post('Debugger.enable')
    const flotilla = await import('flotilla')
    ${body}
    session.disconnect()
    return urls`)
  const files = urls.filter((url) => url.startsWith('file:'))
  return {
    files,
    packages: HEAVY_PACKAGES.filter((name) => files.some((url) => url.includes(`/node_modules/${name}/`))),
  }
}

test('an HTTP client loads neither a store nor its packages', async () => {
  const { files, packages } = await loadedBy("await (await flotilla.connect('http://127.0.0.1:1')).close()")
  assert.deepEqual(packages, [])
  assert.ok(files.length > 5 && files.length < 100, `${files.length} files`)
  const withStore = files.filter((url) =>
    /^\/\/ src\/(store|storage|raft)\/(?!.*index)/m.test(readFileSync(new URL(url), 'utf8')),
  )
  assert.deepEqual(withStore, [])
})

test('openStore loads only its engine, also after a range delete', async () => {
  const { files, packages } = await loadedBy(`for (const round of [1, 2]) {
    const db = await flotilla.openStore('plain', { events: flotilla.createEvents() })
    await db.put('k', 'v')
    await db.deleteRange({ prefix: 'k' })
    await db.close()
  }`)
  assert.deepEqual(packages, ['classic-level'])
  assert.ok(files.length < 150, `${files.length} files`)
})

test('the first administrative call loads the gateway', async () => {
  const { packages } = await loadedBy(`const db = await flotilla.createCluster({ stores: 1, shards: 1 })
    await db.admin.stores()
    await db.close()`)
  assert.deepEqual(packages, ['hono', 'zod'])
})

test('every entry point has the exports of its source, under their own names, for import and require', async () => {
  const describe = (module: object): string[] =>
    Object.entries(module).map(([name, value]) => `${name} ${typeof value === 'function' ? value.name : typeof value}`)
  const expected = await Promise.all(
    ENTRY_POINTS.map(async ({ types }) => {
      const compiled = types.replace('/types', '').replace(/\.d\.ts$/, '.js')
      return describe(await import(pathToFileURL(path.join(ROOT, compiled)).href))
    }),
  )
  const names = JSON.stringify(ENTRY_POINTS.map(({ name }) => name))
  const imported = await evaluate(`return (await Promise.all(${names}.map((name) => import(name)))).map(${describe})`)
  assert.deepEqual(imported, expected)
  const required = await evaluate<string[][]>(
    `return ${names}.map((name) => require(name)).map(${describe})`,
    [],
    'app.cjs',
  )
  assert.deepEqual(
    required.map((each) => each.filter((line) => !line.startsWith('__esModule'))),
    expected,
  )
})

test('entry points, lazily loaded parts and require share their classes', async () => {
  const body = `const { FlotillaError, openStore } = require('flotilla')
    const client = await import('flotilla/client')
    const { Semaphore } = await import('flotilla/recipes')
    const db = await openStore('classes', { engine: 'memory' })
    const isOurs = (call) => (async () => call())().then(() => 'no error', (error) => error instanceof FlotillaError)
    const found = [
      client.FlotillaError === FlotillaError,
      await isOurs(() => db.put('k', 'v', { ifRevision: 7 })),
      await isOurs(() => db.admin.split(999)),
      await isOurs(() => new Semaphore(db, 's', { permits: 1, unknown: true })),
    ]
    await db.close()
    return found`
  assert.deepEqual(await evaluate(body, [], 'classes.cjs'), [true, true, true, true])
})

test('a machine module shares its classes with the process that evaluates it', async () => {
  writeFileSync(
    path.join(cwd, 'machine.mjs'),
    `import { defineMachine, FlotillaError } from 'flotilla'
    export default defineMachine({
      name: 'probe',
      apply: (tx) => (async () => tx.put('k', 5))().catch((error) => error instanceof FlotillaError),
    })`,
  )
  const body = `const store = await (await import('flotilla')).startStore({
      cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
      storage: { engine: 'memory' },
      transport: { servers: ['nats://127.0.0.1:${await freePort()}'], embedded: true },
      machines: ['./machine.mjs'],
    })
    return await store.execute('probe', 'k', null).finally(() => store.close())`
  assert.equal(await evaluate(body), true)
})

test('with source maps, stack traces name source files and lines', async () => {
  const body = "return await (await import('flotilla')).openStore('maps', { shards: 0 }).catch((error) => error.stack)"
  const stack = await evaluate<string>(body, ['--enable-source-maps'])
  assert.doesNotMatch(stack, /dist\/library/)
  const [, file = '', line] = /openStore \(.*(src\/[\w/-]+\.ts):(\d+)/.exec(stack) ?? assert.fail(stack)
  assert.match(readFileSync(path.join(ROOT, file), 'utf8').split('\n')[Number(line) - 1] ?? '', /within\('shards'/)
})

test('options are read when the call is made, before the store is loaded', async () => {
  const body = `const { openStore, startStore } = await import('flotilla')
    const options = {
      cluster: { bootstrap: { stores: ['a'], shards: 1 } },
      store: { id: 'a' },
      storage: { engine: 'memory' },
      transport: { servers: ['nats://127.0.0.1:${await freePort()}'], embedded: true },
    }
    const gateway = { allowAnonymous: false }
    const opening = [startStore(options), openStore('copied', { engine: 'memory', gateway })]
    options.store.id = options.cluster.bootstrap.stores[0] = 'b'
    gateway.allowAnonymous = true
    const [member, db] = await Promise.all(opening)
    const { status } = await db.fetch(new Request('http://localhost/kv/k'))
    await Promise.all([member.close(), db.close()])
    return [member.id, status]`
  assert.deepEqual(await evaluate(body), ['a', 403])
})

test('a gateway that cannot be loaded fails only its call, and is loaded again by the next', async () => {
  const installed = path.join(cwd, 'installed')
  for (const name of ['package.json', 'dist/library', 'dist/src/bundling'])
    cpSync(path.join(ROOT, name), path.join(installed, name), { recursive: true })
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(installed, 'node_modules'))
  const body = `const { createCluster } = await import('./installed/dist/library/index.js')
    const { renameSync } = await import('node:fs')
    const [closed, kept] = await Promise.all([1, 2].map(() => createCluster({ stores: 1, shards: 1 })))
    renameSync('installed/dist', 'installed/moved')
    const codes = await Promise.all([closed, kept].map((db) => db.admin.stores().catch((error) => error.code)))
    await closed.close()
    renameSync('installed/moved', 'installed/dist')
    return [...codes, (await kept.admin.stores().finally(() => kept.close())).length]`
  assert.deepEqual(await evaluate(body), ['UNAVAILABLE', 'UNAVAILABLE', 1])
})

test('a part that first meets EMFILE is loaded by a later call', { skip: process.platform === 'win32' }, async () => {
  const calls = {
    store: "openStore('limited')",
    gateway: "openStore('limited', { engine: 'memory', gateway: {} })",
    cluster: 'createCluster({ stores: 1, shards: 1 })',
  }
  for (const [name, call] of Object.entries(calls)) {
    const script = `import fs from 'node:fs'
      import * as flotilla from 'flotilla'
      const held = []
      process.stdout.write('')
      try { for (;;) held.push(fs.openSync('/dev/null')) } catch {}
      for (const count of [0, 1, 31]) {
        for (const fd of held.splice(0, count)) fs.closeSync(fd)
        console.log(await flotilla.${call}.then((db) => db.close().then(() => 'opened'), (error) => error.cause?.code))
      }`
    const words = ['-c', 'ulimit -n 256; exec "$0" --input-type=module -e "$1"', process.execPath, script]
    const results = (await promisify(execFile)('sh', words, { cwd })).stdout.trim().split('\n')
    assert.deepEqual([results[0], results[2]], ['EMFILE', 'opened'], name)
  }
})

test('a call that close interrupts settles before the process exits', async () => {
  const body = `const db = await (await import('flotilla')).openStore('interrupted')
    const put = db.put('k', 'v').then(() => 'applied', (error) => error.code + ' ' + error.outcome)
    await db.close()
    return await put`
  assert.match(await evaluate(body), /^(applied|CLOSED none)$/)
})

test('calls that wait for their first shard map fail when the client closes', async () => {
  const body = `const db = await (await import('flotilla')).createCluster({ stores: 1 })
    const calls = [db.getMany(['a', 'z']), db.batch([{ op: 'put', key: 'a', value: '' }], { atomic: true }), db.snapshot()]
    const codes = Promise.all(calls.map((call) => call.catch((error) => error.code)))
    await db.close()
    return await codes`
  assert.deepEqual(await evaluate(body), ['CLOSED', 'CLOSED', 'CLOSED'])
})

test('inherited options apply', async () => {
  const body = `const { connect, openStore, startStore } = await import('flotilla')
    const url = 'nats://127.0.0.1:${await freePort()}'
    const store = await startStore({
      cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
      storage: { engine: 'memory' },
      transport: { servers: [url], embedded: true },
    })
    const code = await connect(url, Object.create({ __proto__: null, tls: {} })).then((db) => db.close(), (error) => error.code)
    await store.close()
    await (await openStore('inherited', Object.create({ engine: 'memory' }))).close()
    return [code ?? 'connected without TLS', (await import('node:fs')).existsSync('inherited')]`
  assert.deepEqual(await evaluate(body), ['UNAVAILABLE', false])
})

test('options that are not enumerable apply', async () => {
  const body = `const { connect } = await import('flotilla')
    const tls = Object.defineProperty({}, 'caFile', { get: () => 'missing.pem' })
    return await connect('tls://127.0.0.1:${await freePort()}', { tls }).catch((error) => error.message)`
  assert.match(String(await evaluate(body)), /caFile cannot be read/)
})

test('a relative directory is resolved when the call is made, before the store is loaded', async () => {
  const body = `const { openStore, startStore } = await import('flotilla')
    const fs = await import('node:fs')
    fs.mkdirSync('elsewhere')
    const opening = [openStore('first'), startStore({
      cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
      store: { dir: 'second' },
      transport: { servers: ['nats://127.0.0.1:${await freePort()}'], embedded: true },
    })]
    process.chdir('elsewhere')
    for (const db of await Promise.all(opening)) await db.close()
    return [fs.readdirSync('.'), fs.existsSync('../first/flotilla.json'), fs.existsSync('../second/flotilla.json')]`
  assert.deepEqual(await evaluate(body), [[], true, true])
})
