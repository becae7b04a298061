/** A client on the broker whose cluster is bootstrapped again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Site, stop, THREE } from './site.ts'

const REPLACED = { code: 'UNAVAILABLE', reason: 'cluster-replaced' }

test('a client follows a new cluster, and nothing of the old one carries over', () =>
  Site.run(async (site) => {
    const old = await site.startAll(['s1', 's2', 's3'])
    const db = await site.client()
    const lock = await db.lock('lock', { ttl: 600 })
    await db.put('key', 'old', { idempotencyKey: 'first' })
    const snapshot = await db.snapshot()
    const watch = assert.rejects(async () => {
      for await (const event of db.watch({ prefix: 'key' })) assert.notEqual(event.type, 'put')
    }, REPLACED)
    const slowWrite = db.transact(
      async (tx) => {
        await tx.get('absent')
        await sleep(20_000)
        tx.put('carried/transaction', '')
      },
      { timeout: 60_000 },
    )
    const transaction = assert.rejects(slowWrite, REPLACED)
    await sleep(1_000)
    await stop(...old)
    const write = assert.rejects(db.put('carried/put', '', { idempotencyKey: 'second', timeout: 60_000 }))

    await site.startAll(THREE)
    assert.equal(await db.get('key'), undefined)
    assert.equal(lock.isHeld, false)
    const successor = await db.lock('lock', { ttl: 600 })
    assert.equal(successor.token, lock.token)
    await assert.rejects(db.put('carried/fenced', '', { ifHolding: lock }), { reason: 'lease-lost' })
    await lock.release()
    await db.put('key', 'new', { ifHolding: successor })
    await assert.rejects(snapshot.get('key'), REPLACED)
    await Promise.all([watch, write, transaction])
    assert.equal(await db.count({ prefix: 'carried/' }), 0)
  }))

test('an idle client stays with its cluster while one of its stores responds', () =>
  Site.run(async (site) => {
    site.isPartitioned = true
    const [own] = await site.startAll(['s1'])
    const db = await site.client()
    await db.put('key', 'own')
    site.side = 1
    await site.startAll(['s4', 's5'])
    site.isPartitioned = false
    await sleep(10_000)
    await site.startAll(['s6'], 'join')
    await sleep(10_000)
    assert.equal(await db.text().get('key'), 'own')
    await stop(own)
    assert.equal(await db.get('key'), undefined)
  }))
