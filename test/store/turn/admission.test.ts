/** The order in which a leader admits writes, and the rules that keep its windows from staying closed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { FLOW, LIMITS, MemoryBudget } from '../../../src/base/index.ts'
import { FORMAT_EXPIRE } from '../../../src/machine/kv/expire-command.ts'
import { FORMAT_DECIDE, FORMAT_FINISH, FORMAT_PREPARE } from '../../../src/machine/kv/txn/two-phase-commands.ts'
import { writeRequest } from '../../../src/router/write-shapes.ts'
import { ContentionManager } from '../../../src/store/contention/contention-manager.ts'
import { type Call, LocalCall } from '../../../src/store/replica/call.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { Admission, inTurns } from '../../../src/store/turn/admission.ts'
import type { ApplyReads } from '../../../src/store/turn/apply-reads.ts'
import type { LoopOptions } from '../../../src/store/turn/loop-hooks.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const MiB = 2 ** 20
const VALUE = new Uint8Array(MiB)
const SMALL = new Uint8Array(100)
const LARGE = { command: VALUE }
const WINDOW_WRITES = FLOW.shardWindowBytes / MiB
const step = (format: number, bytes = MiB) => ({ command: Buffer.alloc(bytes, format) })
const ALWAYS = { kind: 'none' } as const

/** Each write to the shard reads these keys, whose values have 1 MiB. Only `cold` is not in memory. */
const leader = (...keys: string[]) =>
  ({
    group: 2,
    isLeader: true,
    raft: { status: () => ({ uncommittedBytes: 0 }) },
    machine: { valueKeys: () => keys },
  }) as never as Replica

function setUp() {
  const clock = new VirtualClock()
  const memory = new MemoryBudget(clock)
  const admitted: Call[] = []
  const errors: string[] = []
  const fetches: Parameters<ApplyReads['add']>[0][] = []
  const schedule = () => clock.soon(() => admission.dispatch(clock.nowMs()))
  const reads = { schedule, windowKeys: 64, add: fetches.push.bind(fetches) } as never as ApplyReads
  const data = { peek: (key: string) => (key === 'cold' ? undefined : VALUE), overFull: false, preImageBacklogMs: 0 }
  const hooks = { resume: (call: Call) => admitted.push(call), responded() {} }
  const options = { memory, hooks, data, clock } as never as LoopOptions
  const admission: Admission = new Admission(options, reads)
  const write = (replica: Replica, fields: { command?: Uint8Array; tokenName?: string; isControl?: true } = {}) => {
    const request = { kind: 'write', shard: 2, rangeEpoch: 1, command: SMALL, ...fields } as const
    const call: Call = new LocalCall(request, clock.nowMs(), 10_000, (reply) => {
      if (reply.kind === 'error') errors.push(`${reply.error.reason ?? reply.error.code} ${reply.error.outcome}`)
    })
    if (admission.accept(call) && admission.admit(replica, call, request)) admitted.push(call)
    return call
  }
  const writeMany = (count: number, ...each: Parameters<typeof write>) =>
    Array.from({ length: count }, () => write(...each))
  const advance = (ms: number): void => {
    clock.advance(ms)
    admission.sweep(clock.nowMs())
    clock.advance(1)
  }
  const answer = (position: number): void => {
    admitted[position]?.respond({ kind: 'done' })
    clock.advance(1)
  }
  return { data, fetches, clock, memory, admission, admitted, errors, write, writeMany, advance, answer }
}

test('the window reopens when a write is answered, and when the others have stalled', () => {
  const { admitted, write, advance, answer } = setUp()
  for (let i = 0; i < 10; i++) write(leader('k'))
  advance(500)
  assert.equal(admitted.length, 8)
  answer(0)
  advance(500)
  assert.equal(admitted.length, 9)
  advance(3_500)
  assert.equal(admitted.length, 10)
})

test('tenants take turns, and the writes of each keep their order', () => {
  const { admitted, writeMany, answer } = setUp()
  const shard = leader()
  writeMany(WINDOW_WRITES - 1, shard, LARGE)
  admitted.length = 0
  const calls = [...'abc'].flatMap((tokenName) => writeMany(3, shard, { ...LARGE, tokenName }))
  for (let i = 0; i < calls.length; i++) answer(i)
  assert.deepEqual(
    admitted.map((call) => calls.indexOf(call)),
    [0, 1, 3, 6, 2, 4, 7, 5, 8],
  )
})

