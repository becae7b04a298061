/** The failures that `flotilla check` detects. The process tests run it against healthy clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latenciesOf } from '../../tools/cli/percentiles.ts'
import { differencesOf } from '../../tools/commands/check/check-consistency.ts'
import { finding } from '../../tools/commands/check/check-finding.ts'
import { evaluatePerformance } from '../../tools/commands/check/check-perf.ts'
import { coverageProblems } from '../../tools/commands/check/check-ranges.ts'
import { sendJson, sendProblem, startFakeGateway } from './fake-gateway.ts'
import { run } from './run.ts'

function shard(id: number, start: string, end: string | null): Parameters<typeof coverageProblems>[0][number] {
  return {
    id,
    kind: 'data',
    start,
    end,
    epoch: { membership: 1, range: 1 },
    leader: 's1',
    replicas: [],
    bytes: 0,
    keys: 0,
  }
}

test('ranges: reports gaps, overlaps and uncovered ends', () => {
  assert.deepEqual(coverageProblems([shard(3, 'm%FF', null), shard(2, '', 'm%FF')]), [])
  assert.deepEqual(coverageProblems([]), ['there are no data shards'])
  assert.deepEqual(coverageProblems([shard(2, 'a', 'm'), shard(3, 'n', 'z')]), [
    'keys below a belong to no shard',
    'keys from m to n belong to no shard',
    'keys from z on belong to no shard',
  ])
  assert.deepEqual(coverageProblems([shard(2, '', 'n'), shard(3, 'm', null)]), ['shards 2 and 3 overlap'])
  assert.deepEqual(coverageProblems([shard(2, '', null), shard(3, 'm', null)]), ['shards 2 and 3 overlap'])
  // Bounds compare as bytes, so %FF sorts after every letter.
  assert.deepEqual(coverageProblems([shard(2, '', 'a'), shard(4, '%FF', null), shard(3, 'a', '%FF')]), [])
  assert.deepEqual(coverageProblems([shard(2, '', 'b'), shard(3, 'b', 'b'), shard(4, 'b', null)]), [
    'shard 3 is empty: from b to b',
  ])
})

test('ranges: a store that times out is reported without further attempts', async (t) => {
  const [gateway, hung] = [await startFakeGateway(), await startFakeGateway()]
  t.after(() => Promise.all([gateway.close(), hung.close()]))
  let nowMs = 0
  let attempts = 0
  gateway.misbehaviour = ({ url }, response) => {
    if (url !== '/admin/stores') return false
    attempts++
    sendJson(response, 200, { stores: [{ id: 's2', address: new URL(hung.endpoint).host, state: 'up' }] })
    return true
  }
  hung.misbehaviour = (_, response) => {
    nowMs += 10_000
    sendProblem(response, 504, 'TIMEOUT', 'no response')
    return true
  }
  const { exitCode, stdout } = await run(['-e', gateway.endpoint, 'check', 'ranges'], {
    isTerminal: true,
    nowMs: () => nowMs,
  })
  assert.deepEqual([exitCode, attempts], [1, 1])
  assert.match(stdout, /^FAILED +agreement +s2: /m)
})

test('consistency: reports differing values, differing revisions and missing keys', () => {
  const members = ['s1', 's2'].map((store) => ({ store, endpoint: '' }))
  const entry = { key: 'k', value: 'v', encoding: 'utf8', revision: 7 } as const
  assert.deepEqual(differencesOf(members, [[entry], [entry]]), [])
  assert.deepEqual(differencesOf(members, [[entry], []]), ['k: s1 has revision 7, s2 lacks the key'])
  assert.deepEqual(differencesOf(members, [[entry], [{ ...entry, revision: 8 }]]), [
    'k: s1 has revision 7, s2 has revision 8',
  ])
  assert.equal(differencesOf(members, [[entry], [{ ...entry, value: 'w' }]]).length, 1)
  assert.equal(differencesOf(members, [[entry], [{ ...entry, keyEncoding: 'base64' }]]).length, 2)
})

test('performance: fails on high latency, low throughput or errors', () => {
  const fast = Array.from({ length: 1000 }, () => 5)
  const oks = (...all: Parameters<typeof evaluatePerformance>): boolean[] =>
    evaluatePerformance(...all).map(({ ok }) => ok)
  assert.deepEqual(oks(fast, new Map(), 100, 10_000), [true, true, true])
  assert.deepEqual(oks(fast.slice(200), new Map(), 100, 10_000), [false, true, true])
  assert.deepEqual(oks([...fast, ...Array(20).fill(900)], new Map(), 100, 10_000), [true, false, true])
  assert.deepEqual(oks(fast, new Map([['TIMEOUT', 1]]), 100, 10_000), [true, true, false])
  assert.deepEqual(oks([], new Map(), 100, 10_000), [false, false, true])
})

test('percentiles use the nearest-rank method', () => {
  const samples = Array.from({ length: 100 }, (_, position) => 100 - position)
  assert.deepEqual(latenciesOf(samples), { minMs: 1, avgMs: 50.5, p50Ms: 50, p90Ms: 90, p99Ms: 99, maxMs: 100 })
  assert.deepEqual(Object.values(latenciesOf([])), Array(6).fill(null))
})

test('a finding lists the first problems and counts the rest', () => {
  const problems = Array.from({ length: 8 }, (_, number) => `p${number}`)
  assert.deepEqual(finding('x', problems, 'fine'), { what: 'x', ok: false, detail: 'p0; p1; p2; p3; p4; and 3 more' })
  assert.deepEqual(finding('x', [], 'fine'), { what: 'x', ok: true, detail: 'fine' })
})
