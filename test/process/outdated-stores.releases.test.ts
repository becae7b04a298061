/** Stores of this release beside those of releases before 0.8.0. Beacons begin with 0.6.0, and pings with 0.3.0. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { StatusDocument } from '../../src/gateway/documents/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import type { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'

const WAIT_MS = 60_000
const REFUSAL = /cannot start beside stores of a release before 0\.8\.0/
const SHARD = 2

function filesOf(dir: string): Map<string, Buffer> {
  const names = readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => path.join(dir, name))
  return new Map(names.filter((name) => statSync(name).isFile()).map((name) => [name, readFileSync(name)]))
}

async function assertRefused(child: ManagedProcess): Promise<void> {
  assert.notEqual((await child.ended(WAIT_MS)).code, 0)
  assert.match(child.output(), REFUSAL)
  assert.match(child.output(), /s2 \(0\.\d\.0.*s3 \(0\.\d\.0.*stop all stores/)
}

/** Starts a store with an empty directory, which is its own only initial member. */
async function startLone(cluster: ProcessCluster, settings: Record<string, string>) {
  const dir = `${cluster.directory('s1')}-lone`
  const address = `127.0.0.1:${await freePort()}`
  const own = { FLOTILLA_STORE__ID: 's4', FLOTILLA_STORE__DIR: dir, FLOTILLA_GATEWAY__LISTEN: address }
  const bootstrap = { FLOTILLA_CLUSTER__BOOTSTRAP__STORES: 's4', FLOTILLA_CLUSTER__BOOTSTRAP__REPLICAS: '1' }
  return { dir, address, child: cluster.startTwin('s1', { ...own, ...bootstrap, ...settings }) }
}

for (const release of ['0.1.0', '0.5.0', '0.7.0'] as const)
  test(`a store refuses to start beside ${release}, and ignores it when it returns`, {
    skip: reasonToSkip(RELEASES[release]),
  }, async (t) => {
    const build = new EarlierBuild(RELEASES[release])
    t.after(() => build.remove())
    const upgraded = new Set<string>()
    const commandOf = (id: string, file: string) => (upgraded.has(id) ? undefined : build.command(file))
    const expectedErrors = [REFUSAL, /store_outdated/]
    await withCluster({ broker: ANY_BROKER, shards: 1, commandOf, expectedErrors }, async (cluster) => {
      await cluster.put('key', 'before')
      await cluster.stop('s1')
      const files = filesOf(cluster.directory('s1'))
      upgraded.add('s1')
      await assertRefused(cluster.start('s1'))
      assert.deepEqual(filesOf(cluster.directory('s1')), files)

      if (release !== '0.1.0') {
        const { child, dir } = await startLone(cluster, {})
        await assertRefused(child)
        assert.equal(existsSync(dir), false)
      }
      const other = await startLone(cluster, { FLOTILLA_CLUSTER__ID: 'other' })
      await poll('another cluster is ready', WAIT_MS, async () => (await fetch(`http://${other.address}/readyz`)).ok)
      await other.child.kill()

      // The full stop, after which s3 is forgotten.
      await Promise.all(['s2', 's3'].map((id) => cluster.stop(id)))
      upgraded.add('s2')
      cluster.start('s1')
      await cluster.restart('s2')
      await cluster.waitReady('s1')
      await cluster.put('key', 'after')
      cluster.start('s3')
      const { lastIndex, term } = await poll('s3 has started', WAIT_MS, () => cluster.replica('s3', SHARD))
      await cluster.untilReported('store-outdated', 's1')
      await cluster.stop('s1')
      await cluster.restart('s1')
      await cluster.put('key', 'last')
      await cluster.untilReported('store-outdated', 's1')
      const response = await cluster.http('s1', { method: 'GET', path: '/admin/status' })
      const { findings = [], stores, tolerance }: StatusDocument = JSON.parse(String(response.body))
      const subjects = findings.filter(({ code }) => code === 'store-outdated').map(({ subject }) => subject)
      assert.deepEqual([subjects, stores.missing, tolerance?.stores], [['s3'], ['s3'], 0])
      assert(cluster.logged('s2', 'store_outdated').length > 0, 's2 has not reported s3')
      const replica = await cluster.replica('s3', SHARD)
      assert.deepEqual([replica.lastIndex, replica.term], [lastIndex, term])
      assert(Number(term) < Number((await cluster.replica('s1', SHARD)).term), 's3 has learned the current term')

      await cluster.stop('s3')
      upgraded.add('s3')
      await cluster.restart('s3')
      await cluster.untilCleared('store-outdated')
      assert.equal(String((await cluster.http('s3', { method: 'GET', path: '/kv/key' })).body), 'last')
    })
  })
