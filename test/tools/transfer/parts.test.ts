/** Unit tests of the transfer engine's components. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LIMITS, revisionFloor } from '../../../src/base/index.ts'
import { encodeChange } from '../../../src/protocol/index.ts'
import { tokenCoverage, tokenReaches, tokenRevision } from '../../../src/router/index.ts'
import { encodeToken } from '../../../src/router/watch/watch-token.ts'
import { CliError, EXIT } from '../../../tools/cli/index.ts'
import type { ClusterConnection } from '../../../tools/transfer/cluster-connection.ts'
import { ExpirySchedule, inParts } from '../../../tools/transfer/engine.ts'
import { isUserKey, keyAfter } from '../../../tools/transfer/keys.ts'
import { sentenceOf } from '../../../tools/transfer/mirror/run-mirror.ts'
import { keyDigest, TargetGuard } from '../../../tools/transfer/mirror/target-guard.ts'
import { planWrite, type TargetEntry } from '../../../tools/transfer/plan.ts'
import { withVirtualTime } from '../../support/clocks/virtual-time.ts'

const ALL = { start: '', end: undefined }

function entry(value: string, ttlSeconds?: number): TargetEntry {
  return { value: Buffer.from(value), revision: 7, expiresAtMs: ttlSeconds && ttlSeconds * 1000 }
}

test('a write is planned only for a difference, and is conditional on the revision that was read', () => {
  const condition = { kind: 'revision', revision: 7 }
  const cases = [
    [undefined, undefined, undefined],
    [entry('1'), entry('1'), undefined],
    [entry('1', 50), entry('1', 52), undefined],
    [entry('1'), undefined, { kind: 'put', condition: { kind: 'absent' } }],
    [entry('1'), entry('2'), { kind: 'put', condition }],
    [entry('1'), entry('1', 50), { kind: 'put', condition }],
    [entry('1', 0.2), entry('2'), { kind: 'put', condition, ttlSeconds: 1 }],
    [undefined, entry('1'), { kind: 'delete', condition }],
    [entry('1', 50), entry('1'), { kind: 'touch', condition, ttlSeconds: 50 }],
    [entry('1', 50), entry('1', 47), { kind: 'touch', condition, ttlSeconds: 50 }],
    [entry('1', 50), entry('1', 500), { kind: 'touch', condition, ttlSeconds: 50 }],
  ] as const
  for (const [source, target, write] of cases) {
    const value = write?.kind === 'put' ? { value: Buffer.from('1') } : {}
    const expected = write && { key: 'k', ...write, ...value }
    assert.deepEqual(planWrite({ key: 'k', source, target }, 0, false), expected)
  }
  const renewable = planWrite({ key: 'k', source: entry('1', 2), target: entry('1', 2) }, 0, true)
  assert.equal(renewable?.kind === 'touch' && renewable.ttlSeconds, 5)
})

test('a scan can resume after a key of the maximum length', () => {
  const stem = 'a'.repeat(LIMITS.keyBytesMax - 2)
  assert.deepEqual(['a', `${stem}aa`, `${stem}a\xff`, '\xff'.repeat(LIMITS.keyBytesMax)].map(keyAfter), [
    'a\0',
    `${stem}ab`,
    `${stem}b`,
    undefined,
  ])
})

test('a revision floor exceeds every revision issued since an earlier floor', async () => {
  const time = fc.integer({ min: Date.UTC(2026, 0), max: Date.UTC(2150, 0) })
  await fc.assert(
    fc.property(fc.nat({ max: 2 ** 45 }), time, fc.integer({ min: 1, max: 1e11 }), (known, wallMs, laterMs) => {
      const issued = revisionFloor(known, wallMs) + 999 * laterMs
      const floor = revisionFloor(known, wallMs + laterMs)
      assert.ok(floor > issued && floor <= LIMITS.raisedRevisionMax)
    }),
  )
  const known = revisionFloor(0, Date.UTC(2030, 0))
  for (const year of [1970, 2029, 9999]) assert.equal(revisionFloor(known, Date.UTC(year, 0)), known + 2 ** 40)
})

test('checkpoints of mirrors and feeds are not user keys', () => {
  const keys = [
    'flotilla/mirrors/',
    'flotilla/mirrors/shop/',
    'flotilla/feeds/orders',
    'flotilla/',
    'flotilla/mine',
    'a',
  ]
  assert.deepEqual(keys.map(isUserKey), [false, false, false, true, true, true])
})

test('a key is polled before it expires, once however often it is written', () => {
  const schedule = new ExpirySchedule(0)
  schedule.set('long', 3_600_000, 0)
  schedule.set('short', 9_000, 0)
  schedule.set('persisted', 9_000, 0)
  schedule.set('persisted', undefined, 0)
  assert.deepEqual(schedule.take(2_000), [])
  assert.deepEqual(schedule.take(3_000), ['short'])
  for (let nowMs = 3_000; nowMs < 12_000; nowMs += 100) schedule.set('short', nowMs + 9_000, nowMs)
  assert.deepEqual(schedule.take(3_569_000), ['short'])
  assert.deepEqual(schedule.take(3_570_000), ['long'])
  const small = new ExpirySchedule(0, 1)
  small.set('a', 10, 0)
  assert.throws(() => small.set('b', 10, 0), { code: 'INVALID_ARGUMENT' })
})

test('a resume token reaches another only if it does so in every key range', () => {
  const at = (first: number, second: number): string =>
    encodeToken(ALL, [
      { start: '', revision: first },
      { start: 'm', revision: second },
    ])
  const whole = encodeToken(ALL, [{ start: '', revision: 5 }])
  assert.ok(tokenReaches(ALL, at(5, 7), at(5, 6)))
  assert.ok(!tokenReaches(ALL, at(9, 5), at(5, 6)))
  assert.ok(tokenReaches(ALL, at(5, 7), whole) && !tokenReaches(ALL, at(4, 7), whole))
  assert.ok(!tokenReaches(ALL, 'x', whole) && !tokenReaches({ start: 'a', end: undefined }, whole, whole))
  assert.deepEqual([tokenRevision(ALL, at(5, 7)), tokenRevision(ALL, 'x')], [7, 0])
  const wasTold = tokenCoverage(ALL, at(5, 7))
  assert.deepEqual([wasTold('a', 5), wasTold('a', 6), wasTold('z', 7), wasTold('z', 8)], [true, false, true, false])
  assert.equal(tokenCoverage(ALL, '')('a', 1), false)
})

test('an oversized batch is halved, and each key is processed once and in order', async () => {
  const keys = Array.from({ length: 23 }, (_, i) => `k${i}`)
  const taken: string[][] = []
  const take = async (part: readonly string[]): Promise<void> => {
    if (part.length > 3) throw new CliError(EXIT.failed, 'BATCH_TOO_LARGE', 'too much')
    taken.push([...part])
  }
  await inParts(keys, 10, take)
  assert.deepEqual(taken.flat(), keys)
  assert.ok(taken.length < keys.length)
  const never = async (): Promise<void> => {
    throw new CliError(EXIT.failed, 'BATCH_TOO_LARGE', 'too much')
  }
  await assert.rejects(inParts(keys, 10, never), /too much/)
})

test('the guard settles when its own write was attributed to the previous process', () =>
  withVirtualTime(1, async () => {
    const range = { start: '', end: undefined }
    const tokenAt = (revision: number): string => encodeToken(range, [{ start: '', revision }])
    let confirmations = 0
    const change = encodeChange({
      key: 'k',
      revision: 5,
      value: new Uint8Array(0),
      previous: undefined,
      isExpired: false,
    })
    const client = {
      async send({ path, body }: { path: string; body: Buffer }) {
        if (body.includes('linearizable')) confirmations++
        if (path === '/changes') return { body: Buffer.concat([Buffer.from(`${tokenAt(5)}\n`), change]) }
        return { body: Buffer.from(JSON.stringify({ position: tokenAt(5) })) }
      },
    }
    const context = {
      clock: {
        nowMs: () => performance.now(),
        after: (delayMs: number, done: () => void) => setTimeout(done, delayMs),
      },
    }
    const target = {
      name: 'target',
      session: { client, context },
      interrupted() {},
      markReachable() {},
    } as unknown as ClusterConnection
    const doubted: string[] = []
    const guard = new TargetGuard({ target, span: range, onStale: (key) => doubted.push(key) })
    await guard.resume(tokenAt(1), [keyDigest('k')])
    assert.deepEqual(doubted, ['k'])
    guard.wrote(
      [{ kind: 'put', key: 'k', value: Buffer.from('x'), condition: { kind: 'absent' } }],
      [{ ok: true, revision: 5 }],
    )
    await guard.settle()
    assert.ok(guard.isSettled)
    assert.equal(confirmations, 2)
    guard.close()
  }))

test('the terminal report is one line', () => {
  const line = { at: '2026-01-31T12:00:05.000Z', copied: 10, differed: 2, changes: 3, caughtUpTo: null } as const
  assert.equal(
    sentenceOf({ ...line, state: 'caught up', secondsBehind: 0.4 }),
    '12:00:05Z  caught up           10 keys compared, 2 of them written, 3 changes, 0.4 s behind',
  )
  assert.match(
    sentenceOf({ ...line, state: 'source unreachable', secondsBehind: null, reason: 'why' }),
    /3 changes: why$/,
  )
})
