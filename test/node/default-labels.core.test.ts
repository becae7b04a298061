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

test('a registered store without a host receives its host name, and keeps its other labels', async (t) => {
  const { base } = await startStore(t, { 'store.labels.zone': 'z' })
  const url = `${base}/admin/stores/s1`
  const labelsWith = (name: string) => async () => {
    const store = (await (await fetch(url)).json()) as { state: string; labels: object }
    return store.state === 'up' && 'host' in store.labels && name in store.labels && store.labels
  }
  await poll('the store has registered', 60_000, labelsWith('zone'))
  const body = JSON.stringify({ labels: { host: null, rack: 'r' } })
  assert.ok((await fetch(url, { method: 'PATCH', headers: { 'content-type': 'application/json' }, body })).ok)
  const labels = await poll('the host has returned', 60_000, labelsWith('rack'))
  assert.deepEqual(labels, { host: hostname(), rack: 'r', zone: 'z' })
})
