/** How a storeless gateway follows the cluster settings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ClusterContact } from '../../src/node/cluster-contact.ts'
import { SettingsReader } from '../../src/node/settings-reader.ts'
import type { AdminRouter } from '../../src/router/index.ts'
import { Revocations, SettingsCache } from '../../src/store/index.ts'
import type { DiscoveredCluster, Transport } from '../../src/transport/index.ts'
import { VirtualClock } from '../support/clocks/virtual-clock.ts'

test('settings of a new bootstrap are adopted once, and a late reply does not undo a change', async () => {
  const polls = [
    [2, 'first'],
    [2, 'first'],
    [2, 'second'],
    [2, 'second'],
    [1, 'third'],
    [1, 'third'],
  ]
  const admin = {
    map: async () => ({ stores: [] }),
    operate: async () => {
      const [version, name] = polls.shift() ?? []
      if (polls.length === 0) cache.learn({ version: 2, settings: new Map([['name', ['changed meanwhile']]]) })
      return { version, settings: { name: [name] } }
    },
  }
  const clock = new VirtualClock()
  const contact = new ClusterContact({
    clock,
    transport: { state: 'open', stats: () => ({ framesReceived: 0 }) } as unknown as Transport,
    discover: async () => ({ stores: ['s1'] }) as unknown as DiscoveredCluster,
    likely: [],
  })
  const cache = new SettingsCache()
  const adopted: unknown[] = []
  cache.follow(({ settings }) => adopted.push(settings.get('name')))
  const revocations = new Revocations(cache, {} as Transport, clock)
  contact.start(admin as unknown as AdminRouter, new SettingsReader(clock, admin, revocations))
  await setImmediate()
  for (let left = polls.length; left > 0; left--) {
    clock.advance(1_000)
    await setImmediate()
  }
  contact.stop()
  assert.deepEqual(adopted, [['first'], ['second'], ['third'], ['changed meanwhile']])
})
