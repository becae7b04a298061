/**
 * Stores and clients under a test runner that replaces global constructors with those of another realm, as Jest does
 * with `Error`, and Vitest's jsdom environment with `Uint8Array`. Node's own Buffers and errors then fail `instanceof`.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { freePort } from '../../tools/dev/cluster/ports.ts'

Object.assign(globalThis, runInNewContext('({ Uint8Array, ArrayBuffer, Error })'))
const { connect, FlotillaError, openStore, startStore } = await import('../../src/index.ts')

const root = mkdtempSync(path.join(tmpdir(), 'flotilla-realms-'))
after(() => rmSync(root, { recursive: true, force: true }))

test('Buffers are keys, values and bounds on every transport', async () => {
  assert.equal(Buffer.alloc(1) instanceof Uint8Array, false)
  const broker = `nats://127.0.0.1:${await freePort()}`
  await using store = await startStore({
    cluster: { bootstrap: { stores: ['s1'], shards: 2 } },
    storage: { engine: 'memory' },
    transport: { servers: [broker] },
    gateway: { listen: `127.0.0.1:${await freePort()}` },
    logger: { log() {} },
  })
  await using http = await connect(`http://${store.address}`)
  await using nats = await connect(broker)
  for (const [index, db] of [store, http, nats].entries()) {
    const key = Buffer.of(0xff, index)
    const value = Buffer.alloc(100_000, 0x80 + index)
    await db.put(key, value)
    await db.transact(async (tx) => tx.namespace(key).put(key, (await tx.get(key)) ?? ''))
    await db.batch([{ op: 'put', key: Buffer.of(0xff, index, 0), value }])
    assert.equal((await db.txn({ if: [{ key, value }], then: [] })).succeeded, true)
    const isEqual: boolean[] = []
    for await (const entry of db.scan({ prefix: key })) isEqual.push(value.equals(entry.value))
    assert.deepEqual(isEqual, [true, true, true])
    await db.put('text', 'value')
    const [sum] = await db.batch([{ op: 'increment', key: 'sum' }])
    const { value: entry } = await db.scan({ prefix: 'text' }).next()
    const results = [await db.get(key), ...(await db.getMany(['text'])), sum?.ok && sum.value, entry.key, entry.value]
    for (const bytes of results) assert.equal(bytes instanceof Uint8Array, true)
    await assert.rejects(db.put(key, new Uint16Array(1) as never), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(db.put(key, { [Symbol.toStringTag]: 'Uint8Array' } as never), { code: 'INVALID_ARGUMENT' })
  }
})

test('a directory reopens with its data, and reports a second user', async () => {
  const dir = path.join(root, 'reopened')
  {
    await using db = await openStore(dir)
    await db.put(Buffer.from('key'), Buffer.from('value'))
    await assert.rejects(openStore(dir), (error) => error instanceof FlotillaError && error.code === 'STORE_LOCKED')
  }
  await using db = await openStore(dir)
  assert.equal(await db.text().get('key'), 'value')
})

test('a JSON view recognises the promises and dates of another realm', async () => {
  await using db = await openStore(root, { engine: 'memory' })
  const validate = runInNewContext(
    'async (value) => (value > 0 ? { value: 2 * value } : { issues: [{ message: "too small" }] })',
  )
  const view = db.json({ '~standard': { validate } })
  await view.put('k', 2)
  assert.equal(await view.get('k'), 4)
  await assert.rejects(view.put('k', 0), { code: 'INVALID_ARGUMENT' })
  await assert.rejects(db.json().put('k', runInNewContext('({ at: new Date(NaN) })')), { code: 'INVALID_ARGUMENT' })
})
