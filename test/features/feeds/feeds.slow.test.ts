/** Change feeds: subject encoding, checkpoints and publisher failover. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { connect as connectNats } from 'nats'
import { silentLogger } from '../../../src/base/index.ts'
import { startBroker } from '../../../src/broker/index.ts'
import { HttpClient } from '../../../src/client/index.ts'
import { type FeedSetting, loadConfig } from '../../../src/config/index.ts'
import { type Feed, messageOf, subjectText } from '../../../src/features/feeds/job/feed.ts'
import { feedsOf } from '../../../src/features/feeds/job/start-feeds.ts'
import { type RunningNode, startNode } from '../../../src/node/index.ts'
import type { Router, WatchEvent } from '../../../src/router/index.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { DeliveryError, type Publisher } from '../../../src/transport/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../tools/dev/cluster/ports.ts'

const WAIT_MS = 60_000

/** Decodes a subject as a consumer would. */
function keyOf(text: string): string {
  const parts = text.split('.').map((part) => (part === '=' ? '' : part))
  return parts
    .map((part) => part.replace(/=(..)/g, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16))))
    .join('/')
}

test('every key maps reversibly to a distinct, valid subject', async () => {
  assert.equal(subjectText('order/1'), 'order.1')
  assert.equal(subjectText('/a.b//ü*/'), '=.a=2Eb.=.=FC=2A.=')
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 30 }), (bytes) => {
      const key = String.fromCharCode(...bytes)
      const text = subjectText(key)
      assert.match(text, /^[A-Za-z0-9_=-]+(\.[A-Za-z0-9_=-]+)*$/)
      assert.equal(keyOf(text), key)
    }),
  )
})

test('uses headers for keys and values that do not fit', () => {
  const change = { type: 'put', key: 'k', revision: 4, value: new Uint8Array(2_000), token: '' } as const
  assert.equal(messageOf('s', change, 10_000)?.payload.length, 2_000)
  const announced = messageOf('s', change, 1_000)
  assert.deepEqual([announced?.payload.length, announced?.headers['Flotilla-Value-Bytes']], [0, '2000'])
  const long = messageOf('s', { ...change, key: 'x'.repeat(4_096) }, 100_000)
  assert.deepEqual([long?.subject, long?.headers['Flotilla-Key']?.length], ['s.=', 4_096])
  assert.equal(messageOf('s', { type: 'progress', token: '' }, 1_000), undefined)
})

/** A restartable publisher with persistent keys and injected changes. */
class Publishing {
  readonly published: string[] = []
  isFailing = false
  readonly #feeds: Feed[]
  readonly #watches: { say: (events: readonly WatchEvent[] | undefined) => void; readonly from: string | undefined }[] =
    []

