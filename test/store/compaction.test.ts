/** Logs are compacted up to the flushed index, never up to a later applied index. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentEvents } from '../../src/base/index.ts'
import type { Entry, MembershipState, ProgressStatus } from '../../src/raft/index.ts'
import { MemoryLog } from '../../src/storage/index.ts'
import type { Replica } from '../../src/store/replica/replica.ts'
import { ReplicaLog } from '../../src/store/replica/replica-log.ts'
import { encodeStateRecord } from '../../src/store/replica/state-record.ts'
import type { SnapshotSender } from '../../src/store/snapshots/snapshot-sender.ts'
import type { Store } from '../../src/store/store.ts'
import { Maintenance } from '../../src/store/upkeep/maintenance.ts'

const GROUP = 7
const MEMBERSHIP: MembershipState = {
  voters: [1],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}
const NO_BYTES = new Uint8Array(0)

type Follower = Pick<ProgressStatus, 'matchIndex' | 'state' | 'heardLately'>

/**
 * Runs one flush that covers `flushedIndex` while the replica advances to `appliedIndex`. The log has 100 entries of
 * the given size. The replica is the leader if followers are given.
 */
async function flush(
  flushedIndex: number,
  appliedIndex: number,
  compactEntries: number,
  entryBytes = 0,
  followers: readonly Follower[] = [],
): Promise<ReplicaLog> {
  const log = new MemoryLog(() => {}).create(GROUP, 1, { index: 0, term: 0 })
  const data = new Uint8Array(entryBytes)
  log.append(
    Array.from({ length: 100 }, (_, i): Entry => ({ index: i + 1, term: 2, type: 'normal', data })),
    undefined,
  )
  const replicaLog = new ReplicaLog(log, { index: 0, term: 0, membership: MEMBERSHIP })
  const replica = {
    group: GROUP,
    appliedIndex,
    membership: MEMBERSHIP,
    log: replicaLog,
    id: 1,
    isLeader: followers.length > 0,
    raft: { status: () => ({ progress: new Map(followers.map((follower, i) => [i + 2, follower])) }) },
    queue: { isEmpty: true },
  }
  const record = encodeStateRecord(flushedIndex, 2, NO_BYTES, NO_BYTES)
  const store = {
    options: {
      clock: { nowMs: () => 0 },
      data: { wantsFlush: false, overlayBytes: 1, flush: async () => {}, durableState: () => record },
      events: silentEvents,
      raft: { compactEntries },
    },
    loop: { stats: { flushSeconds: { observe: () => {} } } },
    replicas: new Map([[GROUP, replica as unknown as Replica]]),
  } as unknown as Store
  const sender = { retainIndex: () => Number.POSITIVE_INFINITY } as unknown as SnapshotSender
  await new Maintenance(store, sender).stop(true)
  return replicaLog
}

test('compaction retains entries applied during the flush, plus the configured tail', async () => {
  const log = await flush(60, 95, 10)
  assert.deepEqual([log.flushed.index, log.flushed.term], [60, 2])
  assert.equal(log.firstIndex(), 51)
  assert.equal(log.lastIndex(), 100)
})

test('a short log is not compacted', async () => {
  const log = await flush(19, 95, 10)
  assert.equal(log.flushed.index, 19)
  assert.equal(log.firstIndex(), 1)
})

const KiB = 1024
const FOLLOWING: Follower = { matchIndex: 40, state: 'replicate', heardLately: true }

test('a large log with few entries is compacted, but not past a follower that is catching up', async () => {
  assert.equal((await flush(60, 95, 1_000, 300 * KiB)).firstIndex(), 1, 'below the size threshold')
  assert.equal((await flush(60, 95, 1_000, 400 * KiB)).firstIndex(), 61, 'no follower needs the entries')
  assert.equal((await flush(60, 95, 1_000, 400 * KiB, [FOLLOWING, { ...FOLLOWING, matchIndex: 90 }])).firstIndex(), 41)
  const others: Follower[] = [
    { ...FOLLOWING, heardLately: false },
    { ...FOLLOWING, state: 'snapshot' },
  ]
  for (const other of others) assert.equal((await flush(60, 95, 1_000, 400 * KiB, [other])).firstIndex(), 61)
})

test('retention for a lagging follower is bounded in bytes and entries', async () => {
  assert.equal((await flush(60, 95, 1_000, 1_400 * KiB, [FOLLOWING])).firstIndex(), 61)
  assert.equal((await flush(60, 95, 10, 0, [{ ...FOLLOWING, matchIndex: 15 }])).firstIndex(), 51)
  assert.equal((await flush(60, 95, 10, 0, [FOLLOWING])).firstIndex(), 41)
})
