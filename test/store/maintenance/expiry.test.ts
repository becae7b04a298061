/** TTL expiry over a real data store, with cluster time and proposals controlled by the test. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS, METADATA_DEDUP, metadataRowOf, silentLogger } from '../../../src/base/index.ts'
import {
  decodeKvCommand,
  encodeKvCommand,
  type KvCommand,
  type KvExpiry,
  KvMachine,
} from '../../../src/machine/index.ts'
import type { Reply, Request } from '../../../src/protocol/index.ts'
import { type DataStore, MemoryDisk, openDataStore, type ScanOptions } from '../../../src/storage/index.ts'
import { ContentionManager } from '../../../src/store/contention/contention-manager.ts'
import { Expiry } from '../../../src/store/maintenance/expiry.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { proposeWrites } from '../../../src/store/turn/submission.ts'
import type { TracedWrites } from '../../../src/store/turn/traced-writes.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { testClock } from '../../support/clocks/real-clock.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'
import { withVirtualTime } from '../../support/clocks/virtual-time.ts'
import { UNKNOWN_TIME } from '../times.ts'

type Expire = KvCommand & { readonly kind: 'expire' }
const DONE: Partial<Reply> = { kind: 'write', result: { kind: 'delete-range', deleted: 0, more: false } }

function replicaOf(group: number, start: string, end: string | undefined, isLeader: boolean): Replica {
  const shard = { id: group, start, end, epoch: { membership: 1, range: group }, replicas: [] }
  return { group, shard, isLeader, isInitialised: true } as unknown as Replica
}

class Fixture {
  readonly data: DataStore
  readonly time = { lowMs: 0 as number | undefined, highMs: 0 as number | undefined }
  readonly replicas = new Map<number, Replica>()
  /** The proposals made so far. */
  readonly proposed: (Expire & { readonly shard: number })[] = []
  answer: () => Partial<Reply> = () => DONE
  readonly scans: ScanOptions[] = []
  readonly expiry: Expiry
  #nowMs = 0
  /** The number of keys in unanswered proposals. */
  #unanswered = 0
  unansweredMost = 0

  constructor(data: DataStore) {
    this.data = data
    const scan = data.scan.bind(data)
    data.scan = (options) => {
      this.scans.push(options)
      return scan(options)
    }
    const { time } = this
    this.expiry = new Expiry({
      options: { clock: testClock, data, logger: silentLogger },
      replicas: this.replicas,
      unfinished: { deletable: async (rows: readonly KvExpiry[]) => rows },
      time: { low: () => time.lowMs, high: () => time.highMs },
      request: (request: Request, _timeoutMs: number, done: (reply: Reply) => void) => {
        assert(request.kind === 'write')
        const command = decodeKvCommand(request.command)
        assert(command.kind === 'expire', command.kind === 'malformed' ? command.reason : command.kind)
        assert.equal(command.rangeEpoch, request.rangeEpoch)
        this.proposed.push({ ...command, shard: request.shard })
        this.#unanswered += command.rows.length
        this.unansweredMost = Math.max(this.unansweredMost, this.#unanswered)
        queueMicrotask(() => {
          this.#unanswered -= command.rows.length
          done(this.answer() as Reply)
        })
      },
    } as unknown as ConstructorParameters<typeof Expiry>[0])
  }

  put(key: string, dueMs: number): void {
    const record = Buffer.alloc(14)
    record[0] = 2
    record.writeUIntBE(dueMs, 8, 6)
    this.data.put(2, key, record)
  }

  /** Runs a sweep with the given bounds on cluster time, and returns its proposals. */
  async sweepAt(lowMs: number | undefined, highMs = lowMs): Promise<string[]> {
    Object.assign(this.time, { lowMs, highMs })
    this.proposed.length = 0
    this.#nowMs += 500
    this.expiry.sweep(this.#nowMs)
    await new Promise((resolve) => setTimeout(resolve, 30))
    return this.proposed.flatMap(({ shard, rows }) => rows.map(({ key, dueMs }) => `${shard}: ${key} ${dueMs}`)).sort()
  }
}

function withFixture(run: (fixture: Fixture) => Promise<void>): Promise<void> {
  return withVirtualTime(1, () => runFixture(run))
}

async function runFixture(run: (fixture: Fixture) => Promise<void>): Promise<void> {
  const engine = { kind: 'memory', disk: new MemoryDisk() } as const
  const onFatal = (error: Error): never => assert.fail(error)
  const data = await openDataStore({ engine, overlayBytes: 1 << 24, clock: testClock, onFatal })
  const fixture = new Fixture(data)
  fixture.replicas.set(2, replicaOf(2, '', 'm', true))
  fixture.replicas.set(3, replicaOf(3, 'm', undefined, false))
  await run(fixture)
  await fixture.expiry.stop()
  await data.close()
}

test('only keys that have certainly expired are proposed, each to its own shard', () =>
  withFixture(async (fixture) => {
    fixture.put('a', 1_000)
    fixture.put('b', 2_000)
    fixture.put('z', 1_000)
    assert.deepEqual(await fixture.sweepAt(999, 5_000), [], 'it may be early')
    assert.deepEqual(await fixture.sweepAt(undefined, 5_000), [], 'cluster time is unknown')
    assert.deepEqual(await fixture.sweepAt(1_000, 5_000), ['2: a 1000'])
    assert.deepEqual([fixture.proposed[0]?.clockMs, fixture.proposed[0]?.rangeEpoch], [1_000, 2])
    assert.deepEqual(await fixture.sweepAt(1_999, 5_000), [])
    assert.deepEqual(await fixture.sweepAt(2_000, 5_000), ['2: b 2000'])
  }))

test('a metadata row expires through the shard that owns its key', () =>
  withFixture(async (fixture) => {
    const beside = (key: string): string => metadataRowOf(key, METADATA_DEDUP, 'id')
    for (const key of ['b\0', 'z']) fixture.put(beside(key), 1_000)
    fixture.put('b', 1_000)
    assert.deepEqual(await fixture.sweepAt(1_000), [`2: b 1000`, `2: ${beside('b\0')} 1000`])
    assert.equal(fixture.proposed.length, 1)
  }))

test('keys are rescanned after gaining leadership and after a failed proposal', () =>
  withFixture(async (fixture) => {
    fixture.put('z', 1_000)
    assert.deepEqual(await fixture.sweepAt(5_000), [])
    fixture.replicas.set(3, replicaOf(3, 'm', undefined, true))
    fixture.expiry.reconsider()
    fixture.answer = () => ({ kind: 'error' })
    assert.deepEqual(await fixture.sweepAt(5_000), ['3: z 1000'])
    fixture.answer = () => ({ kind: 'write', result: { kind: 'stale-epoch' } })
    assert.deepEqual(await fixture.sweepAt(5_000), ['3: z 1000'])
    fixture.answer = () => DONE
    assert.deepEqual(await fixture.sweepAt(5_000), ['3: z 1000'])
    assert.deepEqual(await fixture.sweepAt(5_000), [], 'the deletion was committed')
  }))

test('the index is not scanned while no key can have expired', () =>
  withFixture(async (fixture) => {
    await fixture.sweepAt(1_000)
    assert.equal(fixture.scans.length, 1, 'one scan is needed after startup')
    for (let i = 0; i < 5; i++) await fixture.sweepAt(10_000 + i)
    assert.equal(fixture.scans.length, 1)
    fixture.put('a', 50_000)
    await fixture.sweepAt(49_999)
    assert.equal(fixture.scans.length, 1)
    assert.deepEqual(await fixture.sweepAt(50_000), ['2: a 50000'])
  }))

test('mass expiry proceeds in rounds with a bounded number of keys per entry', () =>
  withFixture(async (fixture) => {
    const count = 5_000
    for (let i = 0; i < count; i++) fixture.put(`a${i}`, 1_000 + (i % 7))
    fixture.time.lowMs = 2_000
    fixture.expiry.sweep(500)
    const proposed = (): number => fixture.proposed.reduce((sum, { rows }) => sum + rows.length, 0)
    await poll('all keys to be proposed', 10_000, () => proposed() >= count)
    const keys = fixture.proposed.flatMap(({ rows }) => rows.map(({ key }) => key))
    assert.equal(new Set(keys).size, count)
    assert.equal(keys.length, count, 'each once')
    for (const { rows } of fixture.proposed) assert(rows.length <= LIMITS.expireKeysMax, `${rows.length} keys`)
    assert(fixture.unansweredMost <= 512, `${fixture.unansweredMost} keys at once`)
  }))

/** Proposes a put with a TTL at the given cluster time, and returns the commands and replies. */
function stampedBy(time: { low: () => number | undefined; high: () => number | undefined }) {
  const machine = new KvMachine({ start: '', end: undefined, epoch: { range: 1 } })
  const put = { kind: 'put', key: 'a', value: Buffer.from('x'), condition: { kind: 'none' }, ttlSeconds: 30 } as const
  const command = encodeKvCommand({ kind: 'operations', rangeEpoch: 1, atomic: false, operations: [put] })
  const call = { request: { kind: 'write', rangeEpoch: 1, command }, respond: (reply: Reply) => replies.push(reply) }
  const replies: Reply[] = []
  const commands: Uint8Array[] = []
  const replica = {
    group: 2,
    machine,
    revisionFloor: 0,
    shard: { epoch: { range: 1 } },
    leaderStore: 's1',
    writes: { hasQueued: true, takeQueued: () => [call], proposed() {} },
    raft: {
      propose: (given: readonly Uint8Array[]) => {
        commands.push(...given)
        return { ok: true, firstIndex: 1, term: 1, forwarded: false }
      },
    },
  } as unknown as Replica
  const contention = new ContentionManager({
    storeId: 's1',
    clock: new VirtualClock(),
    data: { peek: () => undefined },
    wake: () => assert.fail(),
    resolve: () => assert.fail(),
    resubmit: () => assert.fail(),
    proposeSoon: () => assert.fail(),
  })
  proposeWrites(replica, {} as TracedWrites, time, { startedMs: undefined, durableMs: undefined }, contention, 0)
  return { commands: commands.map((each) => decodeKvCommand(each)), replies }
}

test('a TTL starts at the upper bound of cluster time plus the grace period', () => {
  const { commands } = stampedBy({ low: () => 10_000, high: () => 12_000 })
  assert.deepEqual(
    commands.map((command) => command.kind === 'operations' && command.ttlStartMs),
    [13_000],
  )
})

test('a leader without cluster time rejects writes with a TTL', () => {
  const { commands, replies } = stampedBy(UNKNOWN_TIME)
  assert.deepEqual(commands, [])
  const [reply] = replies
  assert(reply?.kind === 'error')
  assert.deepEqual([reply.error.code, reply.error.outcome, reply.error.leader], ['NOT_READY', 'none', 's1'])
})
