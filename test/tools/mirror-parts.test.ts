/** The parts of `flotilla mirror` that can be judged alone: what differs, when a lifetime has to be asked for again, and what positions say about one another. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import fc from 'fast-check'
import { tokenCoverage, tokenReaches, tokenRevision } from '../../src/router/index.ts'
import { encodeToken } from '../../src/router/watch/watch-token.ts'
import { CliError, EXIT } from '../../tools/cli/index.ts'
import type { ClusterConnection } from '../../tools/transfer/cluster-connection.ts'
import { ExpirySchedule } from '../../tools/transfer/expiry-schedule.ts'
import { inParts } from '../../tools/transfer/in-parts.ts'
import { differences, type Entry, isUserKey, keyOf, type Write } from '../../tools/transfer/keys.ts'
import { sentenceOf } from '../../tools/transfer/mirror/mirror-report.ts'
import { keyDigest, TargetGuard } from '../../tools/transfer/mirror/target-guard.ts'

const ALL = { start: '', end: undefined }

function entry(key: string, value: string, expiresIn?: number): Entry {
  const lifetime = expiresIn === undefined ? {} : { expiresIn }
  return { key, value, encoding: 'utf8', revision: 1, ...lifetime }
}

/** What a target with these entries has afterwards. */
function applied(there: readonly Entry[], writes: readonly Write[]): Map<string, string> {
  const records = new Map(there.map((each) => [keyOf(each), each.value]))
  for (const write of writes)
    if (write.op === 'put') records.set(keyOf(write), write.value)
    else records.delete(keyOf(write))
  return records
}

test('what differs is written, what only the target has is deleted, and nothing else is touched', () => {
  const entries = fc.uniqueArray(fc.tuple(fc.constantFrom(...'abcdefgh'), fc.constantFrom('1', '2')), {
    selector: ([key]) => key,
  })
  fc.assert(
    fc.property(entries, entries, (source, target) => {
      const wanted = source.map(([key, value]) => entry(key, value))
      const there = target.map(([key, value]) => entry(key, value))
      const writes = differences(wanted, there)
      assert.deepEqual(new Map([...applied(there, writes)].sort()), new Map(source.sort()))
      const same = source.filter(([key, value]) => target.some((other) => other[0] === key && other[1] === value))
      assert.ok(writes.every((write) => !same.some(([key]) => key === keyOf(write))))
    }),
  )
})

test('lifetimes that were asked for one after the other are the same, others are not', () => {
  assert.deepEqual(differences([entry('a', '1', 50)], [entry('a', '1', 52)]), [])
  assert.equal(differences([entry('a', '1', 50)], [entry('a', '1', 35)]).length, 1, 'it would go too early')
  const [longer] = differences([entry('a', '1', 500)], [entry('a', '1', 50)])
  assert.deepEqual(longer, { op: 'put', key: 'a', value: '1', ttl: 501 })
  assert.deepEqual(differences([entry('a', '1')], [entry('a', '1', 50)]), [{ op: 'put', key: 'a', value: '1' }])
})

test('what clusters note about themselves is not mirrored', () => {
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

test('a key is looked at before the target would delete it, and again as long as it is given time', () => {
  const lifetimes = new ExpirySchedule(0)
  lifetimes.has('long', 3_600, 0)
  lifetimes.has('short', 10, 0)
  lifetimes.has('stays', 10, 0)
  lifetimes.forget('stays')
  assert.deepEqual(lifetimes.take(4_000), [])
  assert.deepEqual(lifetimes.take(5_000), ['short'])
  assert.equal(lifetimes.isShort('short', 5, 5_000), false, 'nobody has extended it')
  assert.deepEqual(lifetimes.take(8_000), ['short'])
  assert.equal(lifetimes.isShort('short', 9, 8_000), true, 'somebody has')
  lifetimes.has('short', 9, 8_000)
  // As if it were written all the time.
  for (let at = 8_000; at < 12_000; at += 100) lifetimes.has('short', 9, at)
  assert.deepEqual(lifetimes.take(3_569_000), ['short'])
  assert.deepEqual(lifetimes.take(3_570_000), ['long'])
  assert.equal(lifetimes.isShort('unknown', 5, 0), true)
  const few = new ExpirySchedule(0, 1)
  few.has('a', 10, 0)
  assert.throws(() => few.has('b', 10, 0), /too many for one mirror/)
})

test('a position reaches another one where it is as far in every part of the keys', () => {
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

test('keys whose values are too much for one answer are taken over in smaller parts, each once and in order', async () => {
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

test('a change that is told before its own answer, and could be of the process before, holds up nobody', async () => {
  const range = { start: '', end: undefined }
  const tokenAt = (revision: number): string => encodeToken(range, [{ start: '', revision }])
  let connections = 0
  const client = {
    async *lines({ signal }: { signal: AbortSignal }) {
      const change = ['event: put', 'data: {"key":"k","revision":5}', '']
      const progress = [`id: ${tokenAt(5)}`, 'event: progress', 'data: {}', '']
      yield* connections++ === 0 ? [...change, ...progress] : progress
      await once(signal, 'abort')
    },
  }
  const context = {
    clock: {
      nowMs: () => performance.now() * 100,
      after: (delayMs: number, done: () => void) => setTimeout(done, delayMs / 100),
    },
  }
  const target = {
    name: 'target',
    session: { client, context },
    interrupted() {},
    isWell() {},
  } as unknown as ClusterConnection
  const doubted: string[] = []
  const guard = new TargetGuard({ target, span: range, onStale: (key) => doubted.push(key) })
  await guard.resume(tokenAt(1), [keyDigest('k')])
  assert.deepEqual(doubted, ['k'])
  guard.wrote([{ op: 'put', key: 'k', value: 'x' }], [{ ok: true, revision: 5 }])
  await guard.settle()
  assert.ok(guard.isSettled)
  assert.ok(connections > 1)
  guard.close()
})

test('people read one line', () => {
  const line = { at: '2026-01-31T12:00:05.000Z', copied: 10, differed: 2, changes: 3, caughtUpTo: null } as const
  assert.equal(
    sentenceOf({ ...line, state: 'caught up', secondsBehind: 0.4 }),
    '12:00:05  caught up           10 keys compared, 2 of them written, 3 changes, 0.4 s behind',
  )
  assert.match(
    sentenceOf({ ...line, state: 'source unreachable', secondsBehind: null, reason: 'why' }),
    /3 changes: why$/,
  )
})
