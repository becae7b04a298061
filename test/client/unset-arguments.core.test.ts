/** A condition, bound or delta that comes from an unset variable must not change the meaning of a write. */
import assert from 'node:assert/strict'
import type { Client, Lock, Tx } from '../../src/index.ts'
import { Collection, Counter, Queue, Semaphore } from '../../src/recipes/index.ts'
import { testBothClients } from '../support/cluster/both-clients.ts'

const INVALID = { code: 'INVALID_ARGUMENT', outcome: 'none' }
const UNSET = { ...INVALID, hint: /ifAbsent/ }
const PUT = { op: 'put', key: 'k', value: '2' } as const

type Write = (condition: object) => Promise<unknown>

function writesOf(db: Client): Readonly<Record<string, Write>> {
  const records = new Collection(db, 'records')
  return {
    put: (condition) => db.put('k', '2', condition),
    del: (condition) => db.del('k', condition),
    touch: (condition) => db.touch('k', { ttl: 60, ...condition }),
    increment: (condition) => db.increment('k', 1, condition),
    deleteRange: (condition) => db.deleteRange({ prefix: 'k', ...condition }),
    batch: (condition) => db.batch([PUT], { atomic: true, ...condition }),
    'put in a batch': (condition) => db.batch([PUT, { ...PUT, ...condition }]),
    'delete in a batch': (condition) => db.batch([{ op: 'delete', key: 'k', ...condition }]),
    'touch in a batch': (condition) => db.batch([{ op: 'touch', key: 'k', ttl: 60, ...condition }]),
    txn: (condition) => db.txn({ then: [PUT] }, condition),
    'txn request': (condition) => db.txn({ then: [PUT], ...condition }),
    'else of a txn': (condition) => db.txn({ then: [PUT], else: [{ ...PUT, ...condition }] }),
    transact: (condition) => db.transact(async (tx) => tx.put('k', '2'), condition),
    'put in transact': (condition) => db.transact(async (tx) => tx.json().put('k', 2, condition)),
    'JSON put': (condition) => db.json().put('k', 2, condition),
    'JSON batch': (condition) => db.json().batch([{ ...PUT, ...condition }]),
    'text del': (condition) => db.text().del('k', condition),
    'collection put': (condition) => records.put('1', {}, condition),
    'collection update': (condition) => records.update('1', (old) => old, condition),
    'collection del': (condition) => records.del('1', condition),
    'collection in transact': (condition) => db.transact((tx) => records.in(tx).put('1', {}, condition)),
    counter: (condition) => new Counter(db, 'k').add(1, condition),
    push: (condition) => new Queue(db, 'jobs').push('job', condition),
    lock: (condition) => db.lock('lock', { ttl: 10, ...condition }),
  }
}

/** Runs `check` on the client and on a namespace, and asserts that it changes nothing. */
function withoutEffect(check: (db: Client) => Promise<void>): (root: Client) => Promise<void> {
  return async (root) => {
    for (const db of [root, root.namespace('tenant/')]) {
      await db.put('k', '1')
      const before = [await db.getEntry('k'), await root.count()]
      await check(db)
      assert.deepEqual([await db.getEntry('k'), await root.count()], before)
    }
  }
}

