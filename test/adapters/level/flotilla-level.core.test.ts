/** Behaviour of `FlotillaLevel` beyond the abstract-level suite: limits, batches, prefixes and resource ownership. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, describe, it } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { FlotillaLevel } from '../../../src/adapters/level/index.ts'
import { LIMITS } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { openStore } from '../../../src/embed/index.ts'
import { FlotillaError } from '../../../src/protocol/index.ts'

const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-level-'))
let client: Client
before(async () => {
  // With an empty prefix, `0` and `z` are in different shards.
  client = await openStore(path.join(directory, 'shared'), { shards: 4 })
})
after(async () => {
  await client.close()
  rmSync(directory, { recursive: true, force: true })
})

const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString()
const puts = (keys: readonly string[]) => keys.map((key) => ({ type: 'put', key, value: key }) as const)
const numbered = (count: number) => Array.from({ length: count }, (_, i) => String(i).padStart(6, '0'))

/** Matches both the level code and the code of the cause. */
async function refuses(call: Promise<unknown>, code: string, cause: string): Promise<void> {
  await assert.rejects(call, (error: { readonly code?: string; readonly cause?: unknown }) => {
    assert.ok(error.cause instanceof FlotillaError, String(error))
    assert.deepEqual([error.code, error.cause.code], [code, cause])
    return true
  })
}

it('keeps a leading U+FEFF of keys and values, also in a sublevel', async () => {
  const root = new FlotillaLevel(client, { prefix: 'marks/' })
  for (const db of [root, root.sublevel('sub')] as FlotillaLevel[]) {
    await db.put('\ufeffkey', '\ufeffvalue')
    assert.equal(await db.get('\ufeffkey'), '\ufeffvalue')
    assert.deepEqual(await db.getMany(['\ufeffkey', 'key']), ['\ufeffvalue', undefined])
    assert.deepEqual(await db.iterator({ gte: 'a' }).all(), [['\ufeffkey', '\ufeffvalue']])
  }
})

describe('limits', () => {
  it('are reported with abstract-level codes', async () => {
    const db = new FlotillaLevel(client, { prefix: 'limits/' })
    const longest = 'k'.repeat(LIMITS.keyBytesMax - 'limits/'.length)
    await db.put(longest, 'x')
    assert.equal(await db.get(longest), 'x')
    await refuses(db.put(`${longest}k`, 'x'), 'LEVEL_INVALID_KEY', 'KEY_TOO_LARGE')
    await refuses(db.get(`${longest}k`), 'LEVEL_INVALID_KEY', 'KEY_TOO_LARGE')
    await refuses(db.put('k', 'x'.repeat(LIMITS.valueBytesMax + 1)), 'LEVEL_INVALID_VALUE', 'VALUE_TOO_LARGE')
    await refuses(db.batch(puts(numbered(LIMITS.atomicBatchOpsMax + 1))), 'LEVEL_NOT_SUPPORTED', 'BATCH_TOO_LARGE')
    const bare = new FlotillaLevel(client, { prefix: '' })
    await refuses(bare.put('', 'x'), 'LEVEL_INVALID_KEY', 'INVALID_ARGUMENT')
  })

  it('on key length do not apply to range bounds', async () => {
    const db = new FlotillaLevel(client, { prefix: 'bounds/' })
    const longest = 'k'.repeat(LIMITS.keyBytesMax - 'bounds/'.length)
    await db.batch(puts(['a', longest, 'z']))
    const beyond = `${longest}k`
    assert.deepEqual(await db.keys({ gt: longest }).all(), ['z'])
    assert.deepEqual(await db.keys({ gte: beyond }).all(), ['z'])
    assert.deepEqual(await db.keys({ lt: beyond }).all(), ['a', longest])
    assert.deepEqual(await db.keys({ lte: longest, reverse: true }).all(), [longest, 'a'])
    const iterator = db.keys()
    iterator.seek(beyond)
    assert.deepEqual(await iterator.all(), ['z'])
  })
})

describe('a batch', () => {
  it('can span shards, atomically or not', async () => {
    const db = new FlotillaLevel(client, { prefix: '' })
    const lenient = new FlotillaLevel(client, { prefix: '', atomic: false })
    const across = puts(['0 across', 'z across'])
    const deletions = across.map(({ key }) => ({ type: 'del', key }) as const)
    for (const writer of [db, lenient]) {
      await writer.batch(across)
      assert.deepEqual(await db.hasMany(['0 across', 'z across']), [true, true])
      await writer.batch(deletions)
      assert.deepEqual(await db.hasMany(['0 across', 'z across']), [false, false])
    }
  })

  it('that is not atomic may have any size, and the last operation on a key wins', async () => {
    const db = new FlotillaLevel(client, { prefix: 'large/' })
    const keys = numbered(2_500)
    await db.batch([...puts(keys), { type: 'put', key: '000000', value: 'again' }], { atomic: false })
    assert.equal(await db.get('000000'), 'again')
    assert.equal((await db.getMany(keys)).filter((value) => value !== undefined).length, 2_500)
    const value = 'x'.repeat(LIMITS.valueBytesMax)
    await db.batch(
      puts(['a', 'b', 'c', 'd', 'e', 'f']).map((put) => ({ ...put, value })),
      { atomic: false },
    )
    assert.deepEqual(
      (await db.getMany(['a', 'f'])).map((stored) => stored?.length),
      [value.length, value.length],
    )
    await db.clear({ gte: '000001', limit: 2_000 })
    assert.deepEqual(await db.keys({ limit: 2 }).all(), ['000000', '002001'])
    await db.clear()
    assert.deepEqual(await db.keys().all(), [])
  })

  it('that is partially written rejects with the number of written operations', async () => {
    const full = new FlotillaError({ code: 'DISK_FULL', message: 'the disk is full', outcome: 'none', retryable: true })
    const failing = Object.assign(Object.create(client) as Client, {
      batch: async (operations: readonly object[]) =>
        operations.map((_, i) => (i % 2 === 0 ? { ok: true } : { ok: false, error: full })),
    })
    const db = new FlotillaLevel(failing, { atomic: false })
    await assert.rejects(db.batch(puts(['a', 'b', 'c'])), {
      code: 'LEVEL_IO_ERROR',
      message: 'the disk is full; 2 operations were written before',
    })
  })
})

