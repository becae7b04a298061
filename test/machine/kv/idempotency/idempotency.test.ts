/**
 * Idempotent writes apply once and return their original result, despite later writes, shard changes and new leaders.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isMetadataRow } from '../../../../src/base/index.ts'
import {
  encodeKvCommand,
  type KvIdempotentWrite,
  type KvOperation,
  type KvResult,
} from '../../../../src/machine/index.ts'
import { operationOn } from '../../../support/builders/machine-arbitraries.ts'
import { Host } from '../../host.ts'

const MINUTE_MS = 60_000
const NONE = { kind: 'none' } as const

const put = (
  key: string,
  value = 'v',
  condition: (KvOperation & { kind: 'put' })['condition'] = NONE,
): KvOperation => ({
  kind: 'put',
  key,
  value: Buffer.from(value),
  condition,
})
const del = (key: string): KvOperation => ({ kind: 'delete', key, condition: NONE })
const get = (key: string): KvOperation => ({ kind: 'get', key })
const done = (...results: unknown[]) => ({ kind: 'operations', results })

test('a retry changes nothing and returns the original result, even after other writes', () => {
  const host = new Host()
  const write = host.operations([put('a', '1', { kind: 'absent' })])
  const first = host.once('k', write)
  assert.deepEqual(first, done({ kind: 'put', revision: 1 }))
  host.run(host.operations([put('a', '2')]))
  assert.deepEqual(host.once('k', write), first)
  assert.deepEqual([host.data.text('a'), host.machine.revision], ['2', 2])
  assert.deepEqual(host.once('l', write), done({ kind: 'condition-failed', revision: 2 }), 'another key, another write')
})

test('a delete of an absent key is deduplicated too', () => {
  const host = new Host()
  const remove = host.operations([del('a')])
  const first = host.once('k', remove)
  host.run(host.operations([put('a')]))
  assert.deepEqual(host.once('k', remove), first)
  assert.equal(host.data.text('a'), 'v')
})

test('a failed condition is not recorded, so a retry is evaluated again', () => {
  const host = new Host()
  const write = host.operations([put('a', 'x', { kind: 'exists' })])
  assert.deepEqual(host.once('k', write), done({ kind: 'condition-failed', revision: undefined }))
  assert.equal(host.data.outcomes, 0)
  host.run(host.operations([put('a')]))
  assert.deepEqual(host.once('k', write), done({ kind: 'put', revision: 2 }))
})

test('reusing an idempotency key for another request is rejected without effect', () => {
  const host = new Host()
  host.once('k', host.operations([put('a'), put('b')]))
  const other = host.operations([put('a', 'x'), put('c', 'x')])
  assert.deepEqual(host.once('k', other, { fingerprint: 2 }), { kind: 'key-reused' })
  assert.deepEqual([host.data.text('a'), host.data.text('c')], ['v', undefined])
})

test('an atomic command is recorded as a whole, and its reads return current values', () => {
  const host = new Host()
  const batch = host.operations([get('a'), put('a', '1', { kind: 'absent' }), del('b'), put('c')], true)
  assert.deepEqual(
    host.once('k', batch),
    done(
      { kind: 'get', found: false },
      { kind: 'put', revision: 1 },
      { kind: 'delete', deleted: false, revision: 1 },
      { kind: 'put', revision: 2 },
    ),
  )
  assert.equal(host.data.outcomes, 1)
  const again = host.once('k', batch)
  assert.ok(again.kind === 'operations')
  const [read, ...others] = again.results
  assert.ok(read?.kind === 'get' && read.found)
  assert.deepEqual([Buffer.from(read.value).toString(), read.revision], ['1', 1])
  assert.deepEqual(others.slice(0, 1), [{ kind: 'put', revision: 1 }])
  const failing = host.operations([put('d'), put('a', '2', { kind: 'absent' })], true)
  assert.deepEqual(host.once('l', failing), { kind: 'aborted', index: 1, revision: 1 })
  assert.deepEqual([host.data.outcomes, host.data.text('d')], [1, undefined])
})

test('a query for an atomic command’s result changes nothing', () => {
  const host = new Host()
  const only = host.operations([get('b')], true)
  const ask = (): KvResult => host.once('k', only)
  assert.deepEqual(ask(), done({ kind: 'get', found: false }))
  const results = host.once('k', host.operations([get('a'), put('b'), put('c')], true))
  assert.deepEqual(ask(), results)
  assert.equal(host.data.outcomes, 1)
  // Also where it was a single write, which is as long as the question.
  const single = host.once('l', host.operations([put('b')], true))
  assert.deepEqual(host.once('l', only), single)
})

test('other commands are recorded per operation, so a retry can be split differently', () => {
  const host = new Host()
  const operations = [put('a'), get('a'), put('m'), put('z'), put('a', '2')]
  const first = host.once('k', host.operations(operations))
  assert.ok(first.kind === 'operations')
  const left = new Host({ start: '', end: 'n', epoch: { range: 2 } }, host)
  const right = new Host({ start: 'n', end: undefined, epoch: { range: 2 } }, host)
  const pick = (positions: readonly number[]): KvOperation[] => positions.map((i) => operations[i] ?? assert.fail())
  const parts = [
    [left, [0, 2, 4], [0, 1, 3]],
    [right, [3], [2]],
  ] as const
  for (const [shard, positions, writesBefore] of parts) {
    const again: KvResult = shard.once('k', shard.operations(pick(positions)), { positions: [...writesBefore] })
    const expected: unknown[] = positions.map((i) => first.results[i])
    assert.deepEqual(again, done(...expected))
  }
  assert.equal(host.data.text('a'), '2')
})

test('deduplication records last at least ten minutes and then expire', () => {
  const host = new Host()
  const write = host.operations([put('a')])
  host.once('first', write)
  for (let i = 0; i < 3_000; i++) host.once(`${i}`, write)
  const { revision } = host.machine
  host.nowMs += 10 * MINUTE_MS
  host.expire()
  host.once('first', write)
  assert.equal(host.machine.revision, revision, 'it is known')
  host.nowMs += 2 * MINUTE_MS
  for (let i = 0; i < 10; i++) host.expire()
  assert.deepEqual([host.data.outcomes, host.data.due.size], [0, 0])
  assert.equal(host.data.text('a'), 'v', 'the record stays')
  assert.equal(host.machine.revision, revision, 'nobody is told that an outcome has gone')
})

test('a write older than the deduplication window has no effect, even after a merge', () => {
  const host = new Host()
  const write = host.operations([put('a')])
  const askedMs = host.nowMs
  host.once('k', write, { askedMs })
  host.nowMs += 11 * MINUTE_MS
  host.expire()
  assert.equal(host.data.outcomes, 0)
  // Merge into a shard whose clock has not advanced and whose leader is behind.
  const neighbour = new Host()
  neighbour.machine.absorb(host.machine.save())
  const merged = new Host({ start: '', end: undefined, epoch: { range: 3 } }, neighbour)
  for (const shard of [host, merged]) {
    const late = shard.once('k', shard.operations([put('a', 'again')]), { askedMs })
    assert.deepEqual(late, { kind: 'late', clockMs: host.nowMs })
  }
  assert.deepEqual([host.data.text('a'), merged.data.text('a')], ['v', undefined])
})

test('a request with a missing or future timestamp is rejected with the current time', () => {
  const host = new Host()
  const write = host.operations([put('a')])
  for (const askedMs of [0, host.nowMs + 2 * MINUTE_MS])
    assert.deepEqual(host.once('k', write, { askedMs }), { kind: 'late', clockMs: host.nowMs })
  assert.equal(host.once('k', write, { askedMs: host.nowMs + MINUTE_MS / 2 }).kind, 'operations')
  // This also holds in a cluster younger than the window, so a request without a timestamp never has an effect.
  const young = new Host()
  young.nowMs = 5_000
  assert.deepEqual(young.once('k', write, { askedMs: 0 }), { kind: 'late', clockMs: 5_000 })
})

test('a retried range delete resumes and spares newer keys', () => {
  const host = new Host()
  const keys = Array.from({ length: 7 }, (_, i) => `a${i}`)
  host.run(host.operations(keys.map((key) => put(key))))
  const slice = (from: string, shard: Host = host, end?: string): KvResult =>
    shard.once('k', { kind: 'delete-range', rangeEpoch: shard.epoch, start: from, end, keysMax: 3 })
  assert.deepEqual(slice('a'), { kind: 'range-deleted', deleted: 3, next: 'a2\0' })
  host.run(host.operations([put('a1', 'new')]))
  assert.deepEqual(slice('a'), { kind: 'range-deleted', deleted: 3, next: 'a2\0' })
  assert.equal(host.data.text('a1'), 'new')
  const right = new Host({ start: 'a2', end: 'c', epoch: { range: 2 } }, host)
  assert.deepEqual(slice('a2\0', right, 'b'), { kind: 'range-deleted', deleted: 3, next: 'a5\0' })
  assert.deepEqual(slice('a5\0', right, 'b'), { kind: 'range-deleted', deleted: 1, next: 'b' })
  assert.deepEqual(
    [...host.data.records.keys()].filter((key) => !isMetadataRow(key)),
    ['a1'],
  )
})

test('a command with a stale epoch changes nothing, including the clock', () => {
  const host = new Host()
  host.once('k', host.operations([put('a')]))
  const before = host.machine.save()
  host.nowMs += 5_000
  const operations = [put('a', 'x')]
  assert.deepEqual(host.once('k', { kind: 'operations', rangeEpoch: 2, atomic: false, operations }), {
    kind: 'stale-epoch',
  })
  const rows = [...host.data.due.values()]
  host.nowMs += 60 * MINUTE_MS
  assert.deepEqual(host.run({ kind: 'expire', rangeEpoch: 2, clockMs: host.nowMs, rows }), { kind: 'stale-epoch' })
  assert.deepEqual([host.machine.save(), host.data.outcomes], [before, 1])
})

test('an idempotent command grows the data only if the wrapped one does', () => {
  const { machine } = new Host()
  const write = { kind: 'operations', rangeEpoch: 1, atomic: false, operations: [put('a')] } as const
  const once = { key: 'k', fingerprint: 1, askedMs: 1, positions: [0] }
  // A nearly full disk still accepts commands that free space.
  const grows = (command: KvIdempotentWrite): boolean =>
    machine.grows(encodeKvCommand({ kind: 'once', rangeEpoch: 1, once, proposedMs: 0, command }))
  assert.deepEqual([grows(write), grows({ ...write, operations: [del('a')] })], [true, false])
})

test('property: retries at any position do not change the result', async () => {
  const operations = fc.array(operationOn(fc.constantFrom('a', 'b', 'c')), { minLength: 1, maxLength: 4 })
  const requests = fc.array(fc.record({ operations, atomic: fc.boolean() }), { minLength: 1, maxLength: 12 })
  await fc.assert(
    fc.property(requests, fc.array(fc.nat(), { maxLength: 20 }), (requests, repeats) => {
      const plain = new Host()
      const host = new Host()
      const answers: KvResult[] = []
      const answer = (i: number): KvResult => {
        const { operations, atomic } = requests[i] ?? assert.fail()
        return host.once(`${i}`, host.operations(operations, atomic), { fingerprint: i + 1 })
      }
      for (const [i, { operations, atomic }] of requests.entries()) {
        answers.push(answer(i))
        assert.deepEqual(answers[i], plain.run(plain.operations(operations, atomic)))
        const again = repeats[i]
        const earlier = again === undefined ? i : again % (i + 1)
        const known = answers[earlier] ?? assert.fail()
        // A command without effect may succeed on retry, which is tested above.
        const isWhole = known.kind === 'operations' && known.results.every(({ kind }) => kind !== 'condition-failed')
        if (!isWhole) continue
        const repeated = answer(earlier)
        assert.ok(repeated.kind === 'operations')
        for (const [position, result] of repeated.results.entries())
          if (result.kind !== 'get') assert.deepEqual(result, known.results[position])
      }
      const recordsOf = ({ data }: Host) => [...data.records].filter(([key]) => !isMetadataRow(key))
      assert.deepEqual(recordsOf(host), recordsOf(plain))
      assert.equal(host.machine.revision, plain.machine.revision)
    }),
    { numRuns: 300 },
  )
})
