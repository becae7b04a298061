/** Every client returns private copies of data, and rejects invalid arguments before sending anything. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { describe, it } from 'node:test'
import type { Client } from '../../src/client/index.ts'
import { connect, createCluster, openStore } from '../../src/embed/index.ts'
import { FlotillaError } from '../../src/protocol/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { startHarness } from '../support/gateway/harness.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const directory = temporaryDirectory()

/** Bypasses type checking, like a JavaScript caller. */
type Loose = { readonly [method: string]: (...values: readonly unknown[]) => Promise<unknown> }

async function codeOf(call: () => Promise<unknown>): Promise<string> {
  try {
    await call()
  } catch (error) {
    assert.ok(error instanceof FlotillaError, String(error))
    assert.equal(error.outcome, 'none')
    return error.code
  }
  return 'done'
}

/** Ignoring any of these would turn the call into an unconditional write. */
function misusedConditions(loose: Loose): Readonly<Record<string, () => Promise<unknown>>> {
  const wrong = [
    ...[1, 'true', null, undefined, {}, []].map((ifAbsent) => ({ ifAbsent })),
    ...['1', '', null, undefined, true, -1, 1.5, 2 ** 53, Number.NaN, 5n].map((ifRevision) => ({ ifRevision })),
    { ifRevision: 0, ifAbsent: true },
  ]
  const calls = wrong.flatMap((condition) => {
    const [name, value] = Object.entries(condition).at(-1) ?? []
    const what = `${name} ${typeof value} ${String(value)}`
    const put = { op: 'put', key: 'a', value: 'x', ...condition }
    return [
      [`a put with ${what}`, async () => loose.put?.('a', 'x', condition)],
      [`a delete with ${what}`, async () => loose.del?.('a', condition)],
      [`an operation with ${what}`, async () => loose.batch?.([put])],
      [`a delete of a batch with ${what}`, async () => loose.batch?.([{ op: 'delete', key: 'a', ...condition }])],
    ] as const
  })
  const put = { op: 'put', key: 'a', value: 'x' }
  return {
    ...Object.fromEntries(calls),
    'a condition of a whole batch': async () => loose.batch?.([put], { ifAbsent: true }),
    'a revision of a whole batch': async () => loose.batch?.([put], { ifRevision: 0 }),
    'a condition of a read': async () => loose.get?.('a', { ifRevision: 1 }),
    'a condition of a read in a batch': async () => loose.batch?.([{ op: 'get', key: 'a', ifRevision: 1 }]),
    'a condition that is inherited': async () => loose.put?.('a', 'x', Object.create({ ifabsent: true })),
  }
}

function misusedOptions(
  loose: Loose,
  scan: (options: object) => Promise<void>,
): Readonly<Record<string, () => Promise<unknown>>> {
  const put = { op: 'put', key: 'a', value: 'x' }
  return {
    'a time-out with a unit': async () => loose.get?.('a', { timeout: '5s' }),
    'a time-out that is text': async () => loose.put?.('a', 'x', { timeout: '5000' }),
    'a time-out without a name': async () => loose.put?.('a', 'x', 5000),
    'a signal without a name': async () => loose.get?.('a', new AbortController().signal),
    'no options': async () => loose.get?.('a', null),
    'a limit that is text': () => scan({ limit: '10' }),
    'a prefix that is a number': () => scan({ prefix: 5 }),
    'a bound that is null': () => scan({ start: null }),
    'a direction that is a number': () => scan({ reverse: 1 }),
    'a limit of a delete': async () => loose.del?.('a', { limit: 1 }),
    'a prefix of a delete': async () => loose.del?.('a', { prefix: 'a' }),
    'many keys at one moment': async () => loose.getMany?.(['a'], { atomic: true }),
    'a batch that is atomic by a number': async () => loose.batch?.([put], { atomic: 1 }),
    'a value of a delete': async () => loose.batch?.([{ op: 'delete', key: 'a', value: 'x' }]),
    'an operation by a name of every object': async () => loose.batch?.([{ op: 'toString', key: 'a' }]),
    'a trace that is a number': async () => loose.get?.('a', { traceparent: 5 }),
  }
}

/** Applications reuse one options object, with undefined members, across calls. */
async function checkPassedOn(client: Client): Promise<void> {
  const loose = client as unknown as Loose
  const common = { timeout: 2_500.5, traceparent: 'none\n', signal: undefined, consistency: 'stale', limit: undefined }
  const unset = { ...common, ttl: undefined, other: undefined }
  await loose.put?.('passed', '1', unset)
  await loose.put?.('passed', '2', { ...unset, ifAbsent: false, atomic: false })
  await loose.batch?.([{ op: 'put', key: 'passed', value: '3', ttl: undefined }], { ...unset, ifAbsent: false })
  assert.deepEqual(await loose.get?.('passed', unset), new Uint8Array(Buffer.from('3')))
  assert.equal(await loose.del?.('passed', unset), true)
}

