/** Faults, pauses, memory and retries of machines that share the store's thread. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineMachine, type Tx } from '../../src/client/index.ts'
import { LocalHost, toMachineTable } from '../../src/executor/index.ts'
import { decodeOutcome } from '../../src/protocol/index.ts'
import { systemClock } from '../../src/system/adapters.ts'
import { delay } from '../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

type Apply = (tx: Tx, key: string) => unknown

const MiB = 1024 * 1024
const machinesOf = (apply: Apply) => () => [defineMachine({ name: 'm', apply })]
const all = <T>(count: number, run: (i: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, i) => run(i)))

test('no promise of a transaction causes an unhandled rejection', async () => {
  const machines = machinesOf(async (tx) => {
    for (const view of [tx, tx.json(), tx.text()])
      void [view.get(''), view.getMany(['']), view.scan({ limit: -1 }).next(), view.get('late')]
    await tx.get('')
  })
  await TestCluster.with({ machines }, async ({ client }) => {
    for (const each of [client, client.namespace('n/')])
      await assert.rejects(each.execute('m', 'a', null), { reason: 'machine-fault' })
    await delay(100)
  })
})

test('a retry with reordered keys receives the stored code and details', async () => {
  let runs = 0
  const machines = machinesOf(() => Promise.reject({ code: 'X', details: [++runs] }))
  await TestCluster.with({ machines }, async ({ client }) => {
    const send = (command: unknown) => client.execute('m', 'a', command, { idempotencyKey: 'k' })
    await assert.rejects(send({ f: [1, { y: 1, x: 2 }], a: 2 }))
    const first = { message: 'X', applicationCode: 'X', details: [runs], reason: undefined }
    await assert.rejects(send({ a: 2, f: [1, { x: 2, y: 1 }] }), first)
    await assert.rejects(send({ a: 2, f: [{ x: 2, y: 1 }, 1] }), { code: 'IDEMPOTENCY_KEY_REUSED' })
  })
})

test('a receipt written by 0.3.0 is readable', () => {
  assert.deepEqual(decodeOutcome(Buffer.from('9301b0434f4d4d414e445f52454a4543544544a26e6f', 'hex')), {
    outcome: { kind: 'failure', code: 'COMMAND_REJECTED', message: 'no' },
    canonical: undefined,
  })
})

test('a pause does not count towards the time limit, but a loop of long computations does', async () => {
  for (const [pauses, kind] of [
    [1, 'result'],
    [100, 'failure'],
  ] as const) {
    let nowMs = 0
    const machines = machinesOf((tx) => {
      for (let i = 0; i < pauses; i++) {
        nowMs += 1_200
        tx.del('a')
      }
    })
    const host = new LocalHost(toMachineTable(machines()), { ...systemClock, nowMs: () => nowMs })
    const request = {
      kind: 'execute',
      shard: 0,
      rangeEpoch: 0,
      machine: 'm',
      key: 'a',
      command: '0',
      namespaceBytes: 0,
      prefixes: [],
      timeoutMs: 5_000,
      once: undefined,
    } as const
    const commands = [{ request, checksIncrements: false, verdict: undefined }]
    const { verdicts } = await host.evaluate(
      { instance: 'a', commands, durationMsMax: 100, outputBytesMax: MiB },
      { get: () => assert.fail(), page: () => assert.fail() },
    )
    assert.equal(verdicts[0]?.kind, kind)
  }
})

for (const access of ['reads', 'writes']) {
  test(`commands with large ${access} wait for memory`, async () => {
    let holders = 0
    let peak = 0
    const machines = machinesOf(async (tx, key) => {
      if (access === 'reads') await tx.get('large')
      else tx.put(key, new Uint8Array(MiB))
      peak = Math.max(peak, ++holders)
      await delay(100)
      holders--
      tx.del(key)
    })
    await TestCluster.with({ machines, memoryBytes: 32 * MiB }, async ({ client }) => {
      await client.put('large', new Uint8Array(MiB))
      await all(40, (i) => client.execute('m', `a${i}`, null, { timeout: 30_000 }))
      assert.ok(peak <= 9, `${peak} MiB were held`)
    })
  })
}

test('a scan continues across pages in both directions', async () => {
  const machines = machinesOf(async (tx, direction) => {
    let keys = ''
    for await (const { key } of tx.text().scan({ prefix: 'p', reverse: direction === 'down', limit: 6 })) keys += key[1]
    return keys
  })
  await TestCluster.with({ machines }, async ({ client }) => {
    await all(7, (i) => client.put(`p${i}`, new Uint8Array(MiB)))
    assert.equal(await client.execute('m', 'up', null), '012345')
    assert.equal(await client.execute('m', 'down', null), '654321')
  })
})

test('instances increment a total in another shard exactly once', async () => {
  const machines = machinesOf((tx, key) => {
    if (key.length === 2) tx.put(key, 'written')
    tx.increment('total')
  })
  await TestCluster.with({ machines }, async (cluster) => {
    const { client } = cluster
    const send = (i: number) => client.execute('m', `a${i}`, null, { idempotencyKey: 'k', timeout: 30_000 })
    await cluster.split(2, 'm')
    await cluster.settle(2)
    await send(0)
    await delay(3_000)
    const before = (await client.getEntry('total'))?.revision ?? 0
    await all(20, send)
    // A lock would have consumed a revision.
    assert.equal((await client.getEntry('total'))?.revision, before + 19)
    for (const store of ['s1', 's2', 's3']) await cluster.restart(store)
    await all(20, send)
    assert.deepEqual([await client.json().get('total'), await client.count({ prefix: 'a' })], [20, 10])
  })
})

test('concurrent gets of a command share one read, and their copies are limited', async (t) => {
  const machines = machinesOf(async (tx, count) =>
    (await all(Number(count), (i) => tx.get(i === 0 ? 'absent' : 'large'))).map((value) => value?.length ?? 0),
  )
  await TestCluster.with({ stores: 1, machines }, async (cluster) => {
    const { client } = cluster
    await client.put('large', new Uint8Array(MiB))
    const submitRead = t.mock.method(cluster.store('s1').loop, 'submitRead')
    assert.deepEqual(await client.execute('m', '20', null), [0, ...new Array(19).fill(MiB)])
    assert.equal(submitRead.mock.calls.filter((call) => call.arguments[1].request.kind === 'get').length, 1)
    await assert.rejects(client.execute('m', '1500', null), { code: 'BATCH_TOO_LARGE' })
  })
})
