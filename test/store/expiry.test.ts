/** TTL expiry over a real data store, with cluster time and proposals controlled by the test. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMAT_TTL, LIMITS, METADATA_DEDUP, metadataRowOf, silentLogger } from '../../src/base/index.ts'
import { decodeKvCommand, encodeKvCommand, type KvCommand, type KvExpiry, KvMachine } from '../../src/machine/index.ts'
import type { Reply, Request } from '../../src/protocol/index.ts'
import { type DataStore, MemoryDisk, openDataStore, type ScanOptions } from '../../src/storage/index.ts'
import { ContentionManager } from '../../src/store/contention/contention-manager.ts'
import type { Replica } from '../../src/store/replica/replica.ts'
import { proposeWrites } from '../../src/store/turn/submission.ts'
import type { TracedWrites } from '../../src/store/turn/traced-writes.ts'
import { Expiry } from '../../src/store/upkeep/expiry.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { testClock } from '../storage/data-store/clock.ts'
import { VirtualClock } from '../transport/clocks.ts'
import { UNKNOWN_TIME } from './times.ts'
import { withVirtualTime } from './virtual-time.ts'

type Expire = KvCommand & { readonly kind: 'expire' }
const DONE: Partial<Reply> = { kind: 'write', result: { kind: 'delete-range', deleted: 0, more: false } }

function replicaOf(group: number, start: string, end: string | undefined, isLeader: boolean): Replica {
  const shard = { id: group, start, end, epoch: { membership: 1, range: group }, replicas: [] }
  return { group, shard, isLeader, isInitialised: true } as unknown as Replica
}

class Scene {
  readonly data: DataStore
  readonly time = { lowMs: 0 as number | undefined, highMs: 0 as number | undefined }
  formatInUse = FORMAT_TTL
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
    const scene = this
    this.expiry = new Expiry({
      options: { clock: testClock, data, logger: silentLogger },
      replicas: this.replicas,
      unfinished: { deletable: async (rows: readonly KvExpiry[]) => rows },
      time: { low: () => time.lowMs, high: () => time.highMs },
      formats: {
        get inUse() {
          return scene.formatInUse
        },
      },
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

function withScene(run: (scene: Scene) => Promise<void>): Promise<void> {
  return withVirtualTime(1, () => runScene(run))
}

async function runScene(run: (scene: Scene) => Promise<void>): Promise<void> {
  const engine = { kind: 'memory', disk: new MemoryDisk() } as const
  const onFatal = (error: Error): never => assert.fail(error)
  const data = await openDataStore({ engine, overlayBytes: 1 << 24, clock: testClock, onFatal })
  const scene = new Scene(data)
  scene.replicas.set(2, replicaOf(2, '', 'm', true))
  scene.replicas.set(3, replicaOf(3, 'm', undefined, false))
  await run(scene)
  await scene.expiry.stop()
  await data.close()
}

test('only keys that have certainly expired are proposed, each to its own shard', () =>
  withScene(async (scene) => {
    scene.put('a', 1_000)
    scene.put('b', 2_000)
    scene.put('z', 1_000)
    assert.deepEqual(await scene.sweepAt(999, 5_000), [], 'it may be early')
    assert.deepEqual(await scene.sweepAt(undefined, 5_000), [], 'cluster time is unknown')
    assert.deepEqual(await scene.sweepAt(1_000, 5_000), ['2: a 1000'])
    assert.deepEqual([scene.proposed[0]?.clockMs, scene.proposed[0]?.rangeEpoch], [1_000, 2])
    assert.deepEqual(await scene.sweepAt(1_999, 5_000), [])
    assert.deepEqual(await scene.sweepAt(2_000, 5_000), ['2: b 2000'])
  }))

test('a metadata row expires through the shard that owns its key', () =>
  withScene(async (scene) => {
    const beside = (key: string): string => metadataRowOf(key, METADATA_DEDUP, 'id')
    for (const key of ['b\0', 'z']) scene.put(beside(key), 1_000)
    scene.put('b', 1_000)
    assert.deepEqual(await scene.sweepAt(1_000), [`2: b 1000`, `2: ${beside('b\0')} 1000`])
    assert.equal(scene.proposed.length, 1)
  }))

test('keys are rescanned after gaining leadership and after a failed proposal', () =>
  withScene(async (scene) => {
    scene.put('z', 1_000)
    assert.deepEqual(await scene.sweepAt(5_000), [])
    scene.replicas.set(3, replicaOf(3, 'm', undefined, true))
    scene.expiry.reconsider()
    scene.answer = () => ({ kind: 'error' })
    assert.deepEqual(await scene.sweepAt(5_000), ['3: z 1000'])
    scene.answer = () => ({ kind: 'write', result: { kind: 'stale-epoch' } })
    assert.deepEqual(await scene.sweepAt(5_000), ['3: z 1000'])
    scene.answer = () => DONE
    assert.deepEqual(await scene.sweepAt(5_000), ['3: z 1000'])
    assert.deepEqual(await scene.sweepAt(5_000), [], 'the deletion was committed')
  }))

test('the index is not scanned while no key can have expired', () =>
  withScene(async (scene) => {
    scene.formatInUse = 1
    await scene.sweepAt(1_000)
    assert.equal(scene.scans.length, 0, 'the cluster has never used TTLs')
    scene.formatInUse = FORMAT_TTL
    await scene.sweepAt(1_000)
    assert.equal(scene.scans.length, 1, 'one scan is needed after startup')
    for (let i = 0; i < 5; i++) await scene.sweepAt(10_000 + i)
    assert.equal(scene.scans.length, 1)
    scene.put('a', 50_000)
    await scene.sweepAt(49_999)
    assert.equal(scene.scans.length, 1)
    assert.deepEqual(await scene.sweepAt(50_000), ['2: a 50000'])
  }))

test('mass expiry proceeds in rounds with a bounded number of keys per entry', () =>
  withScene(async (scene) => {
    const count = 5_000
    for (let i = 0; i < count; i++) scene.put(`a${i}`, 1_000 + (i % 7))
    scene.time.lowMs = 2_000
    scene.expiry.sweep(500)
    const proposed = (): number => scene.proposed.reduce((sum, { rows }) => sum + rows.length, 0)
    await poll('all keys to be proposed', 10_000, () => proposed() >= count)
    const keys = scene.proposed.flatMap(({ rows }) => rows.map(({ key }) => key))
    assert.equal(new Set(keys).size, count)
    assert.equal(keys.length, count, 'each once')
    for (const { rows } of scene.proposed) assert(rows.length <= LIMITS.expireKeysMax, `${rows.length} keys`)
    assert(scene.unansweredMost <= 512, `${scene.unansweredMost} keys at once`)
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
    resubmit: () => assert.fail(),
    proposeSoon: () => assert.fail(),
  })
  proposeWrites(replica, {} as TracedWrites, time, { startedMs: undefined, durableMs: undefined }, contention, {
    limit: (command) => command,
  })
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
