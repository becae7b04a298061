/**
 * Two-phase commit with randomly ordered and duplicated steps, concurrent writes, splits and merges. The data is
 * compared with a model in which each transaction applies atomically at its commit point.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isMetadataRow, ownerOfRow } from '../../../../src/base/index.ts'
import {
  decodeRecord,
  encodeKvCommand,
  expandRun,
  type KvAttempt,
  type KvCheck,
  type KvCommand,
  type KvHolder,
  KvMachine,
  type KvRangeCheck,
  type KvResult,
  type KvTransaction,
  type KvWrite,
  type MachineData,
  type Needs,
  type PreparedParticipant,
} from '../../../../src/machine/index.ts'
import { decodeTransactionRecord, transactionRecordRow } from '../../../../src/machine/kv/txn/transaction-record.ts'
import { text } from '../../../support/bytes.ts'
import { scaled } from '../../../support/scale.ts'
import { checkNamedOnce, foundIn, headOf } from '../../found-in.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
const NONE = { kind: 'none' } as const
/** The attempt timeout in these tests. */
const LASTS_MS = 10_000
const TEN_MINUTES_MS = 600_000

interface Shard {
  readonly start: string
  readonly end: string | undefined
  readonly epoch: { readonly range: number }
  machine: KvMachine
}

/** All shards over one data store, in which keys stay where they are. */
class Cluster {
  readonly data = new Map<string, Uint8Array>()
  shards: Shard[] = [newShard('', undefined, 1)]
  /** Sent commands, which may be delivered again. */
  readonly sent: { readonly key: string; readonly command: KvCommand }[] = []

  shardOf(key: string): Shard {
    return this.shards.find((shard) => has(shard, key)) ?? assert.fail(`no shard has ${key}`)
  }

  /** To the shard that has the key now. */
  run(key: string, command: KvCommand): KvResult {
    const { machine } = this.shardOf(key)
    const bytes = encodeKvCommand(command)
    const needs: Needs = { keys: [], heads: [], ranges: [] }
    machine.needs(bytes, needs)
    checkNamedOnce(needs)
    const known = new Set([...needs.keys, ...needs.heads])
    const heads = new Set(needs.heads)
    const put = (key: string, value: Uint8Array): void => {
      known.add(key)
      heads.delete(key)
      this.data.set(key, value)
    }
    const remove = (key: string): void => {
      assert.ok(this.data.has(key), 'what is deleted is there')
      this.data.delete(key)
    }
    const data: MachineData = {
      found: foundIn(this.data, needs),
      get: (key) => {
        assert.ok(known.has(key), `${JSON.stringify(key)} was not named`)
        const stored = this.data.get(key)
        return heads.has(key) ? headOf(stored) : stored
      },
      put,
      putMetadata: put,
      delete: remove,
      deleteMetadata: remove,
      putLazily: (row) => {
        put(row.name, row.encode())
        return { row }
      },
      deleteLazily: ({ row }) => remove(row.name),
      writeRun: (run, firstRevision) => expandRun(run, firstRevision, data),
      keepChanges: () => assert.fail('nobody watches'),
      forgetDue: () => {},
    }
    const [saved, saveLater] = [machine.save(), machine.saveLater()]
    const result = machine.apply(bytes, data)
    assert.deepEqual(saveLater(), saved, 'a state that is encoded later is the one that was asked for')
    return result
  }

  split(key: string): void {
    const old = this.shardOf(key)
    if (old.start === key) return
    const saved = old.machine.save()
    const range = old.epoch.range + 1
    const parts = [newShard(old.start, key, range, saved), newShard(key, old.end, range, saved)]
    this.shards = this.shards.flatMap((shard) => (shard === old ? parts : [shard]))
  }

  merge(key: string): void {
    const right = this.shardOf(key)
    const left = this.shards[this.shards.indexOf(right) - 1]
    if (left === undefined) return
    left.machine.absorb(right.machine.save())
    const range = Math.max(left.epoch.range, right.epoch.range) + 1
    const merged = newShard(left.start, right.end, range, left.machine.save())
    this.shards = this.shards.flatMap((shard) => (shard === left ? [merged] : shard === right ? [] : [shard]))
  }

