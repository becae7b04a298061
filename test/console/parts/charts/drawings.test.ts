/** Layout computations for charts, election diagrams and the heat map. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { EventRow } from '../../../../src/console/api/shapes.ts'
import { link, routeOf } from '../../../../src/console/app/route.ts'
import { niceTop, pathOf } from '../../../../src/console/parts/charts/chart-shape.ts'
import { between, clamped, closer, HeatGrid, intensity } from '../../../../src/console/parts/charts/heat.ts'
import { cellOf, cellQuery, windowOf, windowQuery } from '../../../../src/console/parts/charts/heat-link.ts'
import { sequenceOf } from '../../../../src/console/parts/charts/sequence.ts'
import { extentOf, ticksOf } from '../../../../src/console/parts/charts/time-shape.ts'
import { electionCalls, heatmapAnswer } from '../../../support/gateway/console-answers.ts'

const START_MS = Date.parse('2026-01-01T12:00:00Z')
const QUARTER_MINUTE = { from: '2026-01-01T12:00:00Z', to: '2026-01-01T12:00:15Z' }

function event(type: string, term: number, afterMs: number): EventRow {
  const ts = new Date(START_MS + afterMs).toISOString()
  return { id: `${type}-${term}-${afterMs}`, ts, level: 'info', type, store: 's1', group: 2, term, data: {} }
}

test('a chart has a round maximum and leaves gaps for missing data', () => {
  assert.deepEqual(
    [0, 0.3, 1, 1.1, 260, 1_000].map((value) => niceTop(value)),
    [1, 0.5, 1, 2, 500, 1_000],
  )
  assert.deepEqual(
    [900, 1_500, 3 * 1_048_576].map((value) => niceTop(value, true)),
    [1_000, 2_048, 5 * 1_048_576],
  )
  assert.equal(
    pathOf([1, null, 0, 1], 1, (step) => step * 10),
    'M0.0,3.0h0.1M20.0,109.0h0.1L30.0,3.0',
  )
})

test('a time axis has ticks at round times, with room for labels', async () => {
  const words = (from: string, to: string): string[] =>
    ticksOf({ fromMs: Date.parse(`${from}Z`), toMs: Date.parse(`${to}Z`) }).map((tick) => tick.label)
  assert.deepEqual(words('2026-03-03T12:00:01', '2026-03-03T12:00:11'), ['12:00:05', '12:00:10'])
  assert.deepEqual(words('2026-03-03T11:58', '2026-03-03T12:58'), ['12:00', '12:20', '12:40'])
  assert.deepEqual(words('2026-02-20T12:00', '2026-03-06T12:00'), ['24 Feb', '28 Feb', '4 Mar'])
  assert.deepEqual(words('2026-03-03T12:00', '2026-03-04T12:00'), ['12:00', '18:00', '4 Mar', '06:00', '12:00'])
  assert.deepEqual(ticksOf({ fromMs: 5, toMs: 5 }), [])
  const year = 365 * 24 * 3_600_000
  const from = fc.integer({ min: START_MS - year, max: START_MS + year })
  await fc.assert(
    fc.property(from, fc.integer({ min: 4_000, max: year }), (fromMs, lengthMs) => {
      const ticks = ticksOf({ fromMs, toMs: fromMs + lengthMs })
      assert.ok(ticks.length >= 1 && ticks.length <= 5, `${ticks.length} marks`)
      assert.ok(ticks.every(({ percent }) => percent >= 0 && percent <= 100))
      // A day name separates ticks with equal labels.
      const words = ticks.map((tick) => tick.label)
      for (const [place, word] of words.entries()) {
        const next = words.indexOf(word, place + 1)
        assert.ok(next < 0 || words.slice(place + 1, next).some((between) => /[a-z]/i.test(between)), words.join())
      }
    }),
  )
})

test('a span is clipped to its container', () => {
  const whole = { fromMs: 100, toMs: 200 }
  assert.deepEqual(extentOf({ fromMs: 125, toMs: 175 }, whole), { left: 25, width: 50 })
  assert.deepEqual(extentOf({ fromMs: 0, toMs: 300 }, whole), { left: 0, width: 100 })
  assert.deepEqual(extentOf({ fromMs: 300, toMs: 400 }, whole), { left: 100, width: 0 })
})

test('a sequence diagram contains exactly one election', () => {
  const calls = electionCalls(2, 3, START_MS, ['s1', 's2', 's3'])
  const events = [
    event('election_won', 2, -1_000),
    event('leader_changed', 2, -900),
    event('leader_lost', 2, -40),
    event('leader_lost', 2, -60_000),
    event('election_started', 3, 10),
    event('election_won', 3, 20),
    event('leader_lost', 3, 60_000),
  ]
  const sequence = sequenceOf(3, events, calls, ['s1', 's2', 's4'])
  assert.ok(sequence !== undefined)
  assert.deepEqual(sequence.lanes, ['s1', 's2', 's3', 's4'])
  assert.deepEqual(
    sequence.marks.map(({ label, tone }) => [label, tone]),
    [
      ['leader lost', 'bad'],
      ['election started', 'plain'],
      ['election won', 'good'],
    ],
  )
  const lost = sequence.arrows.filter(({ isLost }) => isLost)
  assert.deepEqual(
    lost.map(({ kind, from, to }) => [kind, from, to]),
    [['ask', 's1', 's3']],
  )
  const answers = sequence.arrows.filter(({ kind }) => kind === 'answer')
  assert.equal(answers.length, 3)
  for (const { from, to, startMs, endMs } of answers) assert.ok(to === 's1' && from !== 's1' && endMs >= startMs)
  assert.equal(sequence.fromMs, START_MS - 40)
  assert.equal(sequenceOf(9, events, calls, []), undefined)
})

test('the heat map viewport stays in bounds', async () => {
  const grid = new HeatGrid(heatmapAnswer(START_MS))
  assert.deepEqual(grid.whole, { fromStep: 0, toStep: 120, fromRow: 0, toRow: 48 })
  assert.equal(grid.start(0), '')
  assert.equal(grid.end(47), null)
  assert.equal(grid.end(0), grid.start(1))
  const [reads, writes] = (['reads', 'writes'] as const).map((heat) => grid.value(heat, { step: 3, row: 9 }))
  assert.equal(grid.value('both', { step: 3, row: 9 }), Number(reads) + Number(writes))
  assert.equal(grid.stepMs(120), START_MS)
  const cell = fc.record({ step: fc.nat(119), row: fc.nat(47) })
  await fc.assert(
    fc.property(cell, cell, cell, (a, b, at) => {
      const window = clamped(between(a, b), grid.whole)
      assert.deepEqual(window, between(a, b))
      const near = closer(window, at, grid.whole)
      assert.deepEqual(clamped(near, grid.whole), near)
      assert.ok(near.fromStep <= at.step && at.step < near.toStep && near.fromRow <= at.row && at.row < near.toRow)
      const highest = grid.highest('both', near)
      const warm = intensity(Number(grid.value('both', at)), highest)
      assert.ok(warm >= 0 && warm <= 1)
    }),
  )
  const unseen = new HeatGrid({ ...QUARTER_MINUTE, stepSeconds: 15, buckets: [''], reads: [[null]], writes: [[null]] })
  assert.equal(unseen.value('both', { step: 0, row: 0 }), null)
  assert.equal(unseen.highest('both', unseen.whole), 0)
  assert.equal(intensity(0, 10), 0)
  assert.equal(intensity(10, 10), 1)
  assert.equal(intensity(0, 0), 0)
})

test('a heat map link restores its viewport after the map has grown', async () => {
  const grid = new HeatGrid(heatmapAnswer(START_MS))
  const later = new HeatGrid(heatmapAnswer(START_MS + 150_000))
  const query = (parts: Readonly<Record<string, string | undefined>>): URLSearchParams =>
    routeOf(link('heatmap', '', parts)).query
  const cell = fc.record({ step: fc.nat(119), row: fc.nat(47) })
  await fc.assert(
    fc.property(cell, cell, cell, (a, b, chosen) => {
      const window = between(a, b)
      const named = query({ ...windowQuery(grid, window), ...cellQuery(grid, chosen) })
      const isWhole = window.toStep - window.fromStep === 120 && window.toRow - window.fromRow === 48
      assert.deepEqual(windowOf(grid, named), isWhole ? undefined : window)
      assert.deepEqual(cellOf(grid, named), { ...chosen })
      // Ten steps later all that was there is ten steps further left; an end of the map stays one.
      const left = (step: number): number => Math.max(0, step - 10)
      const { fromStep, toStep, fromRow, toRow } = window
      if (isWhole) return
      const expected = {
        fromStep: left(fromStep),
        toStep: toStep === 120 ? 120 : left(toStep),
        fromRow,
        toRow,
      }
      assert.deepEqual(windowOf(later, named), expected.fromStep < expected.toStep ? expected : 'gone')
    }),
  )
  assert.equal(windowOf(grid, query({})), undefined)
  assert.equal(windowOf(grid, query({ to: '2020-01-01T00:00:00Z' })), 'gone')
  assert.equal(cellOf(grid, query({ at: '2020-01-01T00:00:00Z' })), undefined)
  assert.deepEqual(windowOf(grid, query({ from: 'soon', end: '%zz' })), grid.whole)
  assert.deepEqual(windowOf(grid, query({ start: 'user%2F00150', end: 'user%2F00150' })), {
    ...grid.whole,
    fromRow: 1,
    toRow: 2,
  })
})

test('a heat map without steps is empty, and one with an upper bound of its own has no row for it', () => {
  const empty = new HeatGrid({ ...QUARTER_MINUTE, stepSeconds: 15, buckets: [], reads: [], writes: [] })
  assert.ok(empty.isEmpty)
  const bounded = new HeatGrid({
    ...QUARTER_MINUTE,
    stepSeconds: 15,
    buckets: ['', 'm', 'z'],
    reads: [[1, 2]],
    writes: [[0, 0]],
  })
  assert.equal(bounded.rows, 2)
  assert.equal(bounded.end(1), 'z')
})
