/** Range epochs, TTLs and locks are evaluated when a read is served, since they may change while it waits. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyMap, MemoryBudget, SuspendAwareClock, silentTracer } from '../../../src/base/index.ts'
import { type Access, blockingLocks, encodeRecord, type LockConflict } from '../../../src/machine/index.ts'
import { newLockSet } from '../../../src/machine/kv/txn/lock-set.ts'
import { LockTable } from '../../../src/machine/kv/txn/lock-table.ts'
import type { LockMode } from '../../../src/machine/kv/txn/lock-types.ts'
import type { Reply, Request } from '../../../src/protocol/index.ts'
import type { DataStore } from '../../../src/storage/index.ts'
import type { ContentionManager } from '../../../src/store/contention/contention-manager.ts'
import { LocalCall } from '../../../src/store/replica/call.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import type { ChangePolls } from '../../../src/store/turn/change-polls.ts'
import type { Fetcher } from '../../../src/store/turn/fetcher.ts'
import { ReadScheduler } from '../../../src/store/turn/read-scheduler.ts'
import { ReadServer } from '../../../src/store/turn/read-server.ts'
import { TracedWrites } from '../../../src/store/turn/traced-writes.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'
import { UNKNOWN_TIME } from '../times.ts'

interface World {
  readonly record: Uint8Array
  /** The upper bound of cluster time. */
  readonly highMs: number | undefined
  readonly withTtls: boolean
  readonly isLeader: boolean
  readonly consistency: 'linearizable' | 'stale'
  /** The mode in which a transaction has locked the key. */
  readonly held: LockMode
  /** If set, the read waits for memory, and these fields of the replica change meanwhile. */
  readonly whileDeferred: object
  /** Called if the read waits for the lock. */
  readonly waits: (met: LockConflict) => void
}

const VALUE = new Uint8Array([1, 2, 3])
const HOLDER = { id: 'somebody        ', home: 'a', deadlineMs: 60_000, part: 0, number: 6 }
const SUCCESSOR = { id: 9, start: 'u', end: undefined, epoch: { membership: 1, range: 3 }, replicas: [] }

/** Returns the response of a replica at range epoch 3 to a read routed with `rangeEpoch`. */
async function answerTo(kind: 'get' | 'scan' | 'list', rangeEpoch: number, about: Partial<World> = {}): Promise<Reply> {
  const { record = encodeRecord(4, VALUE), highMs, withTtls, consistency = 'linearizable', held } = about
  const locks = held && new LockTable([newLockSet(HOLDER, new KeyMap([['t', held]]), [])])
  const replica = {
    group: 2,
    isLeader: about.isLeader ?? true,
    leaderStore: 's9',
    shard: { id: 2, start: '', end: 'u', epoch: { membership: 1, range: 3 }, replicas: [] },
    successors: [SUCCESSOR],
    freshness: { asOfMs: 0 },
    load: { read() {}, scanned() {} },
    dataGeneration: 0,
    isReadable: true,
    machine: { clockMs: 55_000, revision: 7, locks },
  } as unknown as Replica
  const memory = new MemoryBudget(systemClock)
  const scheduler = new ReadScheduler(memory, systemClock, () => {})
  const page = { items: [{ key: 't', value: record }], more: false }
  const data = {
    peek: () => (memory.reads.usedBytes > 0 ? undefined : record),
    probe: () => (memory.reads.usedBytes > 0 ? undefined : 0),
    peekPage: () => undefined,
    scan: async () => {
      // Simulate writes during the scan.
      Object.assign(replica.machine, { revision: 9 })
      return page
    },
  } as unknown as DataStore
  const server = new ReadServer(
    { data, clock: new VirtualClock(), time: { ...UNKNOWN_TIME, high: () => highMs } },
    new SuspendAwareClock(new VirtualClock()),
    {} as Fetcher,
    () => assert.fail(),
    new TracedWrites(silentTracer, new VirtualClock()),
    {} as ChangePolls,
    {
      waitToRead: ({ machine }: Replica, call: LocalCall, access: Access) => {
        for (const lock of blockingLocks(machine.locks ?? assert.fail(), access)) about.waits?.(lock)
        call.respond({ kind: 'done' })
      },
    } as unknown as ContentionManager,
    scheduler,
  )
  const shared = { shard: 2, rangeEpoch, consistency, withTtls } as const
  const request: Request =
    kind === 'get'
      ? { kind, keys: ['t'], ...shared }
      : { kind, start: '', end: undefined, reverse: false, keysOnly: false, itemsMax: 10, bytesMax: 1000, ...shared }
  const busyBytes = about.whileDeferred === undefined ? 0 : memory.reads.limitBytes
  scheduler.start(busyBytes)
  const reply = new Promise<Reply>((resolve) => server.serve(replica, [new LocalCall(request, 0, 1_000, resolve)]))
  Object.assign(replica, about.whileDeferred)
  scheduler.finish(busyBytes, 0)
  return await reply
}

