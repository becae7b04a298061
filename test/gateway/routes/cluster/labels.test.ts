/** Invalid weights and unknown leader zones are reported. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MAP } from '../../../../shard-map/index.ts'
import { loadConfig } from '../../../../src/config/index.ts'
import type { SettingDocument, StatusDocument } from '../../../../src/gateway/documents/index.ts'
import { startConfigFace } from '../../../support/gateway/config-face.ts'
import { failure } from '../../../support/gateway/fake-router.ts'
import { checkProblem, startHarness } from '../../../support/gateway/harness.ts'

test('a leader zone without stores causes a warning and a finding, and a stored invalid weight a finding', async (t) => {
  const { h, patch } = await startConfigFace(t)
  const store = { address: '', incarnation: 'x', version: '1' }
  const stores = [
    { ...store, id: 's1', state: 'up', labels: { zone: 'a', weight: '0,5' } },
    { ...store, id: 's2', state: 'up', labels: { weight: '0.5' } },
    { ...store, id: 's3', state: 'gone', labels: { zone: 'b', weight: 'x' } },
  ] as const
  t.mock.method(h.router.admin, 'map', async () => ({ ...EMPTY_MAP, version: 1, stores }))
  for (const name of ['placementStatus', 'describeStore'] as const)
    t.mock.method(h.router.admin, name, () => Promise.reject(failure({ code: 'UNAVAILABLE', message: 'no quorum' })))
  for (const leaderZone of ['a', 'b', null]) {
    const isUnknown = leaderZone === 'b'
    for (const query of ['?dry_run=true', '']) {
      const shown = (await patch({ placement: { leaderZone } }, query)).json()[
        'placement.leaderZone'
      ] as SettingDocument
      assert.equal(shown.warning !== undefined, isUnknown)
    }
    const { findings = [] }: StatusDocument = (await h.ask('/admin/status')).json()
    // Earlier releases accepted these values, so they must not make an upgraded cluster unhealthy.
    const subjects = (code: string) =>
      findings.filter((each) => each.code === code && each.severity === 'info').map(({ subject }) => subject)
    assert.deepEqual(subjects('weight-invalid'), ['s1'])
    assert.deepEqual(subjects('leader-zone-unknown'), isUnknown ? ['placement.leaderZone'] : [])
  }
})

test('a new invalid weight is rejected', async (t) => {
  const h = await startHarness(t)
  for (const weight of ['0,5', '-1', ' ', 'Infinity']) {
    for (const [method, path, fields] of [
      ['PATCH', '/admin/stores/s1', {}],
      ['PATCH', '/admin/stores/s1?dry_run=true', {}],
      ['POST', '/admin/stores', { id: 's9', address: 'host:1' }],
    ] as const) {
      const body = JSON.stringify({ ...fields, labels: { weight } })
      assert.match(String(checkProblem(await h.ask(path, { method, body }), 400, 'INVALID_ARGUMENT').detail), /weight/)
    }
  }
  assert.deepEqual(h.router.operated, [])
})

test('an invalid weight in the configuration causes only a warning', () => {
  for (const [weight, count] of [
    ['0,5', 1],
    ['0.5', 0],
    ['0', 0],
  ] as const) {
    const loaded = loadConfig({ flags: { 'store.labels.weight': weight }, env: {} })
    assert.ok(loaded.ok)
    assert.equal(loaded.warnings.filter((warning) => warning.includes('store.labels')).length, count)
  }
})

test('a label with a lone surrogate is rejected', async (t) => {
  const h = await startHarness(t)
  const body = JSON.stringify({ labels: { rack: 'x\ud83d' } })
  const reply = await h.ask('/admin/stores/s1', {
    method: 'PATCH',
    headers: { 'content-type': 'application/json' },
    body,
  })
  assert.match(reply.json().detail, /valid Unicode/)
})