describe('keys', () => {
  it('are stored under the prefix and visible to other clients', async () => {
    const [one, two] = [new FlotillaLevel(client), new FlotillaLevel(client, { prefix: Uint8Array.of(0xff, 0xff) })]
    await client.put('level', 'below')
    await client.put('level0', 'above')
    await one.put('a', 'one')
    await one.sublevel('users').put('ada', 'two')
    await two.put('a', 'three')
    assert.equal(text(await client.get('level/a')), 'one')
    assert.equal(text(await client.get('level/!users!ada')), 'two')
    assert.deepEqual(await one.keys().all(), ['!users!ada', 'a'])
    assert.deepEqual(await two.iterator().all(), [['a', 'three']])
    await one.clear()
    await two.clear()
    assert.deepEqual([text(await client.get('level')), text(await client.get('level0'))], ['below', 'above'])
  })

  it('are read in order over many pages, from either end', async () => {
    const db = new FlotillaLevel(client, { prefix: 'pages/' })
    const keys = numbered(2_300)
    await db.batch(puts(keys), { atomic: false })
    assert.deepEqual(await db.keys().all(), keys)
    assert.deepEqual(await db.keys({ reverse: true }).all(), keys.toReversed())
    assert.deepEqual(await db.keys({ limit: 40 }).all(), keys.slice(0, 40))
    const iterator = db.iterator({ reverse: true, limit: 50 })
    await iterator.nextv(40)
    iterator.seek('000100')
    assert.deepEqual(
      (await iterator.all()).map(([key]) => key),
      keys.slice(91, 101).toReversed(),
    )
  })
})

describe('closing', () => {
  it('waits for pending operations and leaves the client open', async () => {
    const db = new FlotillaLevel(client, { prefix: 'closing/' })
    await db.put('a', 'x')
    const [value, put, page] = [db.get('a'), db.put('b', 'y'), db.iterator().next()]
    await db.close()
    assert.deepEqual([await value, await put, await page], ['x', undefined, ['a', 'x']])
    assert.equal(text(await client.get('closing/b')), 'y')
    await db.open()
    assert.equal(await db.get('b'), 'y')
    await db.close()
  })

  it('closes the client if closeClient is set', async () => {
    const own = await openStore(path.join(directory, 'own'))
    const db = new FlotillaLevel(own, { closeClient: true })
    await db.put('a', 'x')
    await db.close()
    await assert.rejects(own.get('level/a'), { code: 'CLOSED' })
    await db.open()
    await refuses(db.get('a'), 'LEVEL_DATABASE_NOT_OPEN', 'CLOSED')
  })
})

describe('a directory', () => {
  it('is locked by one database and keeps its data', async () => {
    const dir = path.join(directory, 'alone')
    const db = new FlotillaLevel<string, { n: number }>(dir, { valueEncoding: 'json' })
    await db.put('a', { n: 1 })
    const second = new FlotillaLevel(dir)
    await assert.rejects(
      second.open(),
      (error: { readonly code: string; readonly cause: { readonly code: string } }) => {
        assert.deepEqual([error.code, error.cause.code], ['LEVEL_DATABASE_NOT_OPEN', 'LEVEL_LOCKED'])
        return true
      },
    )
    await db.close()
    await second.open()
    assert.equal(await second.get('a'), '{"n":1}')
    await second.close()
  })

  it('that contains a level database is not modified', async () => {
    const dir = path.join(directory, 'before')
    const old = new ClassicLevel(dir)
    await old.put('a', 'x')
    await old.close()
    const files = readdirSync(dir)
    await assert.rejects(new FlotillaLevel(dir).open(), (error: Error) => /must be copied/.test(String(error.cause)))
    assert.deepEqual(readdirSync(dir), files)
  })

  it('must not be a URL or empty, and the prefix must be text or bytes', () => {
    for (const place of ['nats://127.0.0.1:4222', 'http://127.0.0.1:8080', '', undefined, {}])
      assert.throws(() => new FlotillaLevel(place as string), TypeError)
    for (const prefix of [5, null, []])
      assert.throws(() => new FlotillaLevel(client, { prefix: prefix as unknown as string }), TypeError)
  })
})
