/** What the console displays means the same when it is typed into a filter, a dialog or a shell. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { parseSetting, shownAs } from '../../src/config/effective.ts'
import { SETTINGS } from '../../src/config/settings.ts'
import { commandLine } from '../../src/console/parts/actions/command.ts'
import { labelsText, readLabels } from '../../src/console/parts/cluster/labels.ts'
import { parseEventTypes, parseTime } from '../../src/console/parts/filter-text.ts'
import { ago, clockSecond, clockTime, span } from '../../src/console/parts/format.ts'
import { visible } from '../../src/console/parts/kv/keys.ts'
import { settingText, settingValue } from '../../src/console/parts/setting-text.ts'
import { Query } from '../../src/gateway/http/query.ts'

test('the filter of types accepts the displayed and the original spelling', () => {
  const text = ' leader changed, Election Won,custom_a_1, '
  assert.equal(parseEventTypes(text), 'leader_changed,election_won,custom_a_1')
})

test('the gateway understands every displayed time and duration', () => {
  const nowMs = Date.parse('2026-03-04T12:00:00Z')
  const agoMs = (text: string): number =>
    nowMs - (new Query(`since=${parseTime(text, nowMs)}`).timestamp('since', nowMs, Number.MAX_SAFE_INTEGER) ?? 0)
  assert.equal(agoMs(clockTime(nowMs - 1_234, nowMs)), 1_234)
  assert.equal(agoMs(clockSecond(nowMs - 90_000_000, nowMs)), 90_000_000)
  assert.equal(agoMs(ago(new Date(nowMs - 300_000).toISOString(), nowMs)), 300_000)
  for (const seconds of [45, 90, 5_400, 97_200]) assert.equal(agoMs(span(seconds)), seconds * 1000)
  assert.deepEqual(['5m', '500ms', '11:00', '2026-03-04T11:00:00Z'].map(agoMs), [300_000, 500, 3_600_000, 3_600_000])
  for (const text of ['', 'soon', '5']) assert.equal(parseTime(text, nowMs), text)
})

test('every size and duration has its unit, and every displayed default is accepted unchanged', () => {
  for (const setting of SETTINGS.values()) {
    const { name, dynamic, leaf } = setting
    if (setting.default === undefined || setting.default === null) continue
    const text = settingText(shownAs(setting, setting.default), leaf.unit)
    if (leaf.unit !== undefined) assert.match(text, /^\d+[a-z]+$/i, name)
    if (dynamic) assert.deepEqual(parseSetting(setting, settingValue(text, {})), { ok: true, value: setting.default })
  }
  assert.deepEqual(
    [settingText(250, 'ms'), settingText(0, 'ms'), settingText(1000, 'bytes')],
    ['250ms', '0ms', '1000B'],
  )
})

test('a text setting stays text, whatever it looks like', () => {
  const texts = ['1', '1.0', 'true', 'null']
  assert.deepEqual(
    texts.map((text) => settingValue(text, { text: true })),
    ['1', '1.0', 'true', null],
  )
  assert.deepEqual(
    texts.map((text) => settingValue(text, {})),
    [1, 1, true, null],
  )
})

test('labels survive editing, and hide no character', async () => {
  const value = fc.oneof(fc.string(), fc.string({ unit: 'binary' }))
  await fc.assert(
    fc.property(value, value, (zone, host) => {
      const text = labelsText({ zone, host })
      assert.equal(visible(text), text)
      assert.deepEqual(readLabels(text), { zone, host })
    }),
  )
  assert.equal(labelsText({ zone: '1', rack: 'a b' }), 'zone=1 rack="a b"')
  for (const text of ['zone', 'zone=a b', 'zone="a', 'zone="\\q"']) assert.equal(readLabels(text), undefined, text)
})

test('a command spells out invisible characters, and a shell restores them', () => {
  const word = "it's\u202e\t$HOME\u00a0\u{e0041}"
  const line = commandLine([word], 'http://127.0.0.1:8080')
  assert.equal(visible(line), line)
  assert.equal(execFileSync('sh', ['-c', `flotilla() { printf %s "$1"; }; ${line}`], { encoding: 'utf8' }), word)
})