testBothClients('unset arguments', {
  'every write rejects an undefined or null condition': withoutEffect(async (db) => {
    for (const [call, write] of Object.entries(writesOf(db)))
      for (const name of ['ifRevision', 'ifAbsent', 'ifHolding', 'if'])
        for (const value of [undefined, null])
          await assert.rejects(write({ [name]: value }), UNSET, `${call} with ${name}: ${value}`)
  }),

  'every increment rejects an undefined delta': withoutEffect(async (db) => {
    const delta = undefined as never
    const operation = { op: 'increment', key: 'k', delta } as const
    for (const rest of [[delta], [delta, {}]] as [number, object?][]) {
      await assert.rejects(new Counter(db, 'k').add(...rest), INVALID)
      for (const view of [db, db.json(), db.text()]) await assert.rejects(view.increment('k', ...rest), INVALID)
      await db.transact(async (tx) => {
        for (const view of [tx, tx.json(), tx.text().namespace('inner/')])
          assert.throws(() => view.increment('k', ...rest), INVALID)
      })
    }
    for (const atomic of [false, true]) await assert.rejects(db.batch([PUT, operation], { atomic }), INVALID)
    await assert.rejects(db.json().batch([operation]), INVALID)
    await assert.rejects(db.txn({ then: [operation] }), INVALID)
    await assert.rejects(db.txn({ then: [PUT], else: [operation] }), INVALID)
  }),

  async 'an omitted delta adds 1'(root) {
    for (const db of [root, root.namespace('tenant/')]) {
      await db.json().increment('k')
      await db.json().transact(async (tx) => tx.increment('k'))
      await db.batch([{ op: 'increment', key: 'k' }])
      await db.txn({ then: [{ op: 'increment', key: 'k' }] })
      assert.equal(await new Counter(db, 'k').add(), 5)
    }
  },

  'a txn rejects an undefined or null comparison': withoutEffect(async (db) => {
    for (const value of [undefined, null]) {
      for (const comparison of [
        { revision: value },
        { exists: value },
        { value },
        { value: '1', exists: value },
        { exists: true, revision: value },
      ])
        await assert.rejects(db.txn({ if: [{ key: 'k', ...comparison } as never], then: [PUT] }), UNSET)
      await assert.rejects(db.txn({ if: [{ prefix: 'k', holds: value } as never], then: [PUT] }), INVALID)
    }
  }),

  'a delete rejects a condition in an argument that it does not take': withoutEffect(async (db) => {
    const del = (tx: Pick<Tx, 'del'>, condition: object) => Reflect.apply(tx.del, tx, ['k', condition])
    for (const condition of [{ ifRevision: 99 }, { ifRevision: undefined }, { ifHolding: undefined }]) {
      await assert.rejects(Reflect.apply(db.deleteRange, db, [{ prefix: 'k' }, condition]), INVALID)
      await assert.rejects(
        db.transact(async (tx) => del(tx, condition)),
        INVALID,
      )
      await assert.rejects(
        db.json().transact(async (tx) => del(tx, condition)),
        INVALID,
      )
    }
  }),

  async "a write without a permit leaves the holder's value"(db) {
    const semaphore = new Semaphore(db, 'permits', { permits: 1, ttl: 10 })
    await using permit: Lock = await semaphore.acquire()
    await db.put('k', 'holder', { ifHolding: permit })
    // @ts-expect-error The permit may be undefined.
    await assert.rejects(db.put('k', 'intruder', { ifHolding: await semaphore.tryAcquire() }), UNSET)
    const entry = await db.getEntry('absent')
    // @ts-expect-error The revision may be undefined.
    await assert.rejects(db.put('k', 'intruder', { ifRevision: entry?.revision }), UNSET)
    assert.equal(await db.text().get('k'), 'holder')
    await db.put('k', 'unconditional', { ifAbsent: false })
    assert.equal(await db.text().get('k'), 'unconditional')
  },

  'a range delete rejects an empty or undefined bound': withoutEffect(async (db) => {
    for (const unset of ['', new Uint8Array(), undefined, null])
      for (const name of ['prefix', 'start', 'end'])
        for (const others of [{}, { prefix: 'k', start: 'a', end: 'z' }])
          await assert.rejects(db.text().deleteRange({ ...others, [name]: unset }), INVALID, `${name}: ${unset}`)
  }),

  async 'a range delete from the lowest key empties a namespace or the cluster'(db) {
    for (const key of ['\0', 'tenant/\0', 'tenant/k', 'z']) await db.put(key, '1')
    assert.equal(await db.namespace('tenant/').deleteRange({ start: '\0' }), 2)
    assert.equal(await db.namespace('').deleteRange({ start: 'y', end: '~' }), 1)
    assert.equal(await db.deleteRange({ start: '\0' }), 1)
  },
})
