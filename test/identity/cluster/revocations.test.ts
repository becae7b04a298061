/** Revocations of tokens beside another cluster with the same name. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { callStore } from '../../../src/protocol/index.ts'
import { delay } from '../../../tools/dev/cluster/poll.ts'
import { Site } from './site.ts'

test('a store hears revocations only from its own cluster', () =>
  Site.run(async (site) => {
    const [own] = await site.startAll(['s1'])
    const [peer] = await site.startAll(['s2'], 'join')
    site.isPartitioned = true
    site.side = 1
    const [foreign] = await site.startAll(['s3'])
    site.isPartitioned = false
    foreign.transport.setWatermark(9)
    peer.transport.setWatermark(5)
    for (let i = 0; i < 10; i++) {
      callStore(foreign.transport, 's1', { kind: 'cached-settings' }, 500, () => {})
      await delay(1_000)
    }
    assert.equal(own.store.revocations.latest, 5)
    assert.equal(own.disk.revocation?.read(), '5')
  }))
