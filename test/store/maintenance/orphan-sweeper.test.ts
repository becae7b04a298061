/** Resolution of orphaned locks and expiry of transaction records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyMap } from '../../../src/base/index.ts'
import { type LockConflict, transactionRecordRow } from '../../../src/machine/index.ts'
import { newLockSet } from '../../../src/machine/kv/txn/lock-set.ts'
import { LockTable } from '../../../src/machine/kv/txn/lock-table.ts'
import { encodeTransactionRecord } from '../../../src/machine/kv/txn/transaction-record.ts'
import type { CommittedParticipant } from '../../../src/protocol/index.ts'
import { OrphanSweeper } from '../../../src/store/maintenance/orphan-sweeper.ts'
import { RecentlyActive } from '../../../src/store/turn/recently-active.ts'

const PART = { part: 1, number: 7, span: { start: 'x', end: 'y' } }

class Fixture {
  nowMs = 0
  readonly rows = new Map<string, Uint8Array>()
  readonly settled: LockConflict[] = []
  readonly asked: CommittedParticipant[] = []
  /** Identifies the participants that have been resolved. */
  over: readonly string[] = []
  locks: LockTable | undefined
  isLeader = true
  readonly unfinished: OrphanSweeper

  constructor() {
    const fixture = this
    const replica = {
      get isLeader() {
        return fixture.isLeader
      },
      machine: {
        get locks() {
          return fixture.locks
        },
      },
    }
    this.unfinished = new OrphanSweeper({
      replicas: new Map([[2, replica]]),
      loop: { recentlyActive: new RecentlyActive() },
      options: {
        clock: { nowMs: () => this.nowMs },
        data: { getMany: async (keys: readonly string[]) => keys.map((key) => this.rows.get(key)) },
      },
    } as unknown as ConstructorParameters<typeof OrphanSweeper>[0])
    this.unfinished.lockResolver = {
      settle: (lock) => this.settled.push(lock),
      finished: async (parts) => {
        this.asked.push(...parts)
        return new Set(parts.filter(({ id }) => this.over.includes(id)))
      },
    }
  }

  decide(id: string, isCommitted: boolean): { readonly key: string; readonly dueMs: number } {
    const key = transactionRecordRow({ id, home: 'a' })
    this.rows.set(key, encodeTransactionRecord(isCommitted ? { isCommitted, parts: [PART] } : { isCommitted }, 10_000))
    return { key, dueMs: 10_000 }
  }
}

test('a committed transaction record is kept while any participant holds locks', async () => {
  const fixture = new Fixture()
  const [committed, aborted] = [fixture.decide('committed       ', true), fixture.decide('given up        ', false)]
  const record = { key: 'k', dueMs: 9_000 }
  const due = [committed, record, aborted]
  assert.deepEqual(await fixture.unfinished.deletable([record]), [record])
  assert.deepEqual(await fixture.unfinished.deletable(due), [record, aborted])
  assert.deepEqual(fixture.asked, [{ ...PART, id: 'committed       ' }])
  fixture.over = ['committed       ']
  fixture.nowMs = 9_000
  assert.deepEqual(
    await fixture.unfinished.deletable(due),
    [record, aborted],
    'other shards are asked every ten seconds',
  )
  assert.equal(fixture.asked.length, 1)
  fixture.nowMs = 10_000
  assert.deepEqual(await fixture.unfinished.deletable(due), due)
})

test('only the leader passes a lock older than one second to the resolver', () => {
  const fixture = new Fixture()
  const holder = { id: 'somebody        ', home: 'a', deadlineMs: 10_000, part: 1, number: 7 }
  fixture.locks = new LockTable([newLockSet(holder, new KeyMap([['x', 'write']]), [])])
  const sweepAt = (nowMs: number): void => {
    fixture.nowMs = nowMs
    fixture.unfinished.sweep(nowMs)
  }
  for (const nowMs of [100, 600, 1_000]) sweepAt(nowMs)
  assert.deepEqual(fixture.settled, [])
  sweepAt(1_200)
  assert.deepEqual(fixture.settled, [{ key: 'x', holder }])
  fixture.isLeader = false
  sweepAt(2_000)
  assert.equal(fixture.settled.length, 1)
})
