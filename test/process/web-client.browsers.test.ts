/** `flotilla/client` and `flotilla/recipes`, bundled with esbuild's defaults and run across origins in Chromium. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import path from 'node:path'
import { test } from 'node:test'
import { build } from 'esbuild'
import { defineMachine, startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { CHROMIUM_ABSENT, findChromium, launchBrowser } from '../support/browser.ts'
import { SCENARIO_RESULT } from '../support/collection-scenario.ts'
import { ROOT } from '../support/places.ts'

const PROGRAM = `
  import { connect, FlotillaError } from 'flotilla/client'
  import { Collection, Counter, Queue } from 'flotilla/recipes'
  import { runScenario } from './test/support/collection-scenario.ts'
  globalThis.run = async (url) => {
    const db = (await connect(url, { token: 'secret', exactlyOnce: true })).namespace('web/')
    const bytes = Uint8Array.from({ length: 300000 }, (_, i) => i)
    await db.batch([{ op: 'put', key: bytes.subarray(0, 256), value: bytes }])
    const [stored] = await db.getMany([bytes.subarray(0, 256)])
    const watch = db.json().watch({ key: 'é' })
    await watch.next()
    await db.json().transact(async (tx) => tx.put('é', { seen: (await tx.get('é')) ?? null }, { ttl: 600 }))
    let event
    for await (event of watch) if (event.type === 'put') break
    await Promise.all(Array.from({ length: 50 }, () => new Counter(db, 'n').add()))
    await (await db.lock('lock', { ttl: 10 })).release()
    const queue = new Queue(db, 'jobs/')
    await queue.push('job')
    return {
      bytes: stored.join() === bytes.join(),
      event: event.value,
      hasTtl: (await db.getEntry('é')).expiresIn > 500,
      sum: await new Response(await db.get('n')).text(),
      job: new TextDecoder().decode((await queue.take({ ttl: 10 })).value),
      collection: await runScenario(db, Collection),
      result: await db.execute('double', 'k', 21),
      error: await db.put('n', '', { ifAbsent: true }).catch((error) => error instanceof FlotillaError && error.code),
    }
  }`

async function bundle(contents: string) {
  const { outputFiles, metafile } = await build({
    stdin: { contents, resolveDir: ROOT },
    bundle: true,
    minify: true,
    write: false,
    metafile: true,
    logLevel: 'error',
  })
  return { text: outputFiles[0]?.text ?? '', inputs: Object.keys(metafile.inputs).flatMap(sourcesOf) }
}

/** A file of the library is itself a bundle, whose source map lists its modules. */
function sourcesOf(input: string): string[] {
  if (!input.startsWith('dist/library/')) return [input]
  return (JSON.parse(readFileSync(path.join(ROOT, `${input}.map`), 'utf8')) as { sources: string[] }).sources
}

test('the client is under 120 KB, and neither it nor the recipes import server code', async (t) => {
  const { text } = await bundle("import * as client from 'flotilla/client'; globalThis.client = client")
  t.diagnostic(`${Buffer.byteLength(text)} bytes`)
  assert(text.length > 10_000 && Buffer.byteLength(text) < 120_000, `${text.length} bytes`)
  const allowed =
    /<stdin>|scenario\.ts$|eventsource-parser|@msgpack|\/src\/(base|client|http|recipes|protocol\/(calls|coordination|[\w-]*error))/
  assert.deepEqual(
    (await bundle(PROGRAM)).inputs.filter((input) => !allowed.test(input)),
    [],
  )
})

test('it works in Chromium with a restricted token', {
  skip: findChromium() === undefined && CHROMIUM_ABSENT,
}, async (t) => {
  const port = await freePort()
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<title>test</title>'))
  await once(site.listen(port, '127.0.0.1'), 'listening')
  t.after(() => site.close().closeAllConnections())
  const hash = `sha256:${createHash('sha256').update('secret').digest('hex')}`
  await using store = await startStore({
    cluster: { bootstrap: { stores: ['s1'] } },
    storage: { engine: 'memory' },
    transport: { servers: [`nats://127.0.0.1:${await freePort()}`], token: 'broker-secret' },
    gateway: {
      listen: `127.0.0.1:${await freePort()}`,
      cors: { origins: [`http://127.0.0.1:${port}`] },
      tokens: [{ name: 'web', hash, role: 'write', prefixes: ['web/'] }],
    },
    logger: { log() {} },
    machines: [
      defineMachine({ name: 'double', apply: (_tx, _key, value: number) => 2 * value }),
      defineMachine({ name: 'read', apply: (tx, _key, other: string) => tx.text().get(other) }),
    ],
  })
  await using browser = await launchBrowser(findChromium() ?? '')
  const page = await browser.newPage()
  await page.goto(`http://127.0.0.1:${port}`)
  await page.addScriptTag({ content: (await bundle(PROGRAM)).text })
  assert.deepEqual(await page.evaluate(`run('http://${store.address}')`), {
    bytes: true,
    event: { seen: null },
    hasTtl: true,
    sum: '50',
    job: 'job',
    collection: SCENARIO_RESULT,
    result: 42,
    error: 'PRECONDITION_FAILED',
  })
  const read = async (instance: string, key: string): Promise<number> => {
    const init = { method: 'POST', headers: { authorization: 'Bearer secret' }, body: JSON.stringify(key) }
    return (await fetch(`http://${store.address}/machines/read/${instance}`, init)).status
  }
  assert.deepEqual(
    [await read('web/a', 'web/n'), await read('web/a', 'other'), await read('other', 'web/n')],
    [200, 403, 403],
  )
})