for (const kind of ['get', 'scan'] as const) {
  test(`a ${kind} with a stale range epoch is rejected with the successor shards`, async () => {
    const old = await answerTo(kind, 2)
    assert(old.kind === 'error' && old.error.code === 'STALE_EPOCH', JSON.stringify(old))
    assert(old.error.shards?.some(({ id }) => id === SUCCESSOR.id))
    assert.equal((await answerTo(kind, 3)).kind, kind)
  })
}

test('a list reports the revision at which its scan started', async () => {
  const reply = await answerTo('list', 3)
  assert(reply.kind === 'list', reply.kind)
  assert.deepEqual([reply.revision, reply.items.map(({ key }) => key)], [7, ['t']])
})

/** A stored record with a TTL. */
function limitedRecord(dueMs: number): Uint8Array {
  const record = Buffer.concat([Buffer.alloc(14), VALUE])
  record[0] = 2
  record[7] = 4
  record.writeUIntBE(dueMs, 8, 6)
  return record
}

for (const kind of ['get', 'scan'] as const) {
  test(`a ${kind} returns the remaining TTL on request`, async () => {
    // One second of this is the grace period.
    const record = limitedRecord(61_000)
    const left = async (about: Partial<World>): Promise<number | undefined> => {
      const reply = await answerTo(kind, 3, { record, ...about })
      const [found] = reply.kind === 'get' ? reply.values : reply.kind === 'scan' ? reply.items : []
      assert.deepEqual([...(found?.value ?? [])], [...VALUE])
      return found?.expiresInSeconds
    }
    assert.equal(await left({ withTtls: true, highMs: 30_000 }), 30)
    assert.equal(await left({ withTtls: true, highMs: 30_001 }), 30)
    assert.equal(await left({ withTtls: true, highMs: 59_400 }), 1)
    assert.equal(await left({ withTtls: true, highMs: 70_000 }), 0)
    assert.equal(await left({ withTtls: true, highMs: undefined }), 5, 'falls back to the time in the log')
    assert.equal(await left({ withTtls: false, highMs: 30_000 }), undefined)
    assert.equal(await left({ withTtls: true, highMs: 1, record: encodeRecord(4, VALUE) }), undefined)
  })
}

for (const kind of ['get', 'scan', 'list'] as const) {
  test(`a ${kind} of a write-locked key waits at the leader, and followers redirect it`, async () => {
    const met: LockConflict[] = []
    const waits = (lock: LockConflict): unknown => met.push(lock)
    assert.equal((await answerTo(kind, 3, { held: 'write', waits })).kind, 'done')
    assert.deepEqual(met, [{ key: 't', holder: HOLDER }])
    const refusal = await answerTo(kind, 3, { held: 'write', isLeader: false, waits })
    assert(refusal.kind === 'error', `a follower answered with ${refusal.kind}`)
    assert.deepEqual([refusal.error.code, refusal.error.leader], ['NOT_LEADER', 's9'])
    for (const isLeader of [true, false])
      assert.equal(
        (await answerTo(kind, 3, { held: 'read', isLeader, waits })).kind,
        kind,
        'a read lock does not block reads',
      )
    assert.equal(met.length, 1)
  })
}

for (const kind of ['get', 'scan'] as const) {
  test(`a stale ${kind} of a write-locked key returns the old value with unknown staleness`, async () => {
    const reply = await answerTo(kind, 3, { held: 'write', isLeader: false, consistency: 'stale' })
    assert(reply.kind === 'get' || reply.kind === 'scan', reply.kind)
    const [found] = reply.kind === 'get' ? reply.values : reply.items
    assert.deepEqual([found?.revision, reply.stalenessMs], [4, Number.MAX_SAFE_INTEGER])
  })
}

for (const kind of ['get', 'scan', 'list'] as const) {
  test(`a ${kind} that waited for memory is served only if the replica still owns its data`, async () => {
    const after = async (whileDeferred: object): Promise<string> => {
      const reply = await answerTo(kind, 3, { whileDeferred })
      return reply.kind === 'error' ? reply.error.code : reply.kind
    }
    assert.equal(await after({}), kind)
    assert.equal(await after({ dataGeneration: 1 }), 'NOT_READY')
    assert.equal(await after({ isReadable: false }), 'NOT_READY')
    assert.equal(await after({ shard: { epoch: { range: 4 } } }), 'STALE_EPOCH')
  })
}