  get holders(): { readonly key: string; readonly holder: KvHolder }[] {
    return this.shards.flatMap(({ start, machine }) =>
      [...(machine.locks?.holds ?? [])].map(({ holder }) => ({ key: start === '' ? 'a' : start, holder })),
    )
  }
}

const has = ({ start, end }: Pick<Shard, 'start' | 'end'>, key: string): boolean =>
  key >= start && (end === undefined || key < end)

function newShard(start: string, end: string | undefined, range: number, saved?: Uint8Array): Shard {
  const shard = { start, end, epoch: { range } }
  const machine = saved === undefined ? new KvMachine(shard) : KvMachine.restore(saved, shard)
  assert.ok(machine instanceof KvMachine)
  return { ...shard, machine }
}

/** The coordinator's state. */
interface Attempt extends KvAttempt {
  readonly transaction: KvTransaction
  /** The read set. */
  readonly read: ReadonlyMap<string, string | undefined>
  /** The prepared keys outside the primary shard, by participant. */
  readonly parts: (PreparedParticipant & {
    readonly keys: readonly string[]
    readonly ranges: readonly KvRangeCheck[]
  })[]
  partsBegun: number
  isOver: boolean
}

class Story {
  readonly cluster = new Cluster()
  /** The model's data. */
  readonly model = new Map<string, string>()
  readonly #draw: (below: number) => number
  readonly #attempts: Attempt[] = []
  #clockMs = 1_000
  #values = 0
  committed = 0

  constructor(draw: (below: number) => number) {
    this.#draw = draw
  }

  step(): void {
    const steps = [
      () => this.#begin(),
      () => this.#prepare(),
      () => this.#prepare(),
      () => this.#prepare(),
      () => this.#commit(),
      () => this.#commit(),
      () => this.#settle(),
      () => this.#write(),
      () => this.#repeat(),
      () => this.cluster.split(this.#key()),
      () => this.cluster.merge(this.#key()),
      () => this.#pass(),
      () => this.#forget(),
    ]
    steps[this.#draw(steps.length)]?.()
    this.#compare()
  }

  /** Resolves all locks. */
  end(): void {
    for (let i = 0; i < 1_000 && this.cluster.holders.length > 0; i++) this.#settle()
    this.#compare()
    assert.deepEqual(this.cluster.holders, [])
    const rows = [...this.cluster.data.keys()].filter(isMetadataRow)
    const left = rows.filter((row) => !this.#attempts.some((attempt) => transactionRecordRow(attempt) === row))
    assert.deepEqual(left, [], 'nothing lies ready any more')
  }

  #key(): string {
    return KEYS[this.#draw(KEYS.length)] ?? assert.fail()
  }

  #send(key: string, command: KvCommand): KvResult {
    this.cluster.sent.push({ key, command })
    return this.#arrive(key, command)
  }

  /** Any commit record applies the transaction to the model. */
  #arrive(key: string, command: KvCommand): KvResult {
    const result = this.cluster.run(key, command)
    if (command.kind !== 'decide' || result.kind !== 'decided') return result
    const attempt = this.#attempts.find(({ id }) => id === command.attempt.id) ?? assert.fail()
    if (result.results.length > 0) {
      assert.ok(result.isCommitted && !attempt.isOver, 'a transaction happens once')
      this.committed++
      for (const [key, value] of attempt.read)
        assert.equal(this.model.get(key), value, `what was read of ${key} is still so`)
      for (const operation of attempt.transaction.operations)
        if (operation.kind === 'put') this.model.set(operation.key, text(operation.value))
        else this.model.delete(operation.key)
      attempt.isOver = true
    }
    return result
  }

  /** What a reader finds; undefined where it has to wait. */
  #read(key: string): { readonly value: string | undefined; readonly revision: number } | undefined {
    if (this.cluster.shardOf(key).machine.locks?.against(key, 'read') !== undefined) return undefined
    const stored = this.cluster.data.get(key)
    const record = stored && decodeRecord(stored)
    return { value: record && text(record.value), revision: record?.revision ?? 0 }
  }

  #compare(): void {
    for (const key of KEYS) {
      const found = this.#read(key)
      if (found !== undefined) assert.equal(found.value, this.model.get(key), `what ${key} holds`)
    }
  }

