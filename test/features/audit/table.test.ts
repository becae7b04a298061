/** Grouping, limits and eviction of the audit log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Change, Entry } from '../../../src/features/audit/store/entry.ts'
import { AuditTable } from '../../../src/features/audit/store/table.ts'

function entry(id: string, atMs: number, fields: Partial<Entry> = {}): Entry {
  const subject = { start: id, end: null, isInferred: false, address: 'a', requestId: null, token: null, state: null }
  const progress = { version: 1, startedMs: atMs, endedMs: atMs, deleted: 1, unresolved: 0 }
  return { type: 'range_deleted', id, store: 's1', ...subject, ...progress, ...fields }
}

test('entries merge in any order, and a later delete of the same range is a new record', () => {
  const entries = [
    entry('a', 1_000, { start: 'k', deleted: 0, unresolved: 1 }),
    entry('a', 1_000, { start: 'k', deleted: 5, version: 2 }),
    entry('b', 2_000, { start: 'k' }),
    entry('c', 20_000, { start: 'k' }),
  ]
  for (const order of [entries, entries.toReversed()]) {
    const table = new AuditTable()
    for (const each of order) table.put(each)
    assert.deepEqual(
      table.records().map(({ total }) => `${total.deleted} at ${total.startedMs}`),
      ['1 at 20000', '6 at 1000'],
    )
  }
})

test('frequent deletes stay within the limits, and displace neither larger ones nor those of other tokens', () => {
  for (const end of ['z', '\xff'.repeat(255)]) {
    const table = new AuditTable()
    table.put(entry('large', 1, { deleted: 2_000 }))
    table.put(entry('tenant', 2, { token: 'acme' }))
    for (let i = 10; i <= 3_000; i++) table.put(entry(`small${i}`, i, { end }))
    const { entries, discardedMs } = table.changesAfter(0)
    assert.ok(entries.length <= 1_000 && Buffer.byteLength(JSON.stringify(entries)) <= 256 * 1024 + 1)
    assert.deepEqual(
      [0, 1, 2, -1].map((at) => entries.at(at)?.id),
      ['large', 'tenant', `small${discardedMs + 1}`, 'small3000'],
    )
  }
})

test('a record is evicted whole, so that its start time never moves forward', () => {
  const table = new AuditTable()
  for (let i = 0; i < 1_200; i++) table.put(entry(`e${i}`, i, { start: `k${Math.floor(i / 3)}` }))
  assert.equal(table.changesAfter(0).entries.length, 999)
  assert.ok(table.records().every(({ total }) => total.deleted === 3))
})

test('routine cluster changes displace only their like, and no delete', () => {
  const change = (id: number, type: string, data: Change['data']): Change => {
    return { id: `e-${id}`, ts: new Date(id).toISOString(), level: 'info', type, store: 's1', data }
  }
  const rare = [
    change(1, 'token_revoked', { by: 'ops' }),
    change(2, 'operator_finished', { kind: 'decommission' }),
    change(3, 'admin_action', { action: 'patchConfig', token: 'ops', status: 200 }),
  ]
  const routine = Array.from({ length: 4_000 }, (_, i) =>
    i % 2 === 0
      ? change(10 + i, 'operator_finished', { kind: 'move' })
      : change(10 + i, 'admin_action', { action: 'patchConfig', token: 'ops', status: 400 }),
  )
  const table = new AuditTable()
  table.put(entry('delete', 0))
  for (const changes of [rare, rare, routine]) table.changes.merge({ changes })
  const { entries, changes = [], discardedChanges = [], discardedMs } = table.changesAfter(0)
  assert.deepEqual([entries.length, discardedMs, changes.slice(0, 3), changes.at(-1)], [1, 0, rare, routine.at(-1)])
  assert.ok(JSON.stringify(changes).length <= 256 * 1024 + 1)
  assert.deepEqual(discardedChanges.map(({ type }) => type).sort(), ['admin_action', 'operator_finished'])
})
