/** Whether a group may live on a store now: each thing that can stand in its way, and what it takes for that to go. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KeyRange } from '../../src/storage/index.ts'
import type { Replica } from '../../src/store/replica/replica.ts'
import type { Candidate, ReplicaTable } from '../../src/store/replica/replica-table.ts'
import { tableOf } from './table.ts'

interface Given {
  readonly id?: number
  readonly range?: number
  readonly installing?: boolean
}

function replicaOf(group: number, start: string, end: string, { id = 10 * group, range = 1, installing }: Given = {}) {
  const epoch = { membership: 1, range }
  const shard = { id: group, start, end, epoch, replicas: [] }
  const retire = (): void => {}
  return { id, group, shard, isInitialised: start < end, installing: installing === true, retire } as unknown as Replica
}

const KEYS: KeyRange = { start: 'd', end: 'k' }
/** Replica 50 of group 5, which is to have d to k. */
const CANDIDATE: Candidate = { group: 5, replica: 50, keys: KEYS }

/** What stands in the way, as "kind: reason", or nothing. */
function conflictOf(table: ReplicaTable, candidate: Candidate = CANDIDATE): string {
  const conflict = table.findConflict(candidate)
  return conflict === undefined ? '' : [conflict.kind, ...(conflict.reason.match(/\d+/g) ?? [])].join(' ')
}

test('a group may live where nothing speaks against it, and go on where it lives', () => {
  const neighbours = [replicaOf(2, 'a', 'd'), replicaOf(3, 'k', 'z')]
  assert.equal(conflictOf(tableOf(neighbours)), '')
  assert.equal(conflictOf(tableOf([...neighbours, replicaOf(5, 'd', 'm')])), '')
})

test('a destroyed replica does not come back, a later one of its group may, and none of a group that was merged away', () => {
  const table = tableOf()
  table.addTombstone(5, { replica: 50, membership: 3, mergedInto: undefined })
  assert.equal(conflictOf(table), 'tombstone 50')
  assert.equal(conflictOf(table, { ...CANDIDATE, replica: 51 }), '')
  table.addTombstone(5, { replica: 50, membership: 3, mergedInto: 2 })
  assert.equal(conflictOf(table, { ...CANDIDATE, replica: 51 }), 'tombstone 51')
})

test('a claim of the group itself keeps it away until it is released', () => {
  const table = tableOf()
  const deletion = table.claim('deletion', 5, { start: '', end: '' })
  assert.equal(conflictOf(table), 'deletion')
  table.release(deletion)
  const arrival = table.claim('arrival', 5, KEYS)
  assert.equal(conflictOf(table), 'arrival')
  table.release(arrival)
  const snapshot = table.claim('snapshot', 5, KEYS)
  assert.equal(conflictOf(table), '', 'a later snapshot may take the place of one that is not in place yet')
  table.release(snapshot)
  assert.equal(conflictOf(table), '')
})

test('a damaged replica keeps its group away until nothing is left of it', () => {
  const table = tableOf()
  table.markDamaged(5, 'a hole at byte 12')
  assert.equal(conflictOf(table), 'damage 12')
  table.forgetDamage(5)
  assert.equal(conflictOf(table), '')
})

test('a replica that may have voted here without a trace stays away, unless this process saw the end of its predecessor', () => {
  const table = tableOf([], { lossOf: (replica) => (replica > 50 ? undefined : 'lost records at byte 34') })
  const lost = 'damage 34'
  assert.equal(conflictOf(table), lost)
  assert.equal(conflictOf(table, { ...CANDIDATE, replica: 51 }), '')
  const tombstone = { replica: 40, membership: 3, mergedInto: undefined }
  table.recoverTombstone(5, tombstone)
  assert.equal(conflictOf(table), lost, 'the tombstone is from before this process')
  table.addTombstone(5, tombstone)
  assert.equal(conflictOf(table), '')
  table.distrustTombstones()
  assert.equal(conflictOf(table), lost, 'the disk was put back')
})

test('a state without a log is that of a replica whose votes are lost', () => {
  const table = tableOf([], { data: { state: () => Uint8Array.of(1) } })
  assert.equal(conflictOf(table), 'damage')
})

test('a group has one replica here at a time', () => {
  const table = tableOf([replicaOf(5, '', '', { id: 51 })])
  assert.equal(conflictOf(table), 'successor 51')
})

test('keys that others have a claim on are free again when it is released', () => {
  const table = tableOf()
  const reasons = {
    deletion: 'keys',
    snapshot: 'keys 7',
    arrival: 'keys 7',
  }
  for (const purpose of ['deletion', 'snapshot', 'arrival'] as const) {
    const claim = table.claim(purpose, 7, { start: 'j', end: undefined })
    assert.equal(conflictOf(table), reasons[purpose])
    assert.equal(conflictOf(table, { group: 5, replica: 50, keys: { start: 'd', end: 'j' } }), '')
    assert.equal(conflictOf(table, { group: 5, replica: 50 }), '', 'it has yet to hear of its keys')
    table.release(claim)
    assert.equal(conflictOf(table), '')
  }
})

test('the keys of a replica that runs are free when it has ended', () => {
  const owner = replicaOf(7, 'a', 'e')
  const table = tableOf([owner])
  assert.equal(conflictOf(table), 'keys 7')
  assert.deepEqual([table.retire(owner), table.retire(owner)], [true, false])
  assert.equal(conflictOf(table), '')
})

test('a replica whose shard was taken in makes room, unless another one here has yet to take it in', () => {
  const absorbed = [{ shard: 7, range: 4 }]
  const candidate = { ...CANDIDATE, absorbed }
  const source = replicaOf(7, 'd', 'k')
  assert.equal(conflictOf(tableOf([source, replicaOf(2, 'a', 'd', { range: 4 })]), candidate), '')
  assert.equal(conflictOf(tableOf([source, replicaOf(2, 'a', 'd', { range: 3 })]), candidate), 'keys 2 7')
  assert.equal(conflictOf(tableOf([replicaOf(7, 'd', 'k', { installing: true })]), candidate), 'keys 7')
})