  #begin(): void {
    const read = new Map<string, string | undefined>()
    const checks: KvCheck[] = []
    const ranges: KvRangeCheck[] = []
    for (const key of new Set([this.#key(), this.#key()])) {
      const found = this.#read(key)
      if (found === undefined) continue
      read.set(key, found.value)
      checks.push({ key, revision: found.revision })
    }
    if (this.#draw(3) === 0) {
      const from = this.#draw(KEYS.length)
      const span = KEYS.slice(from, from + 1 + this.#draw(3))
      const start = span[0] ?? assert.fail()
      const end = `${span.at(-1)}\0`
      const found = span.map((key) => ({ key, now: this.#read(key) }))
      if (found.every(({ now }) => now !== undefined)) {
        for (const { key, now } of found) read.set(key, now?.value)
        const there = found.flatMap(({ key, now }) => (now?.revision ? [{ key, revision: now.revision }] : []))
        ranges.push({ start, end, found: there })
      }
    }
    const written = [...new Set([this.#key(), this.#key(), this.#key()])]
    const operations = written.map((key): KvWrite => {
      if (this.#draw(4) === 0) return { kind: 'delete', key, condition: NONE }
      return { kind: 'put', key, value: Buffer.from(`v${this.#values++}`), condition: NONE }
    })
    this.#attempts.push({
      id: `attempt ${this.#attempts.length}`.padEnd(16),
      home: written[0] ?? assert.fail(),
      deadlineMs: this.#clockMs + LASTS_MS,
      transaction: { checks, ranges, operations },
      read,
      parts: [],
      partsBegun: 0,
      isOver: false,
    })
  }

  /** One of the latest, that may still be committed. */
  #open(): Attempt | undefined {
    const open = this.#attempts.slice(-4).filter(({ isOver }) => !isOver)
    return open[this.#draw(Math.max(1, open.length))]
  }

  /** What the shard of `key` has of the transaction. */
  #partOf({ transaction }: Attempt, shard: Shard): KvTransaction {
    const { checks, ranges, operations } = transaction
    const isHere = ({ key }: { readonly key: string }): boolean => has(shard, key)
    return {
      checks: checks.filter(isHere),
      ranges: ranges.flatMap(({ start, end, found }) => {
        const from = start > shard.start ? start : shard.start
        const to = shard.end === undefined || (end !== undefined && end < shard.end) ? end : shard.end
        return to === undefined || from < to ? [{ start: from, end: to, found: found.filter(isHere) }] : []
      }),
      operations: operations.filter(isHere),
    }
  }

  /** The same without what is prepared already, in whatever shards that was. */
  #leftOf(attempt: Attempt, shard: Shard): KvTransaction {
    const { checks, ranges, operations } = this.#partOf(attempt, shard)
    const isOpen = ({ key }: { readonly key: string }): boolean => !attempt.parts.some(({ keys }) => keys.includes(key))
    const isWatched = (key: string): boolean =>
      attempt.parts.some((prepared) => prepared.ranges.some((range) => has(range, key)))
    return {
      checks: checks.filter(isOpen),
      ranges: ranges.filter((range) => !KEYS.every((key) => !has(range, key) || isWatched(key))),
      operations: operations.filter(isOpen),
    }
  }

  /** The unprepared participants, excluding the primary. */
  #unprepared(attempt: Attempt): { readonly shard: Shard; readonly part: KvTransaction }[] {
    return this.cluster.shards.flatMap((shard) => {
      const part = this.#leftOf(attempt, shard)
      return has(shard, attempt.home) || keysOf(part).length === 0 ? [] : [{ shard, part }]
    })
  }

  #prepare(): void {
    const attempt = this.#open()
    const [next] = attempt === undefined ? [] : this.#unprepared(attempt)
    if (attempt === undefined || next === undefined) return
    const { shard, part: transaction } = next
    const part = attempt.partsBegun++
    const keys = keysOf(transaction)
    const { id, home, deadlineMs } = attempt
    const result = this.#send(keys[0] ?? assert.fail(), {
      kind: 'prepare',
      rangeEpoch: shard.epoch.range,
      attempt: { id, home, deadlineMs },
      part,
      proposedMs: this.#clockMs,
      transaction,
    })
    // Now and then the answer is lost, and the router asks again later, or gives up.
    if (result.kind !== 'prepared' || this.#draw(8) === 0) return
    const sorted = [...keys].sort()
    const span = { start: sorted[0] ?? '', end: `${sorted.at(-1)}\0` }
    const own = [...transaction.checks, ...transaction.operations].map(({ key }) => key)
    attempt.parts.push({ part, number: result.number, span, keys: own, ranges: transaction.ranges })
  }

  #commit(): void {
    const attempt = this.#open()
    if (attempt === undefined || this.#unprepared(attempt).length > 0) return
    const { id, home, deadlineMs } = attempt
    const shard = this.cluster.shardOf(home)
    // Skip keys that are already prepared, which a merge may have moved into this shard.
    const transaction = this.#leftOf(attempt, shard)
    const parts = attempt.parts.map(({ part, number, span }) => ({ part, number, span }))
    this.#send(home, {
      kind: 'decide',
      rangeEpoch: shard.epoch.range,
      attempt: { id, home, deadlineMs },
      proposedMs: this.#clockMs,
      commit: { parts, transaction },
    })
  }

