/** The order in which a leader admits writes, and the rules that keep its windows from staying closed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLOW, MemoryBudget } from '../../src/base/index.ts'
import type { LockConflict } from '../../src/machine/index.ts'
import { FORMAT_EXPIRE } from '../../src/machine/kv/expire-command.ts'
import { ContentionManager } from '../../src/store/contention/contention-manager.ts'
import { type Call, LocalCall } from '../../src/store/replica/call.ts'
import type { Replica } from '../../src/store/replica/replica.ts'
import { Admission } from '../../src/store/turn/admission.ts'
import type { ApplyReads } from '../../src/store/turn/apply-reads.ts'
import type { LoopOptions } from '../../src/store/turn/loop-hooks.ts'
import { VirtualClock } from '../transport/clocks.ts'
import { TestCluster } from './cluster.ts'

const MiB = 2 ** 20
const VALUE = new Uint8Array(MiB)
const SMALL = new Uint8Array(100)
const WINDOW_WRITES = Math.ceil(FLOW.shardWindowBytes / (FLOW.writeOverheadBytes + SMALL.length))
const ALWAYS = { kind: 'none' } as const

/** Each write to the shard reads these keys, whose values have 1 MiB. */
const leader = (...keys: string[]) =>
  ({ group: 2, isLeader: true, machine: { valueKeys: () => keys } }) as never as Replica

function setUp() {
  const clock = new VirtualClock()
  const memory = new MemoryBudget(clock)
  const admitted: Call[] = []
  const errors: string[] = []
  const reads = { schedule: () => clock.soon(() => admission.dispatch(clock.nowMs())) } as ApplyReads
  const hooks = { resume: (call: Call) => admitted.push(call), responded() {} }
  const options = { memory, hooks, data: { peek: () => VALUE, overFull: false } } as never as LoopOptions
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
  return { clock, memory, admission, admitted, errors, write, writeMany, advance, answer }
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
  const shard = leader('k', 'l', 'm', 'n')
  const calls = [...'abc'].flatMap((tokenName) => writeMany(3, shard, { tokenName }))
  for (let i = 0; i < calls.length; i++) answer(i)
  assert.deepEqual(
    admitted.map((call) => calls.indexOf(call)),
    [0, 1, 3, 6, 2, 4, 7, 5, 8],
  )
})

test('a new write does not take the room that a queued one waits for', () => {
  const { admitted, write, writeMany, advance } = setUp()
  const shard = leader()
  const calls = writeMany(WINDOW_WRITES + 1, shard)
  calls[0]?.respond({ kind: 'done' })
  write(shard)
  advance(1)
  assert(admitted.at(-1) === calls.at(-1))
})

test('a stalled shard keeps its own limit, and does not delay other shards or classes', () => {
  const { admitted, write, writeMany, advance } = setUp()
  const stalled = leader()
  writeMany(WINDOW_WRITES + 5, stalled)
  writeMany(10, stalled, { command: VALUE })
  const others = [write(leader()), write(leader(), { command: VALUE }), write(stalled, { isControl: true })]
  advance(1)
  assert(others.every((call) => admitted.includes(call)))
  write(stalled, { command: VALUE, isControl: true })
  advance(4_000)
  assert.equal(admitted.length, WINDOW_WRITES + 4 + others.length)
})

test('expiry passes full windows', () => {
  const { admitted, write, writeMany } = setUp()
  const shard = leader()
  writeMany(WINDOW_WRITES, shard, { isControl: true })
  writeMany(4, shard, { command: VALUE })
  assert(admitted.includes(write(shard, { command: Buffer.alloc(50_000, FORMAT_EXPIRE) })))
})

test('a write that waits for a lock frees its window once', () => {
  const { clock, admitted, writeMany, advance, answer } = setUp()
  const shard = leader('k')
  const [first = assert.fail()] = writeMany(10, shard)
  const data = { peek: () => undefined }
  const contention = new ContentionManager({ storeId: 's1', clock, data, resubmit() {}, proposeSoon() {} })
  contention.waitForLock(shard, first, {} as LockConflict)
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
  const { memory, admission, admitted, errors, write, writeMany, advance, answer } = setUp()
  const shard = leader()
  writeMany(WINDOW_WRITES + 1, shard)
  writeMany(5, shard, { command: VALUE })
  advance(5_000)
  assert.deepEqual(errors, ['memory none'])
  advance(5_000)
  write(shard)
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
    for (const count of ahead)
      assert(count <= FLOW.sharedWindowBytes / FLOW.writeOverheadBytes, `${count} writes completed first`)
    assert.deepEqual(
      revisions,
      revisions.toSorted((a, b) => a - b),
    )
  }))