test('a new write does not take the room that a queued one waits for', () => {
  const { admitted, write, writeMany, advance } = setUp()
  const shard = leader()
  const calls = writeMany(WINDOW_WRITES + 1, shard, LARGE)
  calls[0]?.respond({ kind: 'done' })
  write(shard, LARGE)
  advance(1)
  assert(admitted.at(-1) === calls.at(-1))
})

test('a stalled shard keeps its own limit, and does not delay other shards or classes', () => {
  const { admitted, write, writeMany, advance } = setUp()
  const stalled = leader()
  writeMany(WINDOW_WRITES, stalled)
  writeMany(10, stalled, { command: VALUE })
  const others = [write(leader()), write(leader(), { command: VALUE }), write(stalled, { isControl: true })]
  advance(1)
  assert(others.every((call) => admitted.includes(call)))
  write(stalled, { command: VALUE, isControl: true })
  advance(4_000)
  assert.equal(admitted.length, WINDOW_WRITES + 4 + others.length)
})

test('the renewal of a large value does not wait for the window of large commands', () => {
  const { admitted, write, writeMany, advance } = setUp()
  const shard = leader('k')
  writeMany(WINDOW_WRITES + 1, shard, LARGE)
  advance(1)
  const renewal = write(shard, { isControl: true })
  advance(1)
  assert.equal(admitted.indexOf(renewal), WINDOW_WRITES)
})

test('a write that needs both windows is not starved by writes that keep one of them full', () => {
  const { admitted, write, advance, answer } = setUp()
  const shard = leader()
  const puts = new Set<Call | undefined>()
  const put = () => puts.add(write(Object.assign(shard, leader()), LARGE))
  const read = (fields = {}) => write(Object.assign(shard, leader('k')), fields)
  for (let i = 0; i < 7; i++) put()
  for (let i = 0; i < 12; i++) read()
  advance(1)
  const both = read({ ...LARGE, tokenName: 'light' })
  for (let i = 0; i < 30; i++) {
    answer(i)
    if (puts.has(admitted[i])) put()
    else read()
    advance(1)
  }
  assert(admitted.includes(both))
})

test('expiry and intent resolution pass full windows', () => {
  const { admitted, write, writeMany } = setUp()
  const shard = leader()
  writeMany(WINDOW_WRITES, shard, { isControl: true })
  writeMany(4, shard, { command: VALUE })
  assert(admitted.includes(write(shard, { command: Buffer.alloc(50_000, FORMAT_EXPIRE) })))
  assert(admitted.includes(write(shard, step(FORMAT_FINISH))))
})

test('a write that waits for a lock frees its window once', () => {
  const { clock, admitted, writeMany, advance, answer } = setUp()
  const shard = leader()
  const [first = assert.fail()] = writeMany(10, shard, LARGE)
  const data = { peek: () => undefined }
  const effects = { wake() {}, resolve() {}, resubmit() {}, proposeSoon() {} }
  new ContentionManager({ storeId: 's1', clock, data, ...effects }).waitToWrite(shard, first)
  advance(1)
  assert.equal(admitted.length, 5)
  answer(0)
  assert.equal(admitted.length, 5)
})

for (const change of [{ isLeader: false }, { isRetired: true }])
  test(`queued writes are validated again after ${JSON.stringify(change)}`, () => {
    const { admitted, writeMany, advance } = setUp()
    const shard = leader('k')
    writeMany(10, shard)
    Object.assign(shard, change)
    advance(1)
    assert.equal(admitted.length, 10)
  })

test('a write that is rejected while it waits is never admitted, and releases its memory', () => {
  const { clock, memory, admission, admitted, errors, write, writeMany, advance, answer } = setUp()
  const shard = leader()
  writeMany(WINDOW_WRITES - 1, shard)
  writeMany(5, shard, { command: VALUE })
  advance(5_000)
  assert.deepEqual(errors, ['memory none'])
  write(shard, LARGE)
  clock.advance(10_000)
  answer(WINDOW_WRITES)
  writeMany(2, shard, LARGE)
  admission.close()
  assert.deepEqual(errors, ['memory none', 'TIMEOUT none', 'DRAINING none'])
  write(shard)
  for (let i = 0; i < WINDOW_WRITES + 4; i++) answer(i)
  assert.deepEqual([admitted.length, memory.calls.usedBytes], [WINDOW_WRITES + 5, 0])
})