  /** Resolves a lock, as the coordinator and any conflicting request do. */
  #settle(): void {
    const { holders } = this.cluster
    const met = holders[this.#draw(Math.max(1, holders.length))]
    if (met === undefined) return
    const { holder, key } = met
    const { id, home, deadlineMs, part, number } = holder
    const clockMs = this.cluster.shardOf(home).machine.clockMs
    const stored = this.cluster.data.get(transactionRecordRow(holder))
    let isCommitted = false
    if (stored !== undefined) {
      const decision = decodeTransactionRecord(stored)
      isCommitted = decision.isCommitted && decision.parts.some((each) => each.part === part && each.number === number)
    } else if (clockMs < deadlineMs) {
      const { range } = this.cluster.shardOf(home).epoch
      this.#send(home, {
        kind: 'decide',
        rangeEpoch: range,
        attempt: { id, home, deadlineMs },
        proposedMs: 0,
        commit: undefined,
      })
      return
    }
    const { range } = this.cluster.shardOf(key).epoch
    this.#send(key, { kind: 'finish', rangeEpoch: range, isCommitted, id, part, number })
  }

  #write(): void {
    const key = this.#key()
    const { range: rangeEpoch } = this.cluster.shardOf(key).epoch
    const value = `v${this.#values++}`
    const operations: KvWrite[] = [{ kind: 'put', key, value: Buffer.from(value), condition: NONE }]
    const result = this.cluster.run(key, { kind: 'operations', rangeEpoch, atomic: false, operations })
    if (result.kind === 'operations') this.model.set(key, value)
    else assert.equal(result.kind, 'locked')
  }

  /** Redelivers an earlier command. */
  #repeat(): void {
    const { sent } = this.cluster
    const old = sent[this.#draw(Math.max(1, sent.length))]
    if (old !== undefined) this.#arrive(old.key, old.command)
  }

  #pass(): void {
    this.#clockMs += [10, 1_000, LASTS_MS, TEN_MINUTES_MS][this.#draw(4)] ?? 0
  }

  /** Expires the transaction records that are due. */
  #forget(): void {
    for (const attempt of this.#attempts) {
      const row = transactionRecordRow(attempt)
      const stored = this.cluster.data.get(row)
      const dueMs = stored && decodeRecord(stored)?.dueMs
      if (dueMs === undefined || dueMs > this.#clockMs) continue
      if (this.cluster.holders.some(({ holder }) => holder.id === attempt.id)) continue
      const { range: rangeEpoch } = this.cluster.shardOf(ownerOfRow(row)).epoch
      const result = this.cluster.run(attempt.home, {
        kind: 'expire',
        rangeEpoch,
        clockMs: this.#clockMs,
        rows: [{ key: row, dueMs }],
      })
      assert.ok(result.kind === 'delete-range')
      attempt.isOver = true
    }
  }
}

function keysOf({ checks, ranges, operations }: KvTransaction): string[] {
  return [...new Set([...checks, ...operations].map(({ key }) => key).concat(ranges.map(({ start }) => start)))]
}