  constructor(keys: Map<string, string>, settings: readonly FeedSetting[]) {
    const written = (kind: 'put' | 'touch' | 'delete') => async () => ({ result: { kind, revision: 1, found: true } })
    const router = {
      get: async (key: string) => {
        const value = keys.get(key)
        return { found: value === undefined ? undefined : { value: Buffer.from(value), revision: 1 } }
      },
      put: async (key: string, value: Uint8Array) => {
        keys.set(key, Buffer.from(value).toString())
        return written('put')()
      },
      touch: written('touch'),
      delete: written('delete'),
      watch: ({ from }: { readonly from?: string }) => {
        const told: (readonly WatchEvent[] | undefined)[] = []
        let wake = (): void => {}
        const say = (events: readonly WatchEvent[] | undefined): void => {
          told.push(events)
          wake()
        }
        this.#watches.push({ say, from })
        const next = async (): Promise<readonly WatchEvent[] | undefined> => {
          while (told.length === 0) await new Promise<void>((resolve) => (wake = resolve))
          return told.shift()
        }
        return { next, close: () => say(undefined) }
      },
    }
    const publisher: Publisher = {
      payloadBytesMax: 1_000_000,
      deliver: async (_, messages) => {
        if (this.isFailing) throw new DeliveryError('UNAVAILABLE', 'lost')
        this.published.push(...messages.map(({ subject }) => subject))
      },
      close: async () => {},
    }
    // Simulates a newly started process.
    const startedMs = performance.now()
    const clock = { ...systemClock, nowMs: () => performance.now() - startedMs }
    const common = { router: router as unknown as Router, clock, logger: silentLogger, publisher, owner: 'one' }
    this.#feeds = feedsOf(settings, common)
    for (const feed of this.#feeds) feed.start()
  }

  /** The positions from which the feed's watch resumed. */
  begun(place: number): Promise<{ readonly from: string | undefined }> {
    return poll('it listens', WAIT_MS, () => this.#watches[place])
  }

  say(place: number, ...events: WatchEvent[]): void {
    this.#watches[place]?.say(events)
  }

  async stop(): Promise<void> {
    await Promise.all(this.#feeds.map((feed) => feed.stop()))
  }
}

function putOf(key: string, token: string): WatchEvent {
  return { type: 'put', key, revision: 7, value: new Uint8Array(1), token }
}

const ORDERS = { name: 'orders', prefix: '', subject: 'orders' }
const MAILS = { name: 'mails', prefix: '', subject: 'mails' }

test('a feed checkpoints its start position, so that a successor misses nothing', async () => {
  const keys = new Map<string, string>()
  const process = new Publishing(keys, [ORDERS])
  await process.begun(0)
  process.say(0, putOf('early', 't1'), { type: 'progress', token: 't2' })
  await poll('it is written down', 2_000, () => keys.get('flotilla/feeds/orders') === 't2')
  assert.deepEqual(process.published, [])
  await process.stop()
})

test('the checkpoint covers only delivered changes, and a failure is recorded until delivery resumes', async () => {
  const keys = new Map([['flotilla/feeds/orders', 'o1']])
  const health = () => JSON.parse(keys.get('flotilla/feeds/orders/health') ?? '{}')
  const process = new Publishing(keys, [ORDERS])
  await process.begun(0)
  process.say(0, putOf('a', 'o2'))
  await poll('the change is published', WAIT_MS, () => process.published.length === 1)
  process.isFailing = true
  process.say(0, putOf('b', 'o3'))
  assert.equal((await process.begun(1)).from, 'o2')
  assert.equal(health().error.code, 'UNAVAILABLE')
  process.isFailing = false
  process.say(1, putOf('b', 'o3'))
  await poll('the failure is cleared', WAIT_MS, () => health().error === null)
  await process.stop()
  assert.deepEqual([process.published, keys.get('flotilla/feeds/orders')], [['orders.a', 'orders.b'], 'o3'])
})

test('no feed publishes checkpoint keys, which would cause a loop', async () => {
  const keys = new Map([
    ['flotilla/feeds/orders', 'o1'],
    ['flotilla/feeds/mails', 'm1'],
  ])
  const process = new Publishing(keys, [ORDERS, MAILS])
  await process.begun(1)
  process.say(0, putOf('flotilla/feeds/mails', 'o2'), putOf('flotilla/feeds/mails/lock', 'o3'), putOf('a', 'o4'))
  await poll('the change is published', 2_000, () => process.published.length > 0)
  assert.deepEqual(process.published, ['orders.a'])
  await process.stop()
})

test('another process takes over when the publisher stops', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-feeds-'))
  const broker = await startBroker({ host: '127.0.0.1', port: 0 })
  const consumer = await connectNats({ servers: broker.url.replace('nats://', '') })
  const nodes = new Map<string, RunningNode>()
  const heard: { subject: string; change: string; revision: number; value: string }[] = []
  consumer.subscribe('shop.>', {
    callback: (_, message) => {
      const header = (name: string): string => message.headers?.get(name) ?? ''
      const [change, revision] = [header('Flotilla-Change'), Number(header('Flotilla-Revision'))]
      assert.equal(header('Nats-Msg-Id'), `${message.subject.slice('shop.'.length)}:${revision}`)
      heard.push({ subject: message.subject, change, revision, value: Buffer.from(message.data).toString() })
    },
  })
  try {
    for (const id of ['s1', 's2', 's3']) {
      const loaded = loadConfig({
        env: {},
        flags: {
          'store.id': id,
          'store.dir': path.join(directory, id),
          'transport.servers': broker.url,
          'transport.embedded': 'false',
          'gateway.listen': `127.0.0.1:${await freePort()}`,
          'observability.log.level': 'error',
          'cluster.bootstrap.shards': '2',
          feeds: '[{ name: orders, prefix: "", subject: shop }]',
        },
      })
      assert.ok(loaded.ok, JSON.stringify(loaded))
      nodes.set(id, await startNode(loaded.config))
    }
    const clientOf = (): HttpClient => new HttpClient(`http://${[...nodes.values()][0]?.address}`)
    const client = clientOf()
    const notes = 'flotilla/feeds/orders'
    const owner = (): Promise<string> =>
      poll('somebody publishes', WAIT_MS, async () => {
        const value = await clientOf().get(`${notes}/lock`)
        return value === undefined ? undefined : Buffer.from(value).toString().split(' ')[0]
      })
    const first = await owner()
    // Writes from before the feed's start are not published.
    await poll('the feed has begun', WAIT_MS, async () => {
      await client.put('probe', 'x')
      return heard.length > 0
    })
    await client.put('order/1', 'new')
    await client.put('order/1', 'paid')
    await client.del('order/1')
    const told = (): string[] =>
      heard.flatMap((each) => (each.subject === 'shop.order.1' ? [`${each.change} ${each.value}`.trim()] : []))
    await poll('three changes', WAIT_MS, () => told().length === 3)
    assert.deepEqual(told(), ['put new', 'put paid', 'delete'])
    await nodes.get(first)?.stop()
    nodes.delete(first)
    await poll('it can be written', WAIT_MS, () => clientOf().put('order/1', 'again'))
    await poll('another one goes on', WAIT_MS, () => told().includes('put again'))
    assert.notEqual(await owner(), first)
    const revisions = heard.flatMap(({ subject, revision }) => (subject === 'shop.order.1' ? [revision] : []))
    assert.deepEqual(
      [...new Set(revisions)],
      [...new Set(revisions)].sort((a, b) => a - b),
    )
    assert.deepEqual(
      heard.filter(({ subject }) => subject.startsWith('shop.flotilla')),
      [],
    )
  } finally {
    await Promise.all([...nodes.values()].map((node) => node.stop()))
    await consumer.close()
    await broker.stop()
    rmSync(directory, { recursive: true, force: true })
  }
})
