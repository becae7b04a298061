/**
 * The client and the recipes in each supported runtime. With default options, a write whose response is lost takes effect
 * once and reports a true outcome.
 */
import assert from 'node:assert/strict'
import { execFile, spawn, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { request } from 'node:http'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { CHROMIUM_ABSENT, findChromium, launchBrowser } from '../support/browser.ts'
import { SCENARIO_RESULT } from '../support/collection-scenario.ts'
import { stall, startHarness } from '../support/gateway/harness.ts'
import { listen, requireHost, startMember, WITH_HOSTS } from '../support/hosts.ts'
import { ROOT } from '../support/places.ts'
import { findProxy, startProxy } from '../support/reverse-proxy.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const WITH_CHROMIUM = { skip: findChromium() === undefined && CHROMIUM_ABSENT }
const SCENARIO = `async (url) => {
  const db = await connect(url)
  const results = []
  for (const write of [
    () => db.increment('n', 5),
    () => db.put('new', 'v', { ifAbsent: true }).then(() => 'stored'),
    () => db.del('old'),
    () => db.deleteRange({ prefix: 'range/' }),
    () => db.execute('count', 'commands', null),
    () => db.batch([{ op: 'get', key: 'job' }, { op: 'delete', key: 'job' }], { atomic: true }),
    () => db.txn({
      if: [{ key: 'then', exists: false }],
      then: [{ op: 'increment', key: 'then' }],
      else: [{ op: 'increment', key: 'else' }],
    }),
  ]) {
    await db.scan({ prefix: 'drop-next' }).next()
    // Lets the connection become idle, because runtimes resend only on a reused one.
    await new Promise((resolve) => setTimeout(resolve, 20))
    results.push(await write().catch((error) => error.outcome))
  }
  await db.close()
  return results
}`
const RETRIED = [5, 'stored', true, 1, 'commands', 'unknown', 'unknown']
const UNKNOWN = RETRIED.map(() => 'unknown')

/** Runs the scenario through a relay that closes the connection instead of forwarding the response to each write. */
async function check(t: TestContext, expected: unknown[], run: (url: string) => Promise<unknown>): Promise<void> {
  const store = await startMember(t)
  for (const key of ['old', 'job', 'range/1']) await store.put(key, 'v')
  let isArmed = false
  let drops = 0
  const relay = await listen(t, async (incoming, outgoing) => {
    const { method, url, headers } = incoming
    if (method === 'GET') return void outgoing.setHeader('content-type', 'text/html').end()
    const body = await buffer(incoming)
    const isDropped = isArmed
    isArmed = body.includes('drop-next')
    request(`http://${store.address}${url}`, { method, headers, agent: false }, async (response) => {
      const bytes = await buffer(response)
      if (!isDropped) return void outgoing.writeHead(response.statusCode ?? 500, response.headers).end(bytes)
      drops++
      incoming.socket.destroy()
    }).end(body)
  })
  assert.deepEqual([await run(relay), drops], [expected, expected.length])
  const stored: Record<string, string> = {}
  for await (const { key, value } of store.text().scan()) stored[key] = value
  assert.deepEqual(stored, { n: '5', new: 'v', commands: '1', then: '1' })
}

function runIn(command: string[], entry: string, url: string): Promise<unknown> {
  const source = `import { connect } from './dist/library/${entry}'; console.log(JSON.stringify(await (${SCENARIO})('${url}')))`
  return evaluate(command, source)
}

async function evaluate([program = '', ...args]: string[], source: string): Promise<unknown> {
  const options = { cwd: ROOT, env: { ...process.env, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }, timeout: 60_000 }
  return JSON.parse((await promisify(execFile)(program, [...args, source], options)).stdout)
}

async function bundle(contents: string, format: 'esm' | 'iife'): Promise<string> {
  const { outputFiles } = await build({ stdin: { contents, resolveDir: ROOT }, bundle: true, write: false, format })
  return outputFiles[0]?.text ?? ''
}

async function runInChromium(url: string, scenario: string): Promise<unknown> {
  await using browser = await launchBrowser(findChromium() ?? '')
  const page = await browser.newPage()
  await page.goto(`${url}/livez`)
  await page.evaluate(await bundle(`import { connect } from 'flotilla/client'; globalThis.run = ${scenario}`, 'iife'))
  return await page.evaluate(`run('${url}')`)
}

const DENO_ARGS = ['eval', '--no-lock', '--cached-only']
const BUN_ARGS = ['--no-install', '-e']

for (const [name, command] of Object.entries({
  Deno: [process.env.DENO_BIN ?? 'deno', ...DENO_ARGS],
  Bun: [process.env.BUN_BIN ?? 'bun', ...BUN_ARGS],
  'the oldest Deno': [process.env.OLDEST_DENO_BIN ?? 'oldest-deno', ...DENO_ARGS],
  'the oldest Bun': [process.env.OLDEST_BUN_BIN ?? 'oldest-bun', ...BUN_ARGS],
})) {
  const skip = spawnSync(command[0] ?? '', ['--version']).status !== 0 && `SKIPPED: ${name} is not installed`
  // The main entry point needs a recent runtime.
  for (const entry of name.includes('oldest') ? ['client.js'] : ['client.js', 'index.js'])
    test(`${name} with ${entry}`, { skip }, (t) => check(t, RETRIED, (url) => runIn(command, entry, url)))

  test(`${name} runs the recipes, and keeps the default of a typed job`, { skip }, async (t) => {
    const store = await startMember(t)
    const file = path.join(temporaryDirectory(t), 'scenario.mjs')
    writeFileSync(file, await bundle("export * from './test/support/collection-scenario.ts'", 'esm'))
    const source = `
      import { z } from 'zod'
      import { connect } from './dist/library/client.js'
      import { Collection, Counter, Queue, Semaphore } from './dist/library/recipes.js'
      import { runScenario } from '${file}'
      const db = await connect('http://${store.address}')
      const schema = z.object({ key: z.string().default(() => crypto.randomUUID()) })
      const queue = new Queue(db, 'jobs', { maxAttempts: 2 }).json(schema)
      await queue.push({})
      const first = await queue.take({ ttl: 60 })
      await first.giveBack()
      const second = await queue.take({ ttl: 60, wait: 30000 })
      await (await new Semaphore(db, 'permits', { permits: 1, ttl: 60 }).acquire()).release()
      console.log(JSON.stringify({
        job: [first.value.key.length, second.value.key === first.value.key, await second.done()],
        sum: await new Counter(db, 'n').add(),
        collection: await runScenario(db, Collection),
      }))
      await db.close()`
    assert.deepEqual(await evaluate(command, source), { job: [36, true, true], sum: 1, collection: SCENARIO_RESULT })
  })
}

test('Chromium', WITH_CHROMIUM, (t) => check(t, RETRIED, (url) => runInChromium(url, SCENARIO)))

test('Node behind nginx', { skip: findProxy('nginx') === undefined && 'SKIPPED: nginx is not installed' }, (t) =>
  check(t, UNKNOWN, async (url) => {
    const proxy = await startProxy(t, 'nginx', Number(new URL(url).port))
    return await runIn([process.execPath, '--input-type=module', '-e'], 'index.js', proxy)
  }),
)

test("stalled calls do not use up a browser's six connections", WITH_CHROMIUM, async (t) => {
  const h = await startHarness(t, { limits: { drainMsMax: 100 } })
  stall(h, 'delete', 'scan')
  const scenario = `async (url) => {
    const db = (await connect(url)).text()
    let seen = ''
    for (let i = 0; i < 10; i++) {
      db.del('x', { timeout: 60000 })
      db.scan({ timeout: 60000 }).next()
      await db.put('k', String(i))
      seen += await db.get('k')
    }
    return seen
  }`
  assert.equal(await runInChromium(`http://${h.gateway.address}`, scenario), '0123456789')
})

test('20 stalled releases do not cause the loss of another lock in a browser', WITH_CHROMIUM, async (t) => {
  const store = await startMember(t)
  let stalled = 0
  const relay = await listen(t, async (incoming, outgoing) => {
    const { method, url, headers } = incoming
    if (method === 'GET') return void outgoing.setHeader('content-type', 'text/html').end()
    const body = await buffer(incoming)
    if (body.includes('/locks/release')) return void stalled++
    request(`http://${store.address}${url}`, { method, headers, agent: false }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode ?? 500, response.headers)),
    ).end(body)
  })
  const scenario = `async (url) => {
    const delay = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
    const db = await connect(url)
    const locks = await Promise.all(Array.from({ length: 20 }, (_, i) => db.lock('frozen' + i, { ttl: 60 })))
    const healthy = await db.lock('healthy', { ttl: 3 })
    for (const lock of locks) await Promise.race([lock.release(), delay(30)])
    await delay(8000)
    return healthy.isHeld
  }`
  assert.equal(await runInChromium(relay, scenario), true)
  assert.ok(stalled > 0, 'no release was stalled')
})