test("a light tenant's put and a renewal pass the backlog of a heavy tenant, which keeps its order", () =>
  TestCluster.with({ stores: 3 }, async ({ router }) => {
    const put = (tokenName: string) => router.put(tokenName, SMALL, ALWAYS, { tokenName })
    const { result } = await router.put('lease', SMALL, ALWAYS, { tokenName: 'light', ttlSeconds: 100 })
    assert(result.kind === 'put')
    const condition = { kind: 'revision', revision: result.revision } as const
    const revisions: number[] = []
    const backlog = Array.from({ length: 2000 }, async (_, i) => {
      const { result } = await put('heavy')
      revisions[i] = result.kind === 'put' ? result.revision : assert.fail()
    })
    const passing = [put('light'), router.touch('lease', 100, condition, { tokenName: 'heavy' })]
    const ahead = await Promise.all(passing.map((write) => write.then(() => revisions.length)))
    await Promise.all(backlog)
    for (const count of ahead) assert(count <= 256, `${count} writes completed first`)
    assert.deepEqual(
      revisions,
      revisions.toSorted((a, b) => a - b),
    )
  }))

test('a burst of small puts takes one round trip, whoever else writes to the shard', () =>
  TestCluster.with({ stores: 3 }, async ({ router, hub }) => {
    for (const tokenName of ['other', undefined]) await router.put('k', SMALL, ALWAYS, { tokenName })
    hub.policy = ({ from, to }) => (from === 'client' || to === 'client' ? undefined : [25])
    const startedMs = systemClock.nowMs()
    await Promise.all(Array.from({ length: 2000 }, (_, i) => router.put(`k${i}`, SMALL, ALWAYS, { tokenName: 'app' })))
    assert(systemClock.nowMs() - startedMs < 100)
  }))

test('stalled shards and a full read window do not delay a large put', () => {
  const { admitted, write, writeMany, advance } = setUp()
  for (const stalled of [leader(), leader()]) writeMany(5, stalled, LARGE)
  const shard = leader('k')
  writeMany(10, shard)
  advance(1)
  assert.equal(admitted.length, 2 * WINDOW_WRITES + 8)
  Object.assign(shard, leader())
  assert(admitted.includes(write(shard, LARGE)))
})

test("a tenant's backlog on one shard leaves room for other shards and tenants", () => {
  for (const tenant of [{}, { tokenName: 'heavy' }]) {
    const { memory, errors, write, writeMany, advance } = setUp()
    const shard = leader()
    writeMany(100, shard, { ...LARGE, ...tenant })
    assert(memory.calls.usedBytes <= FLOW.shardWindowBytes + FLOW.waitingBytesMax)
    assert.deepEqual(new Set(errors.splice(0)), new Set(['memory none']))
    write(shard, { ...LARGE, tokenName: 'light' })
    assert.equal(errors.length, 0)
    advance(5_000)
    errors.length = 0
    write(shard, { ...LARGE, ...tenant })
    assert.equal(errors.length, 0)
  }
})

test('a request of 1 KiB is exempt from the memory budget', () => {
  const { memory, admitted, write } = setUp()
  memory.calls.usedBytes = 4 * memory.calls.limitBytes
  assert(admitted.includes(write(leader(), { command: new Uint8Array(1024) })))
})

for (const change of [{ uncommittedBytes: 0 }, { appliedIndex: 7 }, { term: 2 }])
  test(`in a full window, the entry of a timed-out write holds back large writes until ${JSON.stringify(change)}`, () => {
    const { admission, admitted, write, advance, answer } = setUp()
    const status = { uncommittedBytes: FLOW.shardWindowBytes, appliedIndex: 6, term: 1 }
    const shard = Object.assign(leader(), { raft: { status: () => status } })
    admission.onProposed(write(shard, LARGE), 7)
    answer(0)
    const large = write(shard, LARGE)
    advance(1)
    assert(admitted.includes(write(shard)) && !admitted.includes(large))
    Object.assign(status, change)
    advance(1)
    assert(admitted.includes(large))
  })

test('small puts that keep the window full on a slow link do not starve a larger one', () =>
  TestCluster.with({ stores: 3 }, async ({ router, hub }) => {
    const put = (bytes: number) => router.put('k', VALUE.subarray(0, bytes), ALWAYS, {})
    await put(1)
    hub.policy = ({ from, to }) => (from === 'client' || to === 'client' ? undefined : [40])
    let remaining = 5_000
    const callers = Array.from({ length: 900 }, async (_, i) => {
      await delay(i % 80)
      while (remaining-- > 0) await put(15_000)
    })
    await delay(100)
    await put(17_000)
    assert(remaining > 0, 'the put completed only after the load had ended')
    remaining = 0
    await Promise.all(callers)
  }))