/** `ifRevision: entry?.revision ?? 0` is a compare-and-swap that also covers absent keys. */
async function checkAbsentRevision(client: Client): Promise<void> {
  const write = async (value: string, revision: number): Promise<string> =>
    codeOf(() => client.put('lock', value, { ifRevision: revision }))
  assert.deepEqual([await write('A', 0), await write('B', 0)], ['done', 'PRECONDITION_FAILED'])
  const { revision = 0 } = (await client.getEntry('lock')) ?? {}
  assert.equal(await write('C', revision), 'done')
  assert.equal(await codeOf(() => client.del('lock', { ifRevision: 0 })), 'PRECONDITION_FAILED')
  const again = await client.batch([
    { op: 'put', key: 'lock', value: 'D', ifRevision: 0 },
    { op: 'put', key: 'other lock', value: 'D', ifRevision: 0 },
    { op: 'delete', key: 'other lock', ifRevision: 0 },
  ])
  assert.deepEqual(
    again.map(({ ok }) => ok),
    [false, true, false],
  )
  assert.deepEqual(await client.get('lock'), new Uint8Array(Buffer.from('C')))
  await client.batch(['lock', 'other lock'].map((key) => ({ op: 'delete', key })))
}

async function checkMisuse(client: Client): Promise<void> {
  const loose = client as unknown as Loose
  const scan = async (options: object): Promise<void> => {
    for await (const _ of client.scan(options)) assert.fail('nothing is stored')
  }
  const misused: Readonly<Record<string, () => Promise<unknown>>> = {
    'a key with half a pair': () => client.put('\ud800', 'x'),
    'a value with half a pair': () => client.put('a', 'x\udc00'),
    'a value with half a pair in a batch': () => client.batch([{ op: 'put', key: 'a', value: '\ud83d' }]),
    'a prefix with half a pair': () => scan({ prefix: '\ud800' }),
    'no key': async () => loose.get?.(),
    'a value that is a number': async () => loose.put?.('a', 5),
    'an unknown consistency': async () => loose.get?.('a', { consistency: 'eventual' }),
    'an unknown consistency of a scan': () => scan({ consistency: 'eventual' }),
    'an unknown consistency of many keys': async () => loose.getMany?.(['a'], { consistency: 'eventual' }),
    'keys that are no list': async () => loose.getMany?.('a'),
    'no operations': async () => loose.batch?.(),
    'an operation that is nothing': async () => loose.batch?.([null]),
    'an operation without a name': async () => loose.batch?.([{ key: 'a' }]),
    'a lifetime of nothing': () => client.put('a', 'x', { ttl: 0 }),
    'a lifetime that is too long': () => client.put('a', 'x', { ttl: 1_000_000_001 }),
    'a lifetime in parts of seconds': () => client.batch([{ op: 'put', key: 'a', value: 'x', ttl: 0.5 }]),
    'a lifetime as text': async () => loose.put?.('a', 'x', { ttl: '5' }),
    'a lifetime of a read': async () => loose.get?.('a', { ttl: 5 }),
    'a lifetime of a whole batch': async () => loose.batch?.([{ op: 'put', key: 'a', value: 'x' }], { ttl: 5 }),
    'a touch without a lifetime': async () => loose.touch?.('a', {}),
    'a touch without anything': async () => loose.touch?.('a'),
    'a touch in a batch without a lifetime': async () => loose.batch?.([{ op: 'touch', key: 'a' }]),
    'a touch with a value': async () => loose.batch?.([{ op: 'touch', key: 'a', ttl: 5, value: 'x' }]),
    'a misspelt condition': async () => loose.put?.('a', 'x', { ifabsent: true }),
    'a misspelt condition of a delete': async () => loose.del?.('a', { ifRevison: 5 }),
    'a misspelt condition in a batch': async () => loose.batch?.([{ op: 'delete', key: 'a', ifrevision: 1 }]),
    'a misspelt wish of a batch': async () => loose.batch?.([{ op: 'put', key: 'a', value: 'x' }], { atmic: true }),
    'a misspelt bound': () => scan({ prefx: 'a' }),
    'a signal that is none': async () => loose.get?.('a', { signal: {} }),
    'a time-out that is none': () => client.get('a', { timeout: Number.NaN }),
    ...misusedConditions(loose),
    ...misusedOptions(loose, scan),
  }
  for (const [what, call] of Object.entries(misused)) assert.equal(await codeOf(call), 'INVALID_ARGUMENT', what)
  const signal = AbortSignal.abort()
  assert.equal(await codeOf(() => client.put('a', 'x', { signal })), 'ABORTED')
  assert.equal(await codeOf(() => client.batch([{ op: 'put', key: 'a', value: 'x' }], { signal })), 'ABORTED')
  assert.equal(await codeOf(() => client.batch(new Array(1001).fill({ op: 'get', key: 'a' }))), 'BATCH_TOO_LARGE')
  assert.equal(await codeOf(() => client.getMany(new Array(1001).fill('a'))), 'BATCH_TOO_LARGE')
  await scan({})
  await checkPassedOn(client)
  await checkAbsentRevision(client)
  await client.put('a', 'pairs 🚢 are whole')
  await assert.rejects(client.put('a', 'x', { ifAbsent: true }), { code: 'PRECONDITION_FAILED', shard: 2 })
  await assert.rejects(client.del('a', { ifRevision: 999_999 }), { code: 'PRECONDITION_FAILED', shard: 2 })
}

