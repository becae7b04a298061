/** A forgotten store stays out of the cluster, and its id is free for an empty directory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { storeById } from '../../../shard-map/index.ts'
import { ConfigState } from '../../../src/machine/placement/config-state.ts'
import { FORGOTTEN_STORES_MAX, isForgotten, recordForgotten } from '../../../src/machine/placement/forgotten-stores.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { ready, Site, type Started, stop, THREE, WAIT_MS } from './site.ts'

/** Decommissions s3 of four stores. If `isCutOff`, s3 never learns of it. */
async function decommissioned(site: Site, isCutOff: boolean) {
  const [s1, s2, s3] = await site.startAll(['s1', 's2', 's3'])
  const [s4] = await site.startAll(['s4'], 'join')
  await s1.db.put('key', 'kept')
  if (isCutOff) site.unreachable = ['s3']
  await sleep(10_000)
  await s1.router.admin.operate({ what: 'decommission', store: 's3', dryRun: false })
  await poll('s3 is gone', 4 * WAIT_MS, () => recordOfS3(s1)?.state === 'gone')
  return { s1, s2, s3, s4, forget: () => s1.router.admin.operate({ what: 'forget-store', store: 's3' }) }
}

function recordOfS3({ store }: Started) {
  return storeById(store.map.map, 's3')
}

async function assertStaysOut(site: Site, member: Started): Promise<void> {
  await sleep(15_000)
  assert.equal(recordOfS3(member), undefined)
  assert.deepEqual(site.takeFailureCodes(), ['STORE_MISMATCH'])
}

test('a store that is forgotten while it runs stops, also after a restart, and an empty directory takes its id', () =>
  Site.run(async (site) => {
    const { s1, s3, forget } = await decommissioned(site, false)
    await forget()
    await assertStaysOut(site, s1)
    await stop(s3)
    const restarted = await site.start('s3', THREE, s3.disk)
    await assertStaysOut(site, s1)
    await stop(restarted)
    const [successor] = await site.startAll(['s3'], 'join')
    await poll('s3 is up', WAIT_MS, () => recordOfS3(s1)?.state === 'up')
    assert.equal(recordOfS3(s1)?.incarnation, successor.disk.incarnation)
    assert.equal(await successor.db.text().get('key'), 'kept')
  }))

test('a store that is cut off during the forget stays out when it returns, even after the others have restarted', () =>
  Site.run(async (site) => {
    const { s1, s2, s4, forget } = await decommissioned(site, true)
    await forget()
    await stop(s1, s2, s4)
    const restarted = await Promise.all([
      site.start('s1', THREE, s1.disk),
      site.start('s2', THREE, s2.disk),
      site.start('s4', 'join', s4.disk),
    ])
    await ready(...restarted)
    site.unreachable = []
    await assertStaysOut(site, restarted[0])
    assert.equal(await restarted[0].db.text().get('key'), 'kept')
  }))

test('a rejected forget does not stop the store', () =>
  Site.run(async (site) => {
    const [s1] = await site.startAll(['s1', 's2', 's3'])
    await assert.rejects(s1.router.admin.operate({ what: 'forget-store', store: 's3' }), { code: 'OPERATOR_CONFLICT' })
    await sleep(5_000)
    assert.deepEqual(site.takeFailureCodes(), [])
  }))

test('only the oldest tombstones are dropped', () => {
  const state = new ConfigState()
  const incarnations = Array.from({ length: FORGOTTEN_STORES_MAX + 2 }, (_, i) => `directory${i}`)
  for (const incarnation of incarnations) state.apply(recordForgotten(state.config, { id: 's3', incarnation }, 0))
  const dropped = incarnations.filter((incarnation) => !isForgotten(state.config, incarnation))
  assert.deepEqual(dropped, ['directory0', 'directory1'])
})
