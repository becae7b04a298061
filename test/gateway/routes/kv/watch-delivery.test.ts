/** Delivery to many HTTP watches: shared encodings, time slices, and watches whose token does not fit in an id. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Clock, MemoryPool } from '../../../../src/base/index.ts'
import { fetchWire } from '../../../../src/client/http/transport/index.ts'
import { HttpClient } from '../../../../src/client/index.ts'
import { startGateway } from '../../../../src/features/index.ts'
import { type ChangeData, ChangeEncoder } from '../../../../src/gateway/encoding/change-encoder.ts'
import { WriteScheduler } from '../../../../src/gateway/http/write-scheduler.ts'
import { systemClock } from '../../../../src/system/adapters.ts'
import { TestCluster } from '../../../support/cluster/test-cluster.ts'

const POOL_BYTES = 8 * 1024 * 1024
const OPTIONS = { stores: 1, placement: { schedulers: [] } }

/** Runs `use` with a client of a gateway that is mounted on the cluster's router. */
async function withClient(
  cluster: TestCluster,
  use: (client: HttpClient, memory: MemoryPool) => Promise<void>,
): Promise<void> {
  const { clock, random, logger } = cluster.store('s1').options
  const readiness = () => ({ ready: true, reasons: [] })
  const options = { listen: undefined, allowAnonymous: true, storeId: 's1', version: '0', readiness }
  const memory = new MemoryPool(POOL_BYTES, clock)
  const gateway = await startGateway({ ...options, router: cluster.router, clock, random, logger, memory })
  const wire = fetchWire(async (url, init) => await gateway.fetch(new Request(url, init)))
  const client = new HttpClient('http://localhost', { wire })
  await use(client, memory).finally(() => client.close().then(() => gateway.close()))
}

test('a change is encoded once for all watches, including those that scan', (t) =>
  TestCluster.with(OPTIONS, (cluster) =>
    withClient(cluster, async (client) => {
      const stringify = t.mock.method(JSON, 'stringify').mock
      const encodedChars = (): number =>
        stringify.calls.reduce((sum, { result = '' }) => sum + (result.includes('~~~') ? result.length : 0), 0)
      const watches = Array.from({ length: 10 }, (_, i) => client.watch(i % 2 === 0 ? { key: 'k' } : { prefix: 'k' }))
      await Promise.all(watches.map((watch) => watch.next()))
      for (const bytes of [1_000, 200_000]) {
        const value = Buffer.alloc(bytes, '~')
        stringify.resetCalls()
        await cluster.client.put('k', value)
        const scanning = client.watch({ key: 'k', initial: true })
        for (const watch of [...watches, scanning]) {
          const { value: event } = await watch.next()
          assert.ok(event?.type === 'put' && value.equals(event.value))
        }
        await scanning.return?.()
        assert.equal(Math.round(encodedChars() / bytes), 1)
      }
    }),
  ))

test('stalled watches stay within the memory budget, and another one receives every change', () =>
  TestCluster.with(OPTIONS, (cluster) =>
    withClient(cluster, async (client, memory) => {
      const [reading = assert.fail(), ...stalled] = Array.from({ length: 60 }, () => client.watch({ key: 'k' }))
      await Promise.all([reading, ...stalled].map((watch) => watch.next()))
      let peakBytes = 0
      for (let i = 0; i < 8; i++) {
        await cluster.client.put('k', Buffer.alloc(300_000, `${i}`))
        let event = (await reading.next()).value
        while (event?.type === 'progress') event = (await reading.next()).value
        assert.ok(event?.type === 'put' && Buffer.alloc(300_000, `${i}`).equals(event.value))
        peakBytes = Math.max(peakBytes, memory.usedBytes)
      }
      assert.ok(peakBytes > POOL_BYTES / 2 && peakBytes < 2 * POOL_BYTES, `${peakBytes} bytes`)
    }),
  ))

function changeOf(revision: number, value: Uint8Array): ChangeData {
  return { key: 'k', revision, value, previous: undefined, expired: undefined }
}