test('a proposed write counts only through Raft', () => {
  const { admission, admitted, writeMany, advance, answer } = setUp()
  admission.onProposed(writeMany(10, leader(), LARGE)[0] ?? assert.fail(), 1)
  advance(1)
  assert.equal(admitted.length, WINDOW_WRITES + 1)
  answer(0)
  assert.equal(admitted.length, WINDOW_WRITES + 1)
})

test('a write to another shard does not cost a tenant its turn', () => {
  const { admitted, write, writeMany, advance, answer } = setUp()
  const shard = leader()
  writeMany(10, shard, { ...LARGE, tokenName: 'heavy' })
  const light = write(shard, { ...LARGE, tokenName: 'light' })
  for (const position of [0, 1]) {
    write(leader('k'), { tokenName: 'light' })
    advance(1)
    answer(position)
  }
  assert(admitted.includes(light))
})

test('a turn examines one write of a blocked wait list, and other shards do not queue', (t) => {
  const { admission, admitted, write, writeMany } = setUp()
  const status = t.mock.fn(() => ({ uncommittedBytes: LIMITS.uncommittedBytesMax }))
  writeMany(10, Object.assign(leader(), { raft: { status } }), LARGE)
  status.mock.resetCalls()
  admission.dispatch(0)
  assert.equal(status.mock.callCount(), 1)
  assert(admitted.includes(write(leader(), LARGE)))
})

test('a write is charged again after a lock wait', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    await cluster.router.put('k', SMALL, ALWAYS, {})
    const { loop, map } = cluster.store('s1')
    const replica = await cluster.leader(map.map.shards[0]?.id ?? assert.fail())
    const request = writeRequest(
      replica.shard,
      [{ kind: 'put', key: 'k', value: VALUE, condition: ALWAYS }],
      false,
      undefined,
    )
    const call = new LocalCall(request, systemClock.nowMs(), 1_000, () => {})
    assert(loop.admission.accept(call) && loop.admission.admit(replica, call, request))
    loop.contention.waitToWrite(replica, call)
    loop.contention.wakeWaiters(replica)
    assert.notEqual(call.charge, undefined)
  }))

test('decisions pass a backlog of prepares without starving it', () => {
  const { admitted, write, writeMany, answer } = setUp()
  const shard = leader()
  writeMany(10, shard, step(FORMAT_PREPARE))
  const decisions = writeMany(10, shard, step(FORMAT_DECIDE))
  for (let i = 0; i < 4; i++) answer(i)
  assert.deepEqual(
    admitted.slice(WINDOW_WRITES).map((call) => decisions.includes(call)),
    [false, true, false, true],
  )
  const calls = [{ tokenName: 'a' }, step(FORMAT_PREPARE, 9), step(FORMAT_DECIDE, 9)].map((each) => write(shard, each))
  assert.deepEqual(
    inTurns(calls).map((call) => calls.indexOf(call)),
    [2, 0, 1],
  )
})

test('a large read waits while the overlay is full', () => {
  const { data, admitted, write, advance } = setUp()
  data.overFull = true
  write(leader('k'))
  advance(4_000)
  assert.equal(admitted.length, 0)
  data.overFull = false
  advance(1)
  assert.equal(admitted.length, 1)
})

test('values beyond the unmeasured slots are measured, and a queued write takes no slot', () => {
  for (const [value, count] of [
    [SMALL, 30],
    [VALUE, 23],
  ] as const) {
    const { fetches, admitted, write, writeMany, advance } = setUp()
    write(leader('k', 'cold'))
    writeMany(29, leader('cold'))
    advance(1)
    assert.equal(admitted.length, 16)
    for (const { keys, run } of fetches)
      run(
        keys.map(() => value),
        0,
      )
    advance(1)
    assert.equal(admitted.length, count)
  }
})

test('a coordination round is control traffic if it releases a lock, but not if it acquires one', (t) =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const { mock } = t.mock.method(cluster.store('s1').loop.admission, 'admit')
    const hasControl = () => mock.calls.some((call) => call.arguments[2].isControl)
    const lock = await cluster.client.lock('lock', { ttl: 100 })
    assert(!hasControl())
    await lock.release()
    assert(hasControl())
  }))
