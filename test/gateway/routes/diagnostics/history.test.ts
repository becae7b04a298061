/** `GET /admin/history`: the shared time axis, event marks and validation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FIGURE_NAMES } from '../../../../src/base/index.ts'
import type { EventView } from '../../../../src/gateway/index.ts'
import { marksOf } from '../../../../src/gateway/routes/diagnostics/history.ts'
import { run } from '../../../support/cli/run.ts'
import { type Harness, startHarness } from '../../../support/gateway/harness.ts'

interface Query {
  readonly fromMs: number
  readonly stepMs: number
  readonly steps: number
  readonly names: readonly string[]
}

function event(type: string, ts: string, more: Partial<EventView> = {}): EventView {
  return { id: ts, ts, level: 'info', type, store: 's1', data: {}, ...more }
}

async function start(t: Parameters<typeof startHarness>[0]): Promise<{ readonly h: Harness; readonly asked: Query[] }> {
  const asked: Query[] = []
  const tell = (query: unknown, factor: number): object => {
    const { steps, names, fromMs } = query as Query
    asked.push(query as Query)
    const values = Array.from({ length: steps }, (_, step) => (step === 0 ? null : step * factor))
    return {
      figures: Object.fromEntries(names.map((name) => [name, values])),
      marks: factor === 1 ? [event('node_started', new Date(fromMs).toISOString(), { data: { version: '1' } })] : [],
    }
  }
  const h = await startHarness(t, { recall: async (_what, query) => tell(query, 1) })
  h.router.onRecall = (store, what, query) => {
    if (store === 's3') throw new Error('store s3 does not answer')
    return what === 'audit' ? { changes: [] } : tell(query, 2)
  }
  return { h, asked }
}

test('queries all stores with the same steps at the requested resolution', async (t) => {
  const { h, asked } = await start(t)
  const answer = (await h.ask('/admin/history?figures=cpu,write_p99&since=10m')).json()
  assert.deepEqual(asked[0], asked[1])
  const { fromMs = 0, stepMs, steps = 0, names } = asked[0] ?? {}
  assert.deepEqual([stepMs, names, fromMs % 10_000], [10_000, ['write_p99', 'cpu'], 0])
  assert.ok(steps >= 59 && steps <= 61, String(steps))
  assert.deepEqual([answer.stepSeconds, answer.units], [10, { write_p99: 'seconds', cpu: 'share' }])
  assert.equal(Date.parse(answer.to), fromMs + steps * 10_000)
  assert.deepEqual(
    answer.stores.map((each: { store: string; figures: { cpu: number[] } }) => [each.store, each.figures.cpu[3]]),
    [
      ['s1', 3],
      ['s2', 6],
    ],
  )
  assert.deepEqual(answer.missing, [{ store: 's3', reason: 'store s3 does not answer' }])
  assert.deepEqual(
    answer.marks.map(({ text }: { text: string }) => text),
    ['s1 started, version 1'],
  )
  for (const [query, wanted] of [
    ['', 20_000],
    ['since=24h', 600_000],
    ['since=336h&points=1000', 1_800_000],
    ['since=336h&points=1', 1_209_600_000],
    ['since=3h&until=2h&points=30', 120_000],
  ] as const) {
    asked.length = 0
    await h.ask(`/admin/history?store=s1&${query}`)
    assert.deepEqual([asked.length, asked[0]?.stepMs, asked[0]?.names.length], [1, wanted, FIGURE_NAMES.length], query)
  }
})

test('rejects invalid queries and lists the valid values', async (t) => {
  const { h } = await start(t)
  const wrong = [
    'figures=mood',
    'since=1h&until=2h',
    'since=400h',
    'points=0',
    'points=1001',
    'format=sse',
    'since=soon',
  ]
  for (const query of wrong) await h.problem(`/admin/history?${query}`, {}, 400, 'INVALID_ARGUMENT')
  const { hint } = await h.problem('/admin/history?figures=cpu,mood', {}, 400, 'INVALID_ARGUMENT')
  assert.match(String(hint), /write_p99/)
})

test('CSV has one row per step and store', async (t) => {
  const { h } = await start(t)
  const answer = await h.ask('/admin/history?figures=cpu&since=1m&format=csv')
  const [header, first, second] = answer.text.split('\r\n')
  assert.equal(header, 'ts,store,cpu')
  assert.match(`${first}\n${second}`, /^2.*Z,s1,\n2.*Z,s2,$/)
  assert.equal(answer.headers['flotilla-missing-stores'], 's3')
})

test('events of one kind within a step are one mark', () => {
  const at = (second: number): string => new Date(second * 1000).toISOString()
  const election = (second: number, group: number): EventView => event('election_won', at(second), { group })
  const marks = marksOf(
    [
      election(12, 4),
      election(3, 2),
      election(4, 3),
      event('operator_finished', at(5), { group: 7, data: { kind: 'split', state: 'finished' } }),
      event('operator_finished', at(6), { group: 8, data: { kind: 'move', state: 'failed' } }),
      event('config_changed', at(7), { data: { changes: 'a from 1 to 2' } }),
      event('store_down', at(8), { peer: 's3' }),
      event('disk_filling', at(9)),
    ],
    0,
    10_000,
  )
  assert.deepEqual(
    marks.map(({ text, count }) => [text, count]),
    [
      ['s1 was elected for 2 shards', 2],
      ['split of shard 7', 1],
      ['move of shard 8 failed', 1],
      ['settings changed: a from 1 to 2', 1],
      ['s3 was marked down', 1],
      ['disk filling on s1', 1],
      ['s1 was elected for shard 4', 1],
    ],
  )
})

test('a mark never stands for events that differ in more than their shard', () => {
  const at = (second: number): string => new Date(second * 1000).toISOString()
  const change = (version: number, changes: string) =>
    event('config_changed', at(version), { data: { version, changes } })
  const move = (group: number, state: string) =>
    event('operator_finished', at(7), { group, data: { kind: 'move', state } })
  const events = [
    change(1, 'a: 1 -> 2'),
    change(2, 'a: 2 -> 1'),
    change(3, 'a: 1 -> 2'),
    ...['s2', 's3', 's2'].map((peer) => event('store_suspected', at(4), { peer })),
    ...[2, 3].map((group) => event('quorum_lost', at(5), { group })),
    event('leaders_missing', at(6), { data: { replicas: 4 } }),
    move(2, 'finished'),
    move(3, 'failed'),
    move(4, 'finished'),
    event('operator_finished', at(8), { peer: 's3', data: { kind: 'drain', state: 'finished' } }),
    ...[5, 5].map((group) => event('election_won', at(9), { group })),
  ]
  assert.deepEqual(
    marksOf(events, 0, 10_000).map(({ text }) => text),
    [
      'settings changed: a: 1 -> 2',
      'settings changed: a: 2 -> 1',
      'settings changed: a: 1 -> 2',
      's2 became unreachable (2 times)',
      's3 became unreachable',
      's1 lost the quorum of 2 shards',
      's1 finds no quorum for 4 of its shards',
      'move of 2 shards',
      'move of shard 3 failed',
      'drain of s3',
      's1 was elected for shard 5 (2 times)',
    ],
  )
})

test('flotilla history plots each metric and reports missing data', async (t) => {
  const { h } = await start(t)
  const endpoint = ['-e', `http://${h.gateway.address}`]
  const table = await run(['history', 'cpu', '--since', '1m', '-o', 'table', ...endpoint])
  assert.match(table.stdout, /^FIGURE +STORE +TREND +LOWEST +HIGHEST +LAST\ncpu +s1 +[▁-█]+ +100 % /)
  assert.match(table.stdout, /s1 started, version 1/)
  assert.match(table.stderr, /^warning: no data from store s3: /)
  const csv = await run(['history', 'all', '-o', 'csv', ...endpoint])
  assert.match(csv.stdout, /^ts,store,requests,/)
  assert.equal((await run(['history', 'mood', ...endpoint])).exitCode, 2)
  const slow = await run(['slow', '-o', 'table', ...endpoint])
  assert.equal(slow.stdout, 'no slow requests\n')
})