function textOf(encoded: ReturnType<ChangeEncoder['encode']>, chunksMax = Number.POSITIVE_INFINITY): string {
  if (typeof encoded === 'string') return encoded
  let text = ''
  for (let count = 0; count < chunksMax; count++) {
    const chunk = encoded.next()
    if (chunk.done === true) break
    text += Buffer.from(chunk.value).toString()
  }
  return text
}

test('a revision that is used again is encoded with its own value', () => {
  const encoder = new ChangeEncoder(systemClock, 1 << 24)
  for (const length of [1, 100_000])
    for (const value of ['a'.repeat(length), 'b'.repeat(length)])
      assert.equal(JSON.parse(textOf(encoder.encode(changeOf(7, Buffer.from(value)), true))).value, value)
})

test('a stalled stream completes a change whose encoding the cache has dropped', () => {
  const encoder = new ChangeEncoder(systemClock, 1 << 21)
  const value = Array.from({ length: 40_000 }, (_, i) => `€${i}`).join()
  const encode = (revision: number) => encoder.encode(changeOf(revision, Buffer.from(value)), true)
  const firstChunk = (): unknown => (encode(1) as Iterator<unknown>).next().value
  const [stalled, cached] = [encode(1), firstChunk()]
  const head = textOf(stalled, 2)
  assert.ok(firstChunk() === cached)
  for (let revision = 2; revision < 8; revision++) textOf(encode(revision))
  assert.ok(firstChunk() !== cached, 'the cache has exceeded its limit')
  assert.equal(JSON.parse(head + textOf(stalled)).value, value)
})

test('streams take turns in slices that last as long as the work between them, from 2 to 10 ms', () => {
  let nowMs = 0
  const pending: (() => void)[] = []
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => 0,
    after: () => assert.fail(),
    soon: (run) => pending.push(run),
  }
  const scheduler = new WriteScheduler(clock)
  let written = ''
  for (const name of 'abc') {
    let left = 7
    const writeOnce = (): boolean => {
      nowMs++
      written += name
      return --left > 0
    }
    scheduler.schedule({ writeOnce })
  }
  for (const otherWorkMs of [0, 5, 100, 100]) {
    nowMs += otherWorkMs
    pending.shift()?.()
    written += ' '
  }
  assert.deepEqual([written, pending.length], ['ab cabca bcabcabcab cabc ', 0])
})

test('a watch continues when its token no longer fits, and resuming from such an event fails or rescans', () =>
  TestCluster.with(OPTIONS, (cluster) =>
    withClient(cluster, async (client) => {
      const watch = client.watch()
      const first = (await watch.next()).value?.token ?? ''
      const keys = [...'bcdefg'].map((letter) => letter.repeat(900))
      await cluster.split(2, ...keys)
      // Neighbouring shards with equal revisions would share a position.
      const written = keys.flatMap((key, i) => (i % 2 === 0 ? [key] : [key, key]))
      const heard: string[] = []
      let token = ''
      for (const key of [...written, 'a']) {
        await cluster.client.put(key, 'v')
        let event = (await watch.next()).value
        while (event?.type === 'progress') event = (await watch.next()).value
        assert.ok(event?.type === 'put' && event.token.length <= 4_096)
        heard.push(Buffer.from(event.key).toString())
        token = event.token
      }
      assert.deepEqual(heard, [...written, 'a'])
      for (const each of [client, cluster.client])
        await assert.rejects(each.watch({ from: token }).next(), {
          code: 'INVALID_ARGUMENT',
          reason: 'too-many-shards',
        })
      assert.equal((await client.watch({ from: first }).next()).value?.type, 'put')
      for (const each of [client, cluster.client]) {
        const again: string[] = []
        for await (const event of each.watch({ from: token, initial: true })) {
          again.push(event.type === 'put' ? Buffer.from(event.key).toString() : event.type)
          if (event.type === 'synced') break
        }
        assert.deepEqual(again, ['restart', 'a', ...keys, 'synced'])
      }
    }),
  ))
