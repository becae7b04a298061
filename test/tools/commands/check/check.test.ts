/** The failures that `flotilla check` detects. The process tests run it against healthy clusters. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { latenciesOf } from '../../../../tools/cli/percentiles.ts'
import { finding } from '../../../../tools/commands/check/check-finding.ts'
import { evaluatePerformance } from '../../../../tools/commands/check/check-perf.ts'
import { coverageProblems } from '../../../../tools/commands/check/check-ranges.ts'
import { DifferenceSummary } from '../../../../tools/commands/check/difference-summary.ts'
import { sendJson, sendProblem, startFakeGateway } from '../../../support/cli/fake-gateway.ts'
import { run } from '../../../support/cli/run.ts'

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

/** Runs `check ranges`. In the first attempt only, s2 fails after `failsAfterMs`, and s3 has another map if `differs`. */
async function checkWithFault(t: TestContext, failsAfterMs: number, differs: boolean) {
  const [s1, s2, s3] = [await startFakeGateway(), await startFakeGateway(), await startFakeGateway()]
  t.after(() => Promise.all([s1.close(), s2.close(), s3.close()]))
  const stores = Object.entries({ s1, s2, s3 }).map(([id, { endpoint }]) => ({ id, address: new URL(endpoint).host }))
  let nowMs = 0
  let attempts = 0
  s1.misbehaviour = ({ url }, response) => {
    if (url !== '/admin/stores') return false
    attempts++
    sendJson(response, 200, { stores })
    return true
  }
  s2.misbehaviour = (_, response) => {
    if (attempts > 1) return false
    nowMs += failsAfterMs
    sendProblem(response, 504, 'TIMEOUT', 'no response')
    return true
  }
  s3.misbehaviour = (_, response) => {
    if (attempts > 1 || !differs) return false
    sendJson(response, 200, { shards: [] })
    return true
  }
  const { stdout } = await run(['-e', s1.endpoint, 'check', 'ranges', '-o', 'csv'], { nowMs: () => nowMs })
  return [attempts, stdout.split('\n').find((row) => row.includes(',agreement,'))]
}

test('ranges: retries a quick failure and a changed map, but not a timeout', async (t) => {
  assert.equal((await checkWithFault(t, 10, false))[1], 'true,agreement,3 stores have the same map')
  assert.deepEqual(await checkWithFault(t, 10_000, false), [1, 'false,agreement,s2: no response'])
  assert.deepEqual(await checkWithFault(t, 10_000, true), [2, 'false,agreement,s2: no response'])
})

test('consistency: a differing value is not hidden by records that differ only in their revision', () => {
  const summary = new DifferenceSummary()
  for (const key of 'abcdefgz') {
    const versions = [1, 2].map((revision) => ({
      store: `s${revision}`,
      record: { value: btoa(key === 'z' ? `v${revision}` : 'v'), revision, expiresAtMs: null },
    }))
    summary.add({ key, metadataRow: null, versions })
  }
  assert.match(summary.text, /values: 1; .*: 7; z: s1 has revision 1, s2 has revision 2$/)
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
