/** `openStore` with the option `gateway`: the CLI, access rules, and cleanup. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import { parseBytes } from '../../src/config/index.ts'
import { defaultMemoryBytes } from '../../src/config/memory-limit.ts'
import { type FlotillaError, type OpenStoreOptions, openStore } from '../../src/index.ts'
import { diskSpaceOf } from '../../src/storage/disk/disk-space.ts'
import { defaultCacheBytes } from '../../src/storage/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { run } from '../support/cli/run.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const root = temporaryDirectory()

const LOOPBACK = { gateway: { listen: '127.0.0.1:0' } }
const listeners = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'TCPServerWrap').length

async function flotilla(address: string | undefined, ...words: string[]) {
  const { exitCode, stdout, stderr } = await run([...words, '-e', `http://${address}`, '-o', 'json'])
  assert.equal(exitCode, 0, stderr + stdout)
  return JSON.parse(stdout)
}

test('no port is opened without gateway.listen, and a mounted gateway needs an access rule', async () => {
  const dir = path.join(root, 'closed')
  const statusOf = async (gateway: OpenStoreOptions['gateway'] & object): Promise<number> => {
    await using db = await openStore(dir, { gateway })
    assert.deepEqual([listeners(), db.address], [0, undefined])
    return (await db.fetch(new Request('http://localhost/kv/k'))).status
  }
  const plain = await openStore(dir)
  await plain.put('k', 'v')
  assert.equal(listeners(), 0)
  await plain.close()
  assert.deepEqual([await statusOf({}), await statusOf({ allowAnonymous: true })], [403, 200])
})

test('cacheBytes sizes the record cache, whose hits and misses are exported', async () => {
  const dir = path.join(root, 'cached')
  for (const cacheBytes of [-1, 0.5, 2 ** 40])
    await assert.rejects(openStore(dir, { cacheBytes }), { code: 'INVALID_ARGUMENT' })
  const plain = await openStore(dir)
  await plain.put('k', 'v')
  await plain.close()
  const metricsOf = async (cacheBytes?: number): Promise<number[]> => {
    await using db = await openStore(dir, { ...LOOPBACK, ...(cacheBytes !== undefined && { cacheBytes }) })
    for (let i = 0; i < 5; i++) await db.get('k')
    const page = await (await fetch(`http://${db.address}/metrics`)).text()
    const names = ['limit_bytes', 'hits_total', 'misses_total']
    return names.map((name) => Number(new RegExp(`^storage_cache_${name}\\S* (\\d+)`, 'm').exec(page)?.[1]))
  }
  assert.deepEqual(await metricsOf(0), [0, 0, 5])
  assert.deepEqual(await metricsOf(1 << 20), [1 << 20, 4, 1])
  assert.deepEqual(await metricsOf(), [defaultCacheBytes(defaultMemoryBytes('embedded')), 4, 1])
})

test('the CLI backs up a running store, and restores it into another', async () => {
  const [first = '', second = '', backups = ''] = ['first', 'second', 'backups'].map((name) => path.join(root, name))
  const plain = await openStore(first, { shards: 3 })
  await Promise.all(Array.from({ length: 500 }, (_, i) => plain.put(`user/${i}`, `value ${i}`)))
  await plain.close()
  await using source = await openStore(first, LOOPBACK)
  await source.put('session', 'open', { ttl: 600 })
  assert.equal((await flotilla(source.address, 'backup', backups)).keys, 501)
  assert.deepEqual((await flotilla(source.address, 'status')).findings, [])
  await flotilla(source.address, 'check', 'ranges')
  const { events } = await flotilla(source.address, 'events', '--type', 'node_started')
  assert.equal(events.length, 1)
  assert.match(await (await fetch(`http://${source.address}/metrics`)).text(), /^flotilla_/m)
  assert.match(await (await fetch(`http://${source.address}/console`)).text(), /<html/)

  const target = await openStore(second, LOOPBACK)
  await flotilla(target.address, 'restore', backups)
  await target.close()
  await assert.rejects(fetch(`http://${target.address}/livez`))
  await using restored = await openStore(second)
  assert.deepEqual([await restored.count(), await restored.text().get('user/499')], [501, 'value 499'])
  assert.ok(((await restored.getEntry('session'))?.expiresIn ?? 0) > 0)
  assert.equal((await restored.admin.stores())[0]?.address, '')
})

test('tokens restrict the gateway, but not the application', async () => {
  const hash = `sha256:${createHash('sha256').update('secret').digest('hex')}`
  const tokens = [{ name: 'reader', hash, role: 'read' as const, prefixes: ['public/'] }]
  await using db = await openStore(path.join(root, 'tokens'), { gateway: { ...LOOPBACK.gateway, tokens } })
  await Promise.all([db.put('public/a', '1'), db.put('private/a', '2')])
  const statusOf = async (key: string, init: RequestInit = {}) =>
    (await fetch(`http://${db.address}/kv/${key}`, init)).status
  const headers = { authorization: 'Bearer secret' }
  assert.deepEqual(
    [
      await statusOf('public/a'),
      await statusOf('public/a', { headers }),
      await statusOf('private/a', { headers }),
      await statusOf('public/a', { headers, method: 'DELETE' }),
    ],
    [401, 200, 403, 403],
  )
})

test('invalid settings are rejected before the directory is created', async () => {
  const dir = path.join(root, 'invalid')
  for (const gateway of [
    { listen: '0.0.0.0:8080' },
    { port: 8080 },
    { tls: { certFile: path.join(root, 'missing.pem'), keyFile: path.join(root, 'missing.key') } },
    { listen: 8080 },
    { cors: { origins: ['*'] } },
    true,
    null,
  ])
    await assert.rejects(
      openStore(dir, { gateway: gateway as never }),
      { code: 'INVALID_ARGUMENT' },
      JSON.stringify(gateway),
    )
  await assert.rejects(openStore(dir, { gateway: {}, tracing: { otlp: 'collector' } }), { code: 'INVALID_ARGUMENT' })
  assert.equal(existsSync(dir), false)
})

test('a failed start releases the directory, and a locked directory opens no port', async (t) => {
  const dir = path.join(root, 'busy')
  const port = await freePort()
  const other = createServer()
  await new Promise<void>((resolve) => other.listen(port, '127.0.0.1', resolve))
  t.after(() => other.close())
  await assert.rejects(openStore(dir, { gateway: { listen: `127.0.0.1:${port}` } }), { code: 'EADDRINUSE' })
  await using _owner = await openStore(dir)
  const before = listeners()
  await assert.rejects(openStore(dir, LOOPBACK), { name: 'FlotillaError', code: 'STORE_LOCKED' })
  assert.ok(listeners() <= before)
})

test('after a fatal error, the port closes and calls report the cause', async () => {
  const dir = path.join(root, 'removed')
  const db = await openStore(dir, LOOPBACK)
  await db.put('k', 'v')
  rmSync(dir, { recursive: true })
  await assert.rejects(db.put('lost', 'v'))
  const hasCause = (error: FlotillaError): boolean => error.code === 'CLOSED' && error.cause instanceof Error
  await assert.rejects(db.close(), hasCause)
  await assert.rejects(db.get('k'), hasCause)
  await assert.rejects(fetch(`http://${db.address}/livez`))
})

test('config get prints the values in force, also after the store is reopened with other options', async () => {
  const dir = path.join(root, 'settings')
  const get = async (address: string | undefined, name: string): Promise<unknown[]> => {
    const { value, source } = await flotilla(address, 'config', 'get', name)
    return [value, source]
  }
  const memoryBytes = defaultMemoryBytes('embedded')
  {
    await using db = await openStore(dir, { ...LOOPBACK, splits: false })
    const expected = {
      'placement.split.bytes': [Number.MAX_SAFE_INTEGER, 'file'],
      'placement.split.opsPerSecond': [Number.MAX_SAFE_INTEGER, 'file'],
      'storage.compression': ['snappy', 'default'],
      'storage.cacheBytes': [defaultCacheBytes(memoryBytes), 'default'],
      'store.memoryBytes': [memoryBytes, 'default'],
      'transport.servers': [[], 'default'],
      'gateway.listen': ['127.0.0.1:0', 'file'],
    }
    for (const [name, shown] of Object.entries(expected)) assert.deepEqual(await get(db.address, name), shown, name)
    await flotilla(db.address, 'config', 'set', 'placement.split.bytes', '1GiB')
    assert.deepEqual(await get(db.address, 'placement.split.bytes'), [2 ** 30, 'cluster'])
    await flotilla(db.address, 'config', 'set', 'placement.split.bytes', 'null')
    assert.deepEqual(await get(db.address, 'placement.split.bytes'), expected['placement.split.bytes'])
  }
  await using db = await openStore(dir, { ...LOOPBACK, compression: 'none', cacheBytes: 0 })
  assert.deepEqual(await get(db.address, 'storage.compression'), ['none', 'file'])
  assert.deepEqual(await get(db.address, 'storage.cacheBytes'), [0, 'file'])
  await poll('the default split size is in force', 30_000, async () => {
    const [value, source] = await get(db.address, 'placement.split.bytes')
    return value === 96 * 2 ** 20 && source === 'default'
  })
})

test('a mounted gateway shows no listen address, and the memory engine no compression', async () => {
  await using db = await openStore(path.join(root, 'mounted'), { engine: 'memory', gateway: { allowAnonymous: true } })
  const response = await db.fetch(new Request('http://localhost/admin/config'))
  const shown = (await response.json()) as Record<string, { value: unknown }>
  assert.deepEqual([shown['gateway.listen']?.value, shown['storage.compression']?.value], [null, 'none'])
  const sizes = ['logBytes', 'segmentBytes', 'disk.reserve'].map((name) => shown[`storage.${name}`]?.value)
  assert.deepEqual(sizes, [2 ** 30, null, null])
})

test('config get prints the sizes that follow the disk', async () => {
  const dir = path.join(root, 'sizes')
  await using db = await openStore(dir, LOOPBACK)
  const get = async (name: string) => parseBytes((await flotilla(db.address, 'config', 'get', `storage.${name}`)).value)
  const { capacityBytes } = (await diskSpaceOf(dir)) ?? assert.fail()
  const logBytes = Math.min(2 ** 30, Math.floor(capacityBytes / 20))
  assert.equal(await get('logBytes'), logBytes)
  assert.equal(await get('segmentBytes'), Math.floor(logBytes / 16))
  assert.equal(await get('disk.reserve'), Math.min(2 ** 30, Math.round(capacityBytes / 10)))
})

test('config diff does not report the defaults that the store has chosen', async () => {
  await using db = await openStore(path.join(root, 'compared'), { ...LOOPBACK, cacheBytes: 0 })
  const file = path.join(root, 'compared.yaml')
  writeFileSync(file, 'store: { id: s1 }')
  for (const files of [[], [file]]) {
    const { differences } = await flotilla(db.address, 'config', 'diff', ...files)
    const names: string[] = differences.map(({ name }: { name: string }) => name)
    assert.deepEqual(
      names.filter((name) => /^storage\.|memoryBytes/.test(name)),
      ['storage.cacheBytes'],
    )
  }
})
