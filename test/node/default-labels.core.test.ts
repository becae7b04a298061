/** The stores of one machine form a failure domain without any configuration. */
import assert from 'node:assert/strict'
import { hostname } from 'node:os'
import { test } from 'node:test'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { startStore } from '../support/cluster/running-store.ts'

const CASES = [
  ['the label host defaults to the host name', { 'store.labels.zone': 'z' }, { host: hostname(), zone: 'z' }],
  ['a configured host label replaces the default', { 'store.labels.host': 'a' }, { host: 'a' }],
] as const

for (const [title, settings, expected] of CASES) {
  test(title, async (t) => {
    const { base } = await startStore(t, settings)
    const labels = await poll('the store has registered', 60_000, async () => {
      const store = (await (await fetch(`${base}/admin/stores/s1`)).json()) as { state: string; labels: object }
      return store.state === 'up' && store.labels
    })
    assert.deepEqual(labels, expected)
  })
}