test('property: every transaction applies atomically or not at all', async () => {
  let committed = 0
  await fc.assert(
    fc.property(
      fc.iterator(fc.nat(1_000_000), { minLength: Number.POSITIVE_INFINITY }),
      fc.integer({ min: 1, max: 120 }),
      (numbers, steps) => {
        const story = new Story((below) => (numbers.next().value as number) % below)
        for (const key of ['c', 'e', 'g']) story.cluster.split(key)
        for (let step = 0; step < steps; step++) story.step()
        story.end()
        committed += story.committed
      },
    ),
    { numRuns: 200 + scaled(150) },
  )
  assert.ok(committed > scaled(50), `${committed} transactions were committed`)
})

const ATTEMPT: KvAttempt = { id: 'sixteen letters!', home: 'a', deadlineMs: LASTS_MS }

function putting(...keys: readonly string[]): KvTransaction {
  const operations = keys.map((key): KvWrite => ({ kind: 'put', key, value: Buffer.from('new'), condition: NONE }))
  return { checks: [], ranges: [], operations }
}

/** Returns the prepare revision. */
function prepare(cluster: Cluster, part: number, ...keys: readonly string[]): number {
  const [first = ''] = keys
  const { range: rangeEpoch } = cluster.shardOf(first).epoch
  const transaction = putting(...keys)
  const command = { kind: 'prepare', rangeEpoch, attempt: ATTEMPT, part, proposedMs: 1_000, transaction } as const
  const result = cluster.run(first, command)
  assert.ok(result.kind === 'prepared', result.kind)
  return result.number
}

/** Whether something was held under that name. */
function finish(cluster: Cluster, key: string, part: number, number: number, isCommitted: boolean): boolean {
  const { range: rangeEpoch } = cluster.shardOf(key).epoch
  const result = cluster.run(key, { kind: 'finish', rangeEpoch, isCommitted, id: ATTEMPT.id, part, number })
  assert.ok(result.kind === 'finished', result.kind)
  return result.isHeld
}

function textOf({ data }: Cluster, key: string): string | undefined {
  const stored = data.get(key)
  return stored && text(decodeRecord(stored)?.value ?? assert.fail('no record'))
}

test('an attempt expires at its deadline, by the log’s clock', () => {
  const decideAt = (proposedMs: number, earlierMs = 1_000): { isCommitted: boolean; cluster: Cluster } => {
    const cluster = new Cluster()
    const { range: rangeEpoch } = cluster.shardOf('a').epoch
    cluster.run('a', { kind: 'expire', rangeEpoch, clockMs: earlierMs, rows: [] })
    const commit = { parts: [], transaction: putting('a') }
    const result = cluster.run('a', { kind: 'decide', rangeEpoch, attempt: ATTEMPT, proposedMs, commit })
    assert.ok(result.kind === 'decided', result.kind)
    assert.equal(result.clockMs, Math.max(proposedMs, earlierMs))
    return { isCommitted: result.isCommitted, cluster }
  }
  const inTime = decideAt(LASTS_MS - 1)
  assert.ok(inTime.isCommitted)
  assert.equal(textOf(inTime.cluster, 'a'), 'new')
  for (const late of [decideAt(LASTS_MS), decideAt(LASTS_MS - 1, LASTS_MS), decideAt(2 * LASTS_MS)]) {
    assert.equal(late.isCommitted, false)
    assert.equal(late.cluster.data.size, 0, 'nothing is written, and nothing has to be remembered')
  }
})

test('a participant that is prepared again after an abort gets a new prepare revision', () => {
  const cluster = new Cluster()
  const first = prepare(cluster, 0, 'a')
  assert.equal(prepare(cluster, 0, 'a'), first, 'while it is held it is the same')
  assert.ok(finish(cluster, 'a', 0, first, false))
  const second = prepare(cluster, 0, 'a')
  assert.notEqual(second, first)
  for (const isCommitted of [true, false])
    assert.equal(finish(cluster, 'a', 0, first, isCommitted), false, 'what comes late about the first one')
  assert.equal(textOf(cluster, 'a'), undefined)
  assert.ok(finish(cluster, 'a', 0, second, true))
  assert.equal(textOf(cluster, 'a'), 'new')
})

