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
function whyNot(table: ReplicaTable, candidate: Candidate = CANDIDATE): string {
  const hindrance = table.findConflict(candidate)
  return hindrance === undefined ? '' : `${hindrance.kind}: ${hindrance.reason}`
}

test('a group may live where nothing speaks against it, and go on where it lives', () => {
  const neighbours = [replicaOf(2, 'a', 'd'), replicaOf(3, 'k', 'z')]
  assert.equal(whyNot(tableOf(neighbours)), '')
  assert.equal(whyNot(tableOf([...neighbours, replicaOf(5, 'd', 'm')])), '')
})

test('a destroyed replica does not come back, a later one of its group may, and none of a group that was merged away', () => {
  const table = tableOf()
  table.addTombstone(5, { replica: 50, membership: 3, mergedInto: undefined })
  assert.equal(whyNot(table), 'tombstone: replica 50 was destroyed here')
  assert.equal(whyNot(table, { ...CANDIDATE, replica: 51 }), '')
  table.addTombstone(5, { replica: 50, membership: 3, mergedInto: 2 })
  assert.equal(whyNot(table, { ...CANDIDATE, replica: 51 }), 'tombstone: replica 51 was destroyed here')
})

test('a claim of the group itself keeps it away until it is released', () => {
  const table = tableOf()
  const deletion = table.claim('deletion', 5, { start: '', end: '' })
  assert.equal(whyNot(table), 'deletion: another replica with keys of this range is being deleted here')
  table.release(deletion)
  const arrival = table.claim('arrival', 5, KEYS)
  assert.equal(whyNot(table), 'arrival: the replica is being made in another way')
  table.release(arrival)
  const snapshot = table.claim('snapshot', 5, KEYS)
  assert.equal(whyNot(table), '', 'a later snapshot may take the place of one that is not in place yet')
  table.release(snapshot)
  assert.equal(whyNot(table), '')
})

test('a damaged replica keeps its group away until nothing is left of it', () => {
  const table = tableOf()
  table.markDamaged(5, 'a hole')
  assert.equal(whyNot(table), 'damage: its log may have been lost: a hole')
  table.forgetDamage(5)
  assert.equal(whyNot(table), '')
})

test('a replica that may have voted here without a trace stays away, unless this process saw the end of its predecessor', () => {
  const table = tableOf([], { lossOf: (replica) => (replica > 50 ? undefined : 'the log lost something') })
  const lost = 'damage: its log may have been lost: the log lost something'
  assert.equal(whyNot(table), lost)
  assert.equal(whyNot(table, { ...CANDIDATE, replica: 51 }), '')
  const tombstone = { replica: 40, membership: 3, mergedInto: undefined }
  table.recoverTombstone(5, tombstone)
  assert.equal(whyNot(table), lost, 'the tombstone is from before this process')
  table.addTombstone(5, tombstone)
  assert.equal(whyNot(table), '')
  table.distrustTombstones()
  assert.equal(whyNot(table), lost, 'the disk was put back')
})

test('a state without a log is that of a replica whose votes are lost', () => {
  const table = tableOf([], { data: { state: () => Uint8Array.of(1) } })
  assert.equal(whyNot(table), 'damage: its log may have been lost: its state is here without it')
})

test('a group has one replica here at a time', () => {
  const table = tableOf([replicaOf(5, '', '', { id: 51 })])
  assert.equal(whyNot(table), 'successor: the group has replica 51 here')
})

test('keys that others have a claim on are free again when it is released', () => {
  const table = tableOf()
  const reasons = {
    deletion: 'keys: another replica with keys of this range is being deleted here',
    snapshot: 'keys: keys of this range are about to be replaced by a snapshot of shard 7',
    arrival: 'keys: shard 7 is about to hold keys of this range here',
  }
  for (const purpose of ['deletion', 'snapshot', 'arrival'] as const) {
    const claim = table.claim(purpose, 7, { start: 'j', end: undefined })
    assert.equal(whyNot(table), reasons[purpose])
    assert.equal(whyNot(table, { group: 5, replica: 50, keys: { start: 'd', end: 'j' } }), '')
    assert.equal(whyNot(table, { group: 5, replica: 50 }), '', 'it has yet to hear of its keys')
    table.release(claim)
    assert.equal(whyNot(table), '')
  }
})

test('the keys of a replica that runs are free when it has ended', () => {
  const owner = replicaOf(7, 'a', 'e')
  const table = tableOf([owner])
  assert.equal(whyNot(table), 'keys: shard 7 holds keys of this range here and is behind')
  assert.deepEqual([table.retire(owner), table.retire(owner)], [true, false])
  assert.equal(whyNot(table), '')
})

test('a replica whose shard was taken in makes room, unless another one here has yet to take it in', () => {
  const absorbed = [{ shard: 7, range: 4 }]
  const candidate = { ...CANDIDATE, absorbed }
  const source = replicaOf(7, 'd', 'k')
  assert.equal(whyNot(tableOf([source, replicaOf(2, 'a', 'd', { range: 4 })]), candidate), '')
  assert.equal(
    whyNot(tableOf([source, replicaOf(2, 'a', 'd', { range: 3 })]), candidate),
    'keys: shard 2 has yet to take in shard 7 here',
  )
  assert.equal(
    whyNot(tableOf([replicaOf(7, 'd', 'k', { installing: true })]), candidate),
    'keys: shard 7 holds keys of this range here and is behind',
  )
})