/** Overwrites every returned buffer, and checks that the stored data is unchanged. */
async function checkOwnership(client: Client): Promise<void> {
  const mine = Buffer.from('stored')
  await client.put('k', mine)
  await client.batch([{ op: 'put', key: 'l', value: mine }])
  mine.fill(0)
  const answers: (Uint8Array | undefined)[] = []
  answers.push(await client.get('k'))
  const entry = await client.getEntry('k')
  answers.push(entry?.key, entry?.value, ...(await client.getMany(['k', 'l'])))
  for (const result of await client.batch([{ op: 'get', key: 'k' }])) answers.push(result.ok ? result.value : undefined)
  for await (const { key, value } of client.scan()) answers.push(key, value)
  for (const answer of answers) {
    assert.ok(answer !== undefined)
    // Results must be plain Uint8Arrays, not Buffers or views of a larger allocation.
    assert.equal(Object.getPrototypeOf(answer), Uint8Array.prototype)
    assert.equal(answer.buffer.byteLength, answer.byteLength)
    answer.fill(0xff)
  }
  const expected = new Uint8Array(Buffer.from('stored'))
  assert.deepEqual(await client.getMany(['k', 'l']), [expected, expected])
}

async function checkClose(client: Client): Promise<void> {
  let closed = 0
  await Promise.all([client.close().then(() => closed++), client.close().then(() => closed++)])
  assert.equal(closed, 2)
  assert.equal(await codeOf(() => client.get('a')), 'CLOSED')
}

describe('a client', () => {
  it('of one store in this process', async () => {
    const client = await openStore(path.join(directory, 'one'), { shards: 1 })
    await checkMisuse(client)
    await checkOwnership(client)
    await checkClose(client)
    const again = await openStore(path.join(directory, 'one'))
    assert.deepEqual(await again.get('k'), new Uint8Array(Buffer.from('stored')), 'what is on disk')
    await again.close()
  })

  it('of a cluster in this process', async () => {
    const client = await createCluster({ stores: 1, shards: 1 })
    await checkMisuse(client)
    await checkOwnership(client)
    await checkClose(client)
  })

  it('over NATS', async (t) => {
    const broker = `nats://127.0.0.1:${await freePort()}`
    await startStore(t, { 'transport.servers': broker, 'cluster.bootstrap.shards': '1' })
    const client = await connect(broker)
    await checkMisuse(client)
    await checkOwnership(client)
    await checkClose(client)
  })

  it('over HTTP', async (t) => {
    const { gateway } = await startHarness(t)
    const client = await connect(`http://${gateway.address}`)
    await checkMisuse(client)
    await checkOwnership(client)
    await checkClose(client)
  })
})

it('invalid open options are rejected before anything is created', async () => {
  for (const options of [
    { stores: 0 },
    { stores: 10 },
    { replicas: 0 },
    { replicas: 1.5 },
    { shards: 0 },
    { shards: 1e9 },
  ])
    assert.equal(await codeOf(() => createCluster(options)), 'INVALID_ARGUMENT', JSON.stringify(options))
  assert.equal(await codeOf(() => openStore(path.join(directory, 'none'), { shards: -1 })), 'INVALID_ARGUMENT')
  const loose = { openStore, createCluster, connect } as unknown as Loose
  const refused: Readonly<Record<string, () => Promise<unknown>>> = {
    'a misspelt option of a store': async () => loose.openStore?.(path.join(directory, 'none'), { shard: 4 }),
    'an engine that is none': async () => loose.openStore?.(path.join(directory, 'none'), { engine: 'memroy' }),
    'a directory that is a number': async () => loose.openStore?.(5),
    'a misspelt option of a cluster': async () => loose.createCluster?.({ directory: './data' }),
    'shards in words': async () => loose.createCluster?.({ shards: '4' }),
    'a misspelt option of a connection': async () => loose.connect?.('http://127.0.0.1:1', { tokn: 'x' }),
    'a misspelt authority': async () => loose.connect?.('https://127.0.0.1:1', { tls: { cafile: './ca.crt' } }),
    'a token that is a number': async () => loose.connect?.('http://127.0.0.1:1', { token: 5 }),
  }
  for (const [what, call] of Object.entries(refused)) assert.equal(await codeOf(call), 'INVALID_ARGUMENT', what)
  for (const url of ['', 'ftp://x', 'http://', 'http://a b', 'https://:80'])
    assert.equal(await codeOf(() => connect(url)), 'INVALID_ARGUMENT', url)
})
