/** A feed whose watch delivers a backlog in several parts, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FeedSetting } from '../../../src/config/index.ts'
import { Feed, feedKeys } from '../../../src/features/feeds/job/feed.ts'
import type { Publisher } from '../../../src/transport/index.ts'
import { delay, poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

test('a feed of many shards publishes a backlog in full windows, and reports its lag', () =>
  TestCluster.with({ stores: 1, placement: { schedulers: [] } }, async (cluster) => {
    const { router, client } = cluster
    const { clock, logger } = cluster.store('s1').options
    const boundaries = [...'bcdefg'].map((letter) => `k${letter.repeat(300)}`)
    await cluster.split(2, ...boundaries)
    // Neighbouring shards with equal revisions would share a position, and shorten the tokens.
    for (const key of boundaries.filter((_, i) => i % 2 === 0)) await client.put(key, 'v')
    const setting = { name: 'orders', prefix: 'k', subject: 'orders' } as FeedSetting
    const windows: number[] = []
    const deliver = async (_: unknown, messages: readonly unknown[]): Promise<void> => {
      await delay(1_500)
      windows.push(messages.length)
    }
    const publisher = { payloadBytesMax: 1 << 20, deliver } as unknown as Publisher
    const feed = new Feed(setting, { router, clock, logger, publisher, owner: 'one', ownKeys: new Set() })
    feed.start()
    try {
      await poll('the first checkpoint', WAIT_MS, () => client.get(feedKeys(setting).checkpoint))
      await delay(1_000)
      await client.batch(Array.from({ length: 512 }, (_, i) => ({ op: 'put' as const, key: `kz${i}`, value: 'v' })))
      await delay(4_000)
      assert.deepEqual(windows, [256, 256])
      assert.equal(feed.describe().lagSeconds, 4)
    } finally {
      await feed.stop()
    }
  }))