test('workerd serves concurrent requests with a client and a recipe created at module level', WITH_HOSTS, async (t) => {
  const store = await startMember(t)
  const directory = temporaryDirectory(t)
  const port = await freePort()
  const worker = `
    import { connect } from 'flotilla/client'
    import { Counter, Queue, Semaphore } from 'flotilla/recipes'
    const db = await connect('http://${store.address}')
    const [counter, queue] = [new Counter(db, 'n'), new Queue(db, 'jobs/'), new Semaphore(db, 'permits/', { permits: 2, ttl: 10 })]
    export default { async fetch() {
      await queue.push('job')
      await (await db.lock('lock/' + Math.random(), { ttl: 10 })).release()
      return Response.json(await counter.add())
    } }`
  writeFileSync(path.join(directory, 'worker.js'), await bundle(worker, 'esm'))
  writeFileSync(
    path.join(directory, 'config.capnp'),
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (
          modules = [(name = "worker", esModule = embed "worker.js")], compatibilityDate = "2025-01-01", globalOutbound = "db")),
        (name = "db", external = (address = "${store.address}", http = ()))],
      sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")]);`,
  )
  const child = spawn(requireHost('workerd').default, ['serve', 'config.capnp'], {
    cwd: directory,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  t.after(() => child.kill('SIGKILL'))
  const add = async (): Promise<number> => Number(await (await fetch(`http://127.0.0.1:${port}`)).text())
  assert.equal(await poll('workerd', 20_000, () => add().catch(() => undefined)), 1)
  const sums = await Promise.all(Array.from({ length: 20 }, add))
  assert.deepEqual(
    sums.sort((a, b) => a - b),
    Array.from({ length: 20 }, (_, i) => i + 2),
  )
})