test('overlapping participants of one attempt are resolved separately', () => {
  const cluster = new Cluster()
  // The response was lost, the shard split, and the coordinator repartitioned its keys.
  const whole = prepare(cluster, 0, 'c', 'f')
  cluster.split('e')
  const [left, right] = [prepare(cluster, 1, 'c'), prepare(cluster, 2, 'f')]
  for (const key of ['c', 'f']) assert.ok(finish(cluster, key, 0, whole, false))
  assert.deepEqual(cluster.holders.map(({ holder }) => holder.part).sort(), [1, 2])
  assert.ok(finish(cluster, 'c', 1, left, true))
  assert.ok(finish(cluster, 'f', 2, right, true))
  assert.deepEqual([textOf(cluster, 'c'), textOf(cluster, 'f')], ['new', 'new'])
  assert.deepEqual([...cluster.data.keys()].filter(isMetadataRow), [])
})

test('no step has an effect with a stale epoch', () => {
  const cluster = new Cluster()
  const attempt = ATTEMPT
  const transaction = putting('a')
  const number = prepare(cluster, 0, 'a')
  const other = { id: 'another attempt!', home: 'b', deadlineMs: LASTS_MS }
  cluster.run('b', { kind: 'decide', rangeEpoch: 1, attempt: other, proposedMs: 0, commit: undefined })
  const saved = cluster.shardOf('a').machine.save()
  const steps: KvCommand[] = [
    { kind: 'prepare', rangeEpoch: 1, attempt, part: 1, proposedMs: 5_000, transaction },
    { kind: 'decide', rangeEpoch: 1, attempt, proposedMs: 5_000, commit: { parts: [], transaction } },
    { kind: 'decide', rangeEpoch: 1, attempt, proposedMs: 0, commit: undefined },
    { kind: 'finish', rangeEpoch: 1, isCommitted: true, id: attempt.id, part: 0, number },
    { kind: 'expire', rangeEpoch: 1, clockMs: LASTS_MS, rows: [{ key: transactionRecordRow(other), dueMs: LASTS_MS }] },
  ]
  const rows = new Map(cluster.data)
  cluster.split('h')
  for (const step of steps) {
    assert.deepEqual(cluster.run('a', step), { kind: 'stale-epoch' })
    assert.deepEqual(cluster.shardOf('a').machine.save(), saved)
    assert.deepEqual(cluster.data, rows)
  }
})

for (const isCommitted of [true, false]) {
  test(`staged receipts block a retry until they are ${isCommitted ? 'stored' : 'discarded'}`, () => {
    const cluster = new Cluster()
    const items = [{ key: 'k', fingerprint: 1, askedMs: TEN_MINUTES_MS, outcome: Uint8Array.of(1) }]
    const transaction = { checks: [{ key: 'a', revision: 0 }], ranges: [], operations: [] }
    const step = (id: string, home: string) => ({
      rangeEpoch: 1,
      proposedMs: TEN_MINUTES_MS,
      attempt: { id: id.repeat(16), home, deadlineMs: TEN_MINUTES_MS + LASTS_MS },
    })
    const prepare = (id: string) =>
      cluster.run('a', { kind: 'prepare', ...step(id, 'z'), part: 0, transaction, receipts: { instance: 'a', items } })
    const decide = () =>
      cluster.run('a', { kind: 'decide', ...step('d', 'a'), commit: { parts: [], transaction, receipts: items } })
    const first = prepare('1')
    assert.ok(first.kind === 'prepared')
    assert.deepEqual([prepare('1'), prepare('2').kind, decide().kind], [first, 'busy', 'busy'])
    cluster.run('a', { kind: 'finish', rangeEpoch: 1, id: '1'.repeat(16), part: 0, number: first.number, isCommitted })
    assert.deepEqual([decide().kind, prepare('2').kind], [isCommitted ? 'operations' : 'decided', 'operations'])
  })
}

test('staged receipts conflict with a read lock on the instance key', () => {
  const cluster = new Cluster()
  const prepare = (id: string) =>
    cluster.run('a', {
      kind: 'prepare',
      rangeEpoch: 1,
      part: 0,
      proposedMs: 1,
      attempt: { id: id.repeat(16), home: 'z', deadlineMs: LASTS_MS },
      transaction: { checks: [{ key: 'a', revision: 0 }], ranges: [], operations: [] },
      receipts:
        id === 'r'
          ? undefined
          : { instance: 'a', items: [{ key: 'k', fingerprint: 1, askedMs: 1, outcome: Uint8Array.of(1) }] },
    }).kind
  assert.deepEqual([prepare('r'), prepare('s')], ['prepared', 'busy'])
})
