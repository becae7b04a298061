/** The overview's health, sparklines and rows of recent events, and the labels of its key space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventRow, Operator } from '../../../src/console/api/shapes.ts'
import { clusterState } from '../../../src/console/app/cluster-state.ts'
import { Readings } from '../../../src/console/app/readings.ts'
import type { VirtualNode } from '../../../src/console/dom/node.ts'
import { sparkline } from '../../../src/console/parts/charts/sparkline.ts'
import { boundLabels } from '../../../src/console/parts/charts/strip.ts'
import { recentActivity } from '../../../src/console/parts/cluster/activity.ts'
import { groupFindings } from '../../../src/console/parts/cluster/findings.ts'
import { totalText } from '../../../src/console/parts/cluster/known.ts'
import { mergedInto } from '../../../src/console/parts/cluster/merges.ts'

const at = (second: number): string => new Date(Date.parse('2026-01-01T12:00:00Z') + second * 1000).toISOString()

function event(second: number, type: string, fields: Partial<EventRow> = {}): EventRow {
  return { id: `${type}-${second}`, ts: at(second), level: 'info', type, store: 's1', data: {}, ...fields }
}

function operator(id: string, kind: string, shard: number, from: number, to?: number): Operator {
  const state = to === undefined ? 'running' : 'finished'
  const endedAt = to === undefined ? null : at(to)
  return { id, kind, shard, state, reason: '', steps: [], createdAt: at(from), endedAt, error: null }
}

function rowsOf(events: readonly EventRow[], operators: readonly Operator[], limit = 12): string[] {
  return recentActivity(events, operators, limit).map((row) => ('event' in row ? row.event.id : row.operator.kind))
}

test('the events of an operator become one row', () => {
  const events = [
    event(10, 'operator_started', { group: 2, data: { operator: 7 } }),
    event(11, 'member_added', { group: 2 }),
    event(12, 'map_updated'),
    event(13, 'operator_finished', { group: 2, data: { operator: 7 } }),
    event(13, 'admin_action', { data: { status: 200, path: '/admin/shards/2/move' } }),
    event(14, 'replica_removed', { group: 2 }),
    event(40, 'split_applied', { group: 3, data: { children: '8,9' } }),
    event(41, 'election_won', { group: 9 }),
  ]
  const operators = [operator('7', 'move', 2, 10, 13), operator('8', 'split', 3, 39)]
  assert.deepEqual(rowsOf(events, operators), ['split', 'move'])
  assert.deepEqual(rowsOf(events, operators, 1), ['split'])
})

test('warnings, and events of other shards, times and kinds, keep their rows', () => {
  const events = [
    event(60, 'leader_changed', { group: 2 }),
    event(15, 'admin_action', { data: { status: 409, path: '/admin/shards/2/move' } }),
    event(14, 'inconsistency_cleared', { group: 2 }),
    event(13, 'snapshot_failed', { group: 2, level: 'warn' }),
    event(12, 'leader_changed', { group: 3 }),
    event(11, 'store_up'),
    event(1, 'leader_changed', { group: 2 }),
  ]
  const [newest, ...older] = events.map(({ id }) => id)
  assert.deepEqual(rowsOf(events, [operator('7', 'move', 2, 10, 20)]), [newest, 'move', ...older])
})

test('the findings decide the word for the cluster, and a stale word has its age and no colour', () => {
  const wordOf = (ok: boolean | null, ...findingCodes: string[]) => clusterState({ ok, health: '', findingCodes })[1]
  assert.deepEqual(
    [wordOf(true), wordOf(null), wordOf(false, 'store-unreachable'), wordOf(false, 'shard-leaderless')],
    ['Healthy', 'Unknown', 'Degraded', 'Outage'],
  )
  assert.equal(wordOf(false, 'isolated', 'shard-leaderless'), 'Isolated')
  assert.deepEqual(clusterState({ ok: true, health: '' }, 12), ['idle', 'Healthy 12 s ago'])
})

test('a finding that several stores share is stated once', () => {
  const finding = (code: 'disk-full' | 'slow-network', subject: string, message: string) =>
    ({ code, subject, message, severity: 'warning', advice: `see ${code}` }) as const
  const groups = groupFindings([
    finding('disk-full', 's1', 's1: full'),
    finding('slow-network', 's1', 'from s1'),
    finding('disk-full', 's2', 's2: full'),
    finding('disk-full', 's3', 's3: nearly full'),
  ])
  assert.deepEqual(
    groups.map(({ message, advice }) => [message, ...advice]),
    [
      ['s1, s2: full; s3: nearly full', 'see disk-full'],
      ['from s1', 'see slow-network'],
    ],
  )
})

test('a sparkline is interrupted where it has no samples, until the history supplies them', () => {
  const readings = new Readings()
  const strokes = (): number[] =>
    (sparkline(readings.of('reads'), 64_000, 'Reads').children as VirtualNode[]).map(
      ({ properties }) => String(properties.d).split('M').length - 1,
    )
  for (const second of [0, 4, 60, 64]) readings.add('reads', second * 1000, second)
  assert.deepEqual(strokes(), [2, 2])
  readings.fill(
    'reads',
    [0, 10, 20, 30, 40, 50, 60].map((second) => ({ atMs: second * 1000, value: 1 })),
  )
  assert.deepEqual(strokes(), [1, 1])
  assert.deepEqual(
    readings.of('reads').map(({ value }) => value),
    [0, 4, 1, 1, 1, 1, 1, 60, 64],
  )
})

test('a merged shard is traced through its events, or else through the operators', () => {
  const merge = (shard: number, other: number): Operator => ({ ...operator('1', 'merge', shard, 0, 1), with: other })
  const prepared = event(5, 'merge_prepared', { data: { target: 2 } })
  assert.equal(mergedInto(3, [], [event(6, 'leader_lost'), prepared]), 2)
  assert.equal(mergedInto(3, [], [event(6, 'merge_rolled_back'), prepared]), undefined)
  assert.equal(mergedInto(3, [merge(2, 3), merge(3, 4)], []), 2)
  assert.equal(mergedInto(3, [{ ...merge(3, 7), state: 'failed' }, merge(3, 2)], []), 2)
  assert.equal(mergedInto(9, [merge(2, 3)], []), undefined)
})

for (const [name, bounds, labels] of [
  ['short or unrelated boundaries stay whole', ['4', 'a/1', 'a/2', 'user/1'], ['4', 'a/1', 'a/2', 'user/1']],
  [
    'each run of neighbours loses its own prefix',
    ['4', 'load/0250', 'load/0500', 'load/1000', 'orders/2026-03', 'orders/2026-09', 'z'],
    ['4', '…0250', '…0500', '…1000', '…03', '…09', 'z'],
  ],
  [
    'a longer prefix within a run is removed too',
    ['load/a', 'load/user/00001250', 'load/user/00002500'],
    ['…a', '…1250', '…2500'],
  ],
  ['a boundary that is the common prefix stays whole', ['load/', 'load/5'], ['load/', '…5']],
  ['escapes are not cut', ['load\\x01', 'load\\x02'], ['…\\x01', '…\\x02']],
  ['surrogate pairs are not cut', ['load😀', 'load😁'], ['…😀', '…😁']],
] as const) {
  test(`tile labels: ${name}`, () => assert.deepEqual(boundLabels(bounds), labels))
}

test('a sum with unknown parts is a lower bound, and never 0', () => {
  const sums = [[0, 0], [0, null], [2, null, 3], [null]].map((values) => totalText(values, String))
  assert.deepEqual(sums, ['0', '–', '≥ 5', '–'])
})
