/** Bootstrapping, joining, and clusters that share a name. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { recordedPolicy } from '../../../src/base/index.ts'
import { ConflictObserver } from '../../../src/identity/cluster/conflict-observer.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { memoryRecord } from '../../support/memory-record.ts'
import { conditionOf, ready, Site, type Started, stop, THREE } from './site.ts'

function identitiesOf(...nodes: readonly Started[]): string[] {
  return [...new Set(nodes.map(({ membership }) => membership.identity))]
}

function assertNames(text: string | undefined, ...nodes: readonly Started[]): true {
  for (const identity of identitiesOf(...nodes)) assert(identity !== '' && text?.includes(identity), text)
  return true
}

test('the initial members agree on one identity, and the next bootstrap has another', () =>
  Site.run(async (site) => {
    const first = [...(await site.startAll(['s1', 's2'], THREE)), ...(await site.startAll(['s3'], THREE))]
    assert.match(identitiesOf(...first).join(), /^[0-9a-f]{16}$/)
    await stop(...first)
    assert.equal(identitiesOf(...first, ...(await site.startAll(THREE))).length, 2)
  }))

test('a member that finds its majority while it marks its directory still bootstraps', () =>
  Site.run(async (site) => {
    const disk = site.newDisk()
    const raiseFormat = disk.formatMark.raiseFormat.bind(disk.formatMark)
    disk.formatMark.raiseFormat = (format) => sleep(5_000).then(() => raiseFormat(format))
    const s1 = site.start('s1', THREE, disk)
    await sleep(3_000)
    const s2 = await site.start('s2', THREE)
    await ready(await s1, s2)
  }))

test('empty initial members join a cluster that runs on other stores', async () => {
  for (const founders of [['s1'], THREE])
    await Site.run(async (site) => {
      const [running] = await site.startAll(['s4'])
      await running.db.put('key', 'kept')
      for (const { db } of await site.startAll(founders)) assert.equal(await db.text().get('key'), 'kept')
    })
})

test('an empty store does not bootstrap beside a store that has no map and responds late', () =>
  Site.run(async (site) => {
    const [s4] = await site.startAll(['s4'])
    const [s5] = await site.startAll(['s5'], 'join')
    await stop(s4, s5)
    const restarted = await site.start('s5', 'join', s5.disk)
    site.drops = (subject) => subject.includes('@')
    const s1 = await site.start('s1', ['s1'])
    site.drops = () => false
    await sleep(2_000)
    await stop(restarted)
    await sleep(20_000)
    assert.equal(s1.store.replicas.size, 0)
    await ready(s1, await site.start('s4', ['s4'], s4.disk))
    assert.equal(identitiesOf(s1, s4).length, 1)
  }))

test('a store with cluster.join waits for a cluster, whose lone founder is reported until it has the setting', () =>
  Site.run(async (site) => {
    const s2 = await site.start('s2', 'join')
    await sleep(20_000)
    assert.equal(s2.store.replicas.size, 0)
    const s1 = await site.start('s1', ['s1'])
    await ready(s1, s2)
    assert.notEqual(conditionOf(s1, 'lone-founder'), undefined)
    await stop(s1)
    const restarted = await site.start('s1', 'join', s1.disk)
    await ready(restarted)
    assert.equal(conditionOf(restarted, 'lone-founder'), undefined)
  }))

test('an empty store with other initial members does not count towards a majority', () =>
  Site.run(async (site) => {
    const nodes = [await site.start('s1', THREE), await site.start('s2', ['s1', 's2', 's4'])]
    await sleep(10_000)
    for (const { store } of nodes) assert.equal(store.replicas.size, 0)
  }))

test('an emptied lone founder is refused while it is registered', () =>
  Site.run(async (site) => {
    const [s1] = await site.startAll(['s1'])
    await site.startAll(['s2'], 'join')
    await stop(s1)
    await assert.rejects(site.start('s1', ['s1']), { code: 'STORE_MISMATCH' })
  }))

test('a store refuses a cluster that was bootstrapped without it, and recovery keeps its data and identity', () =>
  Site.run(async (site) => {
    const [s1, s2, s3] = await site.startAll(['s1', 's2', 's3'])
    await s3.db.put('key', 'old')
    await sleep(1_000)
    await stop(s1, s2, s3)
    const [new1, new2] = await site.startAll(['s1', 's2'], THREE)
    await new1.db.put('key', 'new')
    await assert.rejects(site.start('s3', THREE, s3.disk), (error: Error) => assertNames(error.message, s3, new1))
    assertNames(conditionOf(new1, 'cluster-conflict'), s3, new1)
    const [new3] = await site.startAll(['s3'], 'join')
    assert.equal(conditionOf(new1, 'cluster-conflict'), undefined)

    await stop(new1, new2, new3)
    const survivor = await site.start('s3', THREE, s3.disk)
    await sleep(5_000)
    await survivor.router.admin.recover({ lost: ['s1', 's2'], beginEmpty: false }, { timeoutMs: 60_000 })
    const [s4] = await site.startAll(['s4'], 'join')
    assert.equal(await s4.db.text().get('key'), 'old')
    assert.equal(identitiesOf(s3, survivor, s4).length, 1)
  }))

test('one stray store neither keeps a quorum from starting, nor attracts new stores', () =>
  Site.run(async (site) => {
    const [s1, s2, s3] = await site.startAll(['s1', 's2', 's3'])
    await s2.db.put('key', 'kept')
    await stop(s1, s2, s3)
    const [stray, stopped] = await site.startAll(['s1', 's2'], ['s1'])
    await stop(stopped)
    const second = await site.start('s2', THREE, s2.disk)
    await ready(second, await site.start('s3', THREE, s3.disk))
    const [s4] = await site.startAll(['s4'], 'join')
    assert.equal(await s4.db.text().get('key'), 'kept')
    for (const node of [stray, second]) assertNames(conditionOf(node, 'cluster-conflict'), stray, second)
  }))

test('two running clusters with the same store ids stay apart when their brokers connect', () =>
  Site.run(async (site) => {
    site.isPartitioned = true
    const one = await site.startAll(['s1', 's2', 's3'])
    site.side = 1
    const other = await site.startAll(['s1', 's2'], THREE)
    const client = await site.client()
    site.drops = (subject) => subject.includes('@')
    site.isPartitioned = false
    for (let round = 0; round < 20; round++) {
      if (round === 10) site.drops = () => false
      await one[0].db.put('key', `one ${round}`)
      await client.put('key', `other ${round}`)
      await sleep(1_000)
      for (const [name, nodes] of Object.entries({ one, other }))
        for (const { db } of nodes)
          assert.equal(await db.text().get('key', { consistency: 'stale' }), `${name} ${round}`)
    }
    assert.equal(other[0].store.map.map.stores.find(({ id }) => id === 's3')?.incarnation, '')
    for (const node of [...one, ...other]) assertNames(conditionOf(node, 'cluster-conflict'), ...one, ...other)
  }))

test('a store that has lost its record of the identity regains it', () =>
  Site.run(async (site) => {
    const [s1, s2] = await site.startAll(['s1', 's2'], ['s1'])
    await stop(s1, s2)
    const restarted = await Promise.all(
      [s1, s2].map(({ id, disk }) => site.start(id, 'join', { ...disk, cluster: memoryRecord() })),
    )
    await ready(...restarted)
    assert.equal(identitiesOf(s1, ...restarted).length, 1)
  }))

test('a stray store stays outnumbered during an outage of the other cluster, until it is restarted', () =>
  Site.run(async (site) => {
    const larger = await site.startAll(THREE)
    site.unreachable = THREE
    const [stray] = await site.startAll(['s9'])
    site.unreachable = []
    const observer = new ConflictObserver(site.connect('gateway'), systemClock)
    await sleep(15_000)
    for (const node of [stray, ...larger])
      assert.equal(observer.isOutnumbered(node.membership.identity), node === stray)
    await stop(...larger)
    await sleep(30_000)
    assert.equal(stray.membership.isOutnumbered, true)
    await stop(stray)
    await site.start('s9', 'join', stray.disk)
    assert.equal(identitiesOf(stray, ...(await site.startAll(['s4'], 'join'))).length, 1)
    assert.equal(observer.isOutnumbered(stray.membership.identity), false)
  }))

test('a silent member prevents a bootstrap, but a wildcard subscriber does not', () =>
  Site.run(async (site) => {
    const frozen = site.connect('s2')
    frozen.listen('@members', () => {})
    const s1 = await site.start('s1', ['s1'])
    await sleep(30_000)
    assert.equal(s1.store.replicas.size, 0)
    site.hasWildcardSubscriber = true
    await frozen.close()
    await ready(s1)
  }))

test('a store with cluster.join reports only its explicit bootstrap values', () =>
  Site.run(async (site) => {
    const [s1] = await site.startAll(['s1'])
    await stop(s1)
    site.options = { bootstrap: { stores: THREE, replicas: 3, shards: 16 }, explicitBootstrap: { shards: 16 } }
    const { store } = await site.start('s1', 'join', s1.disk)
    await sleep(10_000)
    const policy = recordedPolicy(store.settings.config.settings)
    assert.deepEqual([policy?.get('cluster.bootstrap.shards'), policy?.get('placement.replicas')], [16, 1])
  }))
