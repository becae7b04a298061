/** Applications that bundle the installed package with esbuild's defaults either work or get instructions. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { build, type Format } from 'esbuild'
import { RELEASE } from '../../src/base/index.ts'
import { startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { ROOT } from '../support/places.ts'

const root = mkdtempSync(path.join(tmpdir(), 'flotilla-bundles-'))
const project = path.join(root, 'project')
const modules = path.join(project, 'node_modules')

// The package is copied, because a link would resolve the optional peer dependencies from the repository.
before(() => {
  for (const name of ['package.json', 'dist/library', 'dist/src', 'dist/shard-map'])
    cpSync(path.join(ROOT, name), path.join(modules, 'flotilla', name), { recursive: true })
  for (const name of Object.keys(JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')).dependencies)) {
    mkdirSync(path.dirname(path.join(modules, name)), { recursive: true })
    symlinkSync(path.join(ROOT, 'node_modules', name), path.join(modules, name))
  }
})
after(() => rmSync(root, { recursive: true, force: true }))

/** Runs the bundle outside the project. It prints the result or the error of `body`. */
async function run(format: Format, imports: string, body: string, external: string[] = []) {
  const cwd = mkdtempSync(path.join(root, 'run-'))
  const outfile = `${cwd}.${format === 'esm' ? 'mjs' : 'cjs'}`
  const contents = `${imports}; (async () => { ${body} })().then(console.log, (e) => console.log(e.code, e.message))`
  await build({ stdin: { contents, resolveDir: project }, bundle: true, platform: 'node', format, outfile, external })
  const env = { ...process.env, NODE_PATH: external.length > 0 ? modules : '' }
  const { stdout } = await promisify(execFile)(process.execPath, [outfile], { cwd, env })
  return { output: stdout.trim(), files: readdirSync(cwd) }
}

function roundTrip(open: string): string {
  return `const db = await ${open}
    try { await db.put('k', 'v'); return Buffer.from(await db.get('k')).toString() } finally { await db.close() }`
}

async function settings() {
  return {
    cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
    transport: { servers: [`nats://127.0.0.1:${await freePort()}`], embedded: true },
  }
}

for (const format of ['cjs', 'esm'] as const) {
  test(`${format}: startStore rejects with instructions before it creates a file`, async () => {
    const body = roundTrip(`startStore(${JSON.stringify(await settings())})`)
    const { output, files } = await run(format, "import { startStore } from 'flotilla'", body)
    assert.match(output, /^INVALID_ARGUMENT .*--external:flotilla/)
    assert.deepEqual(files, [])
  })

  test(`${format}: openStore rejects with instructions`, async () => {
    const { output } = await run(format, "import { openStore } from 'flotilla'", roundTrip("openStore('data')"))
    assert.match(output, /--external:flotilla/)
  })

  test(`${format}: the HTTP and native clients work`, async (t) => {
    const { cluster, transport } = await settings()
    const listen = `127.0.0.1:${await freePort()}`
    const store = await startStore({ cluster, transport, store: { dir: path.join(root, format) }, gateway: { listen } })
    t.after(() => store.close())
    for (const [entry, url] of [
      ['flotilla/client', `http://${listen}`],
      ['flotilla', `http://${listen}`],
      ['flotilla', transport.servers[0]],
    ]) {
      const { output } = await run(format, `import { connect } from '${entry}'`, roundTrip(`connect('${url}')`))
      assert.equal(output, 'v', `${entry} at ${url}`)
    }
  })

  test(`${format}: parts that load on first use work side by side, and leave no global require`, async () => {
    const body = `await new Promise((resolve) => setTimeout(resolve))
      const failure = connect('nats://127.0.0.1:${await freePort()}').catch((error) => error.code)
      const db = await openStore('data', { engine: 'memory', gateway: { allowAnonymous: true } })
      const cluster = await createCluster({ stores: 1, shards: 1 })
      const found = [await failure, (await db.fetch(new Request('http://localhost/livez'))).status, (await cluster.admin.stores()).length]
      await Promise.all([db.close(), cluster.close()])
      return [...found, 'require' in globalThis].join()`
    const { output } = await run(format, "import { connect, createCluster, openStore } from 'flotilla'", body)
    assert.equal(output, 'UNAVAILABLE,200,1,false')
  })

  test(`${format}: a store reports its release without package.json`, async () => {
    const body = `const db = await createCluster({ stores: 1, shards: 1 })
      return (await db.admin.stores().finally(() => db.close()))[0].version`
    assert.equal((await run(format, "import { createCluster } from 'flotilla'", body)).output, RELEASE)
  })

  test(`${format}: each server entry point loads and leaves no global require`, async () => {
    const body = "await null; return [Object.keys(all).length > 0, 'require' in globalThis].join()"
    for (const entry of ['flotilla', 'flotilla/level', 'flotilla/testing'])
      assert.equal((await run(format, `import * as all from '${entry}'`, body)).output, 'true,false', entry)
  })
}

test('createCluster rejects with instructions before it creates a file, unless it needs no workers', async () => {
  const start = (options: string) =>
    run('cjs', "import { createCluster } from 'flotilla'", roundTrip(`createCluster(${options})`), ['classic-level'])
  const { output, files } = await start("{ dir: 'data' }")
  assert.match(output, /^INVALID_ARGUMENT .*--external:flotilla/)
  assert.deepEqual(files, [])
  assert.equal((await start('{ shards: 1 }')).output, 'v')
})

test('flotilla start fails if the installation lacks the worker script', async (t) => {
  cpSync(path.join(ROOT, 'dist/tools'), path.join(modules, 'flotilla/dist/tools'), { recursive: true })
  const script = 'dist/library/workers/snapshot-worker.js'
  rmSync(path.join(modules, 'flotilla', script))
  t.after(() => cpSync(path.join(ROOT, script), path.join(modules, 'flotilla', script)))
  const config = { ...(await settings()), gateway: { listen: `127.0.0.1:${await freePort()}` } }
  writeFileSync(path.join(project, 'flotilla.yaml'), JSON.stringify(config))
  const words = [path.join(modules, 'flotilla/dist/tools/flotilla.js'), 'start', '-c', 'flotilla.yaml']
  const started = promisify(execFile)(process.execPath, words, { cwd: project, timeout: 60_000 })
  await assert.rejects(started, { stderr: /worker\.js is missing/ })
})

test('openStore works in a CommonJS bundle that finds classic-level through NODE_PATH', async () => {
  const body = roundTrip("openStore('data')")
  assert.equal((await run('cjs', "import { openStore } from 'flotilla'", body, ['classic-level'])).output, 'v')
})
