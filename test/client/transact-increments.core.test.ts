/** How `transact` merges the increments of a key, and reports one that fails. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../src/base/index.ts'
import { Attempt, toTxn } from '../../src/client/index.ts'
import type { Client, Tx } from '../../src/index.ts'
import { testBothClients, times } from '../support/cluster/both-clients.ts'
import { scaled } from '../support/scale.ts'
import { TEST_SEED } from '../support/seed.ts'

const MAX = Number.MAX_SAFE_INTEGER
const OUT_OF_RANGE = { code: 'PRECONDITION_FAILED', reason: 'out-of-range', outcome: 'none' }

function commit(db: Client, run: (tx: Tx) => unknown): Promise<unknown> {
  return db.transact(async (tx) => run(tx))
}

testBothClients('increments in a transaction', {
  async 'the error names the key, in one shard and across shards'(db) {
    for (const [first, second] of [
      ['0/a', '0/b'],
      ['0/a', 'z/b'],
      ['z/a', '0/b'],
    ] as const) {
      await db.put(first, '5')
      const order = commit(db, (tx) => {
        tx.put('0/order', '')
        tx.increment(first, -1, { min: 0 })
        tx.increment(second, -1, { min: 0 })
      })
      const message = new RegExp(`"${second}"`)
      await assert.rejects(order, { ...OUT_OF_RANGE, message, details: { key: second }, index: undefined })
      assert.deepEqual(await db.text().getMany(['0/order', first, second]), [undefined, '5', undefined])

      const then = [
        { op: 'put', key: '0/order', value: '' },
        { op: 'get', key: first },
        { op: 'increment', key: first, delta: -1, min: 0 },
        { op: 'increment', key: second, delta: -1, min: 0 },
      ] as const
      await assert.rejects(db.txn({ then }), { ...OUT_OF_RANGE, index: 3 })
      await assert.rejects(db.batch(then, { atomic: true }), { ...OUT_OF_RANGE, index: 3 })
    }
  },

  async 'the commit and reads name the key apart from its namespace'(db) {
    await db.put('tenant/é/n', 'text')
    for (const read of [() => {}, (tx: Tx) => tx.get('é/n'), (tx: Tx) => Array.fromAsync(tx.scan())]) {
      const failed = commit(db.namespace('tenant/'), (tx) => {
        tx.increment('other')
        tx.json().namespace('é/').increment('n')
        return read(tx)
      })
      await assert.rejects(failed, { reason: 'not-an-integer', details: { key: 'n', namespace: 'tenant/é/' } })
    }
  },

  async 'a key or namespace that is not UTF-8 is named in base64'(db) {
    const binary = Uint8Array.of(0xff, 0)
    await assert.rejects(
      commit(db, (tx) => tx.increment(binary, 1, { max: 0 })),
      { details: { key: '/wA=', keyEncoding: 'base64' } },
    )
    await assert.rejects(
      commit(db.namespace(binary), (tx) => tx.increment(Buffer.from('n'), 1, { max: 0 })),
      { details: { key: 'n', namespace: '/wA=', namespaceEncoding: 'base64' } },
    )
  },

  async 'many increments of a few keys commit, with the first TTL'(db) {
    await commit(db, (tx) => {
      for (let i = 0; i < 1_200; i++) {
        tx.increment('0', 2, i < 5 ? {} : { ttl: 600 * (i - 4) })
        tx.namespace('z/').increment('n', -1, i % 2 === 0 ? { min: -1_200 } : {})
      }
    })
    assert.deepEqual(await db.json().getMany(['0', 'z/n']), [2_400, -1_200])
    const { expiresIn = 0 } = (await db.getEntry('0')) ?? {}
    assert.ok(expiresIn > 300 && expiresIn <= 605, `it expires in ${expiresIn} s`)
  },

  async 'only a sum that leaves the safe range overflows, even if later increments undo it'(db) {
    const add = (...deltas: number[]) => commit(db, (tx) => deltas.map((delta) => tx.increment('n', delta)))
    await add(-MAX)
    await add(MAX, MAX)
    for (const deltas of [[1, -1], times(1_200, () => -MAX), times(1_200, () => 2 ** 50)])
      await assert.rejects(add(...deltas), { ...OUT_OF_RANGE, details: { key: 'n' } })
    assert.equal(await db.json().get('n'), MAX)
  },
})

interface Step {
  readonly op: string
  readonly value?: string | Uint8Array
  readonly delta?: number
  readonly min?: number
  readonly max?: number
  readonly ttl?: number
  readonly keepTtl?: boolean
}

/** Applies writes one at a time, in exact arithmetic. Returns undefined if an increment fails. */
function model(stored: number, steps: readonly Step[]) {
  let state: { value?: bigint; ttl?: number | undefined } = { value: BigInt(stored) }
  for (const { op, value = '', delta = 1, min = -MAX, max = MAX, ttl, keepTtl } of steps) {
    if (op === 'delete') state = {}
    else if (op === 'put') state = { value: BigInt(Buffer.from(value).toString()), ttl: keepTtl ? state.ttl : ttl }
    else {
      const sum = (state.value ?? 0n) + BigInt(delta)
      if (sum < min || sum > max) return undefined
      state = { value: sum, ttl: state.ttl ?? ttl }
    }
  }
  return state
}

function attemptOn(stored: number): Attempt {
  const batch = async () => [{ ok: true, revision: 1, value: Buffer.from(String(stored)) }]
  return new Attempt({ batch } as never, () => ({}))
}

test(`merged writes have the effect of the calls in their order (TEST_SEED=${TEST_SEED})`, async () => {
  const random = new SeededRandom(TEST_SEED)
  for (let round = 0; round < scaled(3_000); round++) {
    const magnitudes = random.chance(500) ? [0, 1, 2, 3] : [0, 1, 2, 2 ** 52, MAX - 1, MAX]
    const draw = () => (random.chance(500) ? 1 : -1) * (magnitudes[random.below(magnitudes.length)] ?? 0)
    const stored = draw()
    const tx = attemptOn(stored)
    const steps = times(1 + random.below(8), (): Step => {
      const expiry = random.chance(300) ? { ttl: 1 + random.below(9) } : {}
      if (random.chance(80)) {
        tx.del('n')
        return { op: 'delete' }
      }
      if (random.chance(120)) {
        const [value, options] = [String(draw()), random.chance(500) ? { keepTtl: true } : expiry]
        tx.put('n', value, options)
        return { op: 'put', value, ...options }
      }
      const delta = draw()
      const bound = random.chance(300) ? { [random.chance(500) ? 'min' : 'max']: draw() } : {}
      tx.increment('n', delta, { ...expiry, ...bound })
      return { op: 'increment', delta, ...expiry, ...bound }
    })
    const expected = model(stored, steps)
    const input = JSON.stringify({ stored, steps })
    const request = tx.toRequest()
    assert.doesNotThrow(() => toTxn(request), input)
    assert.deepEqual(model(stored, request.then), expected, input)
    if (expected !== undefined) assert.equal(await tx.text().get('n'), expected.value?.toString(), input)
  }
})

test('increments and reads of a key keep one buffered write', async () => {
  const tx = attemptOn(7)
  for (let i = 1; i <= 5_000; i++) {
    tx.increment('n')
    assert.equal(await tx.json().get('n'), 7 + i)
  }
  assert.equal(tx.toRequest().then.length, 1)
})
