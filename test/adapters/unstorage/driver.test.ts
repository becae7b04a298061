/** The unstorage driver, used through unstorage. */
// Runs in a process of its own: `temporaryStore` registers a top-level hook.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { createStorage, snapshot } from 'unstorage'
import flotillaDriver from '../../../src/adapters/unstorage/index.ts'
import { openStore } from '../../../src/embed/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { temporaryStore } from '../support.ts'

const client = await temporaryStore()
const INVALID = { code: 'INVALID_ARGUMENT' }

test('reads and removes items that were stored directly', async () => {
  await client.put('unstorage/config:theme', '{"dark":true}')
  const storage = createStorage({ driver: flotillaDriver({ client }) })
  const read = () => Promise.all([storage.hasItem('config/theme'), storage.getItem('config/theme')])
  assert.deepEqual(await read(), [true, { dark: true }])
  await storage.removeItem('config:theme')
  assert.deepEqual(await read(), [false, null])
})

test('raw items keep their bytes, and do not break a snapshot', async () => {
  const storage = createStorage({ driver: flotillaDriver({ client, base: 'raw/' }) })
  await storage.setItemRaw('k', Uint8Array.of(0, 255))
  assert.deepEqual([...(await storage.getItemRaw('k'))], [0, 255])
  assert.equal(await storage.getItemRaw('absent'), null)
  assert.deepEqual(Object.keys(await snapshot(storage, '')), ['k'])
})

test('mounts list and clear only their own keys, and leave the client open', async () => {
  const storage = createStorage()
  for (const name of ['é', 'éb']) storage.mount(name, flotillaDriver({ client, base: `${name}/` }))
  await storage.setItems(['é:x:1', 'é:xy', 'éb:x:1'].map((key) => ({ key, value: 1 })))
  assert.deepEqual(await storage.getKeys('é:x'), ['é:x:1'])
  await storage.clear('é')
  assert.deepEqual(await storage.getKeys(), ['éb:x:1'])
  await storage.dispose()
  assert.equal(await client.text().get('éb/x:1'), '1')
})

test("an item's TTL overrides the default", async () => {
  const storage = createStorage({ driver: flotillaDriver({ client, base: 'ttl/', ttl: 3_600 }) })
  for (const [ttl, hours] of [[undefined, 1], [7_200.5, 2], [0], [Number.POSITIVE_INFINITY]]) {
    await storage.setItem('k', 1, { ttl })
    const { expiresIn } = (await client.getEntry('ttl/k')) ?? assert.fail()
    assert.equal(expiresIn && Math.round(expiresIn / 3_600), hours)
  }
  await assert.rejects(storage.setItem('k', 1, { ttl: '1h' }), INVALID)
})

test('rejects a missing client and unknown options', () => {
  assert.throws(() => flotillaDriver(client as never), INVALID)
  assert.throws(() => flotillaDriver({ client, prefix: 'a/' } as never), INVALID)
})

test('a JSON mount of Nitro connects on first use with its token, and dispose closes the client', async (t) => {
  const token = 'a-token-for-the-unstorage-driver'
  const hash = `sha256:${createHash('sha256').update(token).digest('hex')}`
  const gateway = { listen: '127.0.0.1:0', tokens: [{ name: 'app', role: 'write' as const, hash }] }
  await using db = await openStore(temporaryDirectory(t), { engine: 'memory', gateway })
  const url = `http://${db.address}`
  const requests = t.mock.method(globalThis, 'fetch')
  const driver = flotillaDriver({ driver: 'flotilla/unstorage', url, token, base: 'app/' })
  const storage = createStorage().mount('db', driver)
  await storage.dispose()
  assert.equal(requests.mock.callCount(), 0)

  await storage.setItem('db:theme', { dark: true })
  assert.equal(await db.text().get('app/theme'), '{"dark":true}')
  const opened = driver.getInstance()
  assert.deepEqual(await storage.getKeys('db'), ['db:theme'])
  assert.equal(driver.getInstance(), opened)
  await storage.dispose()
  await assert.rejects(opened.get('app/theme'), { code: 'CLOSED' })
  assert.deepEqual(await storage.getItem('db:theme'), { dark: true })
  await storage.dispose()

  const anonymous = flotillaDriver({ url })
  await assert.rejects(anonymous.getItem('theme'), { code: 'UNAUTHENTICATED' })
  await anonymous.dispose()
})

test('rejects a url that is not that of a gateway, and a client with a url or a token', () => {
  const url = 'http://127.0.0.1:8080'
  const urls = ['', 'nats://127.0.0.1:4222', './data', 'http://ada:secret@127.0.0.1', null, 8080]
  const others = [{ client, url }, { client, token: 't' }, { token: 't' }, { url, token: 1 }, undefined]
  for (const options of [...urls.map((each) => ({ url: each })), ...others])
    assert.throws(() => flotillaDriver(options as never), INVALID)
})
