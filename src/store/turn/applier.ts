import type { Shard } from '../../../shard-map/index.ts'
import { assert, type Clock, LIMITS, shorten } from '../../base/index.ts'
import {
  commandKeys,
  type FoundKey,
  type KvResult,
  type NeededRange,
  type Needs,
  RECORD_HEAD_BYTES,
  type StateMachine,
} from '../../machine/index.ts'
import type { Reply } from '../../protocol/index.ts'
import { decodeMembershipChange, type Entry } from '../../raft/index.ts'
import type { DataKey, DataStore } from '../../storage/index.ts'
import type { ContentionManager } from '../contention/contention-manager.ts'
import type { Call } from '../replica/call.ts'
import { answerError } from '../replica/call.ts'
import { corruptionIn } from '../replica/corruption.ts'
import { notLeader } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { shardWithMembership } from '../replica/shard-membership.ts'
import { AppliedView } from './applied-view.ts'
import type { ChangeRetention } from './change-retention.ts'
import type { FetchedValues, Fetcher } from './fetcher.ts'
import type { SlowWrites } from './slow-writes.ts'
import type { TracedWrites } from './traced-writes.ts'

/** Initial batch size for reading record headers. It is small because the engine returns whole values. */
const HEADS_FIRST = 32
/**
 * The batch grows up to this size while values are small, since every read queues in the thread pool and the event
 * loop. The limit bounds memory if later values are large.
 */
const HEADS_MAX = 128

/**
 * Applies committed entries to the state machine, in order and exactly once.
 *
 * Keys are prefetched for as many entries as possible in one batch. A command that reads a range is prefetched only at
 * the head of the queue, because it must see the effects of all earlier entries. A command unknown to this release
 * stops the replica. The loop calls `run`; a completed fetch calls `wake`.
 */
export class Applier {
  readonly #data: DataStore
  readonly #clock: Clock
  readonly #fetcher: Fetcher
  readonly #wake: (replica: Replica) => void
  readonly #membershipChanged: (replica: Replica, before: Shard) => void
  readonly #changeShard: (replica: Replica, entry: Entry) => Reply | undefined
  readonly #stuck: (replica: Replica, reason: string) => void
  readonly #needs: Needs = { keys: [], heads: [], ranges: [], isOfState: false, wantsPrevious: false }
  readonly #view: AppliedView
  readonly #traces: TracedWrites
  readonly #slow: SlowWrites
  readonly #contention: ContentionManager

  constructor(
    data: DataStore,
    clock: Clock,
    fetcher: Fetcher,
    wake: (replica: Replica) => void,
    membershipChanged: (replica: Replica, before: Shard) => void,
    changeShard: (replica: Replica, entry: Entry) => Reply | undefined,
    stuck: (replica: Replica, reason: string) => void,
    traces: TracedWrites,
    retention: ChangeRetention,
    slow: SlowWrites,
    contention: ContentionManager,
  ) {
    this.#slow = slow
    this.#contention = contention
    this.#traces = traces
    this.#data = data
    this.#clock = clock
    this.#fetcher = fetcher
    this.#wake = wake
    this.#membershipChanged = membershipChanged
    this.#changeShard = changeShard
    this.#stuck = stuck
    this.#view = new AppliedView(data, retention)
  }

  /** Applies entries up to the per-turn limits and schedules a turn for the rest. Returns whether any were applied. */
  run(replica: Replica): boolean {
    const { queue } = replica
    if (queue.isEmpty || queue.fetching || replica.installing || this.#data.overFull) return false
    if (!this.#step(replica)) return false
    // One state record covers all entries of this turn.
    this.#data.setState(replica.group, replica.deferredStateRecord())
    if (!queue.isEmpty) this.#wake(replica)
    return true
  }

  /** Applies a batch of entries whose inputs are in memory, or starts a fetch. Returns whether any were applied. */
  #step(replica: Replica): boolean {
    const { queue, machine } = replica
    const needs = this.#needs
    shorten(needs.keys, 0)
    shorten(needs.heads, 0)
    shorten(needs.ranges, 0)
    const keepsPrevious = replica.changes?.keepsPrevious === true
    needs.wantsPrevious = keepsPrevious
    let count = 0
    let bytes = 0
    const countMax = Math.min(queue.length, LIMITS.applyEntriesPerTurnMax)
    const keysMax = LIMITS.applyEntriesPerTurnMax
    while (count < countMax && bytes < LIMITS.applyBytesPerTurnMax && needs.keys.length < keysMax) {
      const entry = queue.at(count)
      if (entry.type === 'shard') {
        // A shard change replaces the state machine, so earlier entries are applied first.
        if (count > 0) break
        return this.#applyShardChange(replica, entry)
      }
      if (entry.type === 'normal' && entry.data.length > 0) {
        const unknown = machine.unknown?.(entry.data)
        if (unknown !== undefined) {
          // Skipping the command would diverge from replicas that know it. A newer release can resume here.
          if (count > 0) break
          this.#stuck(replica, `log entry ${entry.index} cannot be applied: ${unknown}`)
          return false
        }
        const keysBefore = needs.keys.length
        needs.isOfState = false
        machine.needs(entry.data, needs)
        if (needs.isOfState && count > 0) {
          // The keys it reads depend on the machine's state after all earlier entries.
          needs.keys.length = keysBefore
          needs.heads.length = 0
          break
        }
        if (needs.heads.length > 0 && (keepsPrevious || needs.heads.length <= HEADS_FIRST)) {
          for (const key of needs.heads) needs.keys.push(key)
          shorten(needs.heads, 0)
        }
        if (keepsPrevious && needs.ranges[0]?.isWritten !== true) addWritten(entry.data, needs.keys, keysBefore)
        if (needs.ranges.length > 0 || needs.heads.length > 0) {
          if (count > 0) {
            // It reads a range or many headers, so earlier entries are applied first.
            needs.keys.length = keysBefore
            needs.heads.length = 0
            needs.ranges.length = 0
            break
          }
          this.#fetchForCommand(replica, {
            keys: needs.keys.slice(),
            heads: needs.heads.slice(),
            ranges: needs.ranges.slice(),
          })
          return false
        }
      }
      bytes += entry.data.length
      count++
    }
    if (needs.keys.some((key) => this.#data.peek(key) === undefined)) {
      this.#fetchKeys(replica, needs.keys.slice(), count)
      return false
    }
    this.#apply(replica, count)
    return true
  }

  #fetchKeys(replica: Replica, keys: readonly DataKey[], count: number): void {
    replica.queue.fetching = true
    const epoch = replica.queue.epoch
    const run = (values: FetchedValues, offset: number): void => {
      if (replica.queue.epoch !== epoch || replica.isRetired) return
      replica.queue.fetching = false
      const fetched = this.#view.fetched
      for (let i = 0; i < keys.length; i++) fetched.set(keys[i] as DataKey, values[offset + i])
      this.#applyFetched(replica, count)
    }
    this.#fetcher.fetch(keys, run, (reason) => this.#damaged(replica, epoch, reason))
  }

  /** Stops the replica because the input of its next entry is unreadable, unless the fetch is obsolete. */
  #damaged(replica: Replica, epoch: number, reason: string): void {
    if (replica.queue.epoch === epoch) this.#stuck(replica, reason)
  }

  /** Fetches the keys, headers and ranges of one command. The shard's data cannot change while the queue waits. */
  #fetchForCommand(replica: Replica, { keys, heads, ranges }: Needs): void {
    replica.queue.fetching = true
    const epoch = replica.queue.epoch
    const [first] = ranges
    const wantsPrevious = first?.isWritten === true && replica.changes?.keepsPrevious === true
    const previous = wantsPrevious ? this.#scanPrevious(first) : undefined
    Promise.all([this.#scanHeads(ranges), this.#readHeads(heads), this.#data.getMany(keys), previous]).then(
      ([found, begins, values, before]) => {
        if (replica.queue.epoch !== epoch || replica.isRetired) return
        replica.queue.fetching = false
        this.#view.found = found
        for (const [i, key] of heads.entries()) this.#view.fetched.set(key, begins[i])
        for (const [i, key] of keys.entries()) this.#view.fetched.set(key, values[i])
        for (const { key, value } of before?.items ?? []) this.#view.fetched.set(key, value)
        this.#applyFetched(replica, 1)
      },
      (error: unknown) => {
        const reason = corruptionIn(error)
        if (reason === undefined) throw error
        this.#damaged(replica, epoch, reason)
      },
    )
  }

  /** Reads record headers in batches, doubling the batch size while values are small. */
  async #readHeads(keys: readonly DataKey[]): Promise<(Uint8Array | undefined)[]> {
    const heads: (Uint8Array | undefined)[] = []
    let largest = 1
    for (let count = HEADS_FIRST; heads.length < keys.length; ) {
      const values = await this.#data.getMany(keys.slice(heads.length, heads.length + count))
      for (const value of values) {
        if (value !== undefined && value.length > largest) largest = value.length
        // Copy the header, because a subarray would retain the whole value.
        heads.push(value && new Uint8Array(value.subarray(0, RECORD_HEAD_BYTES)))
      }
      const fitting = Math.floor((HEADS_FIRST * LIMITS.valueBytesMax) / largest)
      count = Math.max(HEADS_FIRST, Math.min(2 * count, fitting, HEADS_MAX))
    }
    return heads
  }

  /** Scans sequentially, so that only one read-ahead buffer is in memory. */
  async #scanHeads(ranges: readonly NeededRange[]): Promise<FoundKey[][]> {
    const found: FoundKey[][] = []
    for (const { start, end, itemsMax } of ranges) {
      const page = await this.#data.scan({
        start,
        end,
        reverse: false,
        itemsMax,
        bytesMax: Number.MAX_SAFE_INTEGER,
        keysOnly: false,
        headBytes: RECORD_HEAD_BYTES,
      })
      found.push(page.items.map(({ key, value }) => ({ key, head: value })))
    }
    return found
  }

  /** Reads the values that a range delete will remove, up to a memory limit, for watches that want previous values. */
  #scanPrevious({ start, end, itemsMax }: NeededRange): ReturnType<DataStore['scan']> {
    const bytesMax = LIMITS.answerValuesBytesMax
    return this.#data.scan({ start, end, reverse: false, itemsMax, bytesMax, keysOnly: false })
  }

  #applyFetched(replica: Replica, count: number): void {
    this.#apply(replica, count)
    this.#view.fetched.clear()
    this.#view.found = []
    this.#data.setState(replica.group, replica.deferredStateRecord())
    this.#wake(replica)
  }

  #apply(replica: Replica, count: number): void {
    const { queue } = replica
    const startedMs = this.#clock.nowMs()
    let last: Entry | undefined
    for (let position = 0; position < count; position++) {
      last = queue.at(position)
      this.#applyEntry(replica, last, startedMs)
    }
    queue.drop(count)
    if (last === undefined) assert(false, `group ${replica.group}: applied an empty batch`)
    replica.raft.applied(last.index)
  }

  #applyEntry(replica: Replica, entry: Entry, startedMs: number): void {
    replica.appliedTo(entry.index, entry.term)
    if (entry.type !== 'normal') {
      this.#applyMembership(replica, entry)
      return
    }
    if (entry.data.length === 0) {
      replica.appliedNothing()
      replica.writes.applied(entry.index, entry.term, (call) => rejectOverwritten(call, replica))
      return
    }
    replica.unsizedBytes += entry.data.length
    this.#view.replica = replica
    const result = (replica.machine as StateMachine<KvResult>).apply(entry.data, this.#view)
    if (this.#view.hasChanges) this.#view.publishChanges(entry.data)
    const call = replica.writes.applied(entry.index, entry.term, (lost) => rejectOverwritten(lost, replica))
    if (call === undefined) return
    if (result.kind === 'locked') {
      this.#contention.waitForLock(replica, call, result)
      return
    }
    if (result.kind === 'conflict') this.#contention.conflictApplied(replica)
    replica.load.wrote(entry.data)
    const committedMs = replica.queue.committedMs
    const { request } = call
    if (request.kind === 'write' && request.trace !== undefined)
      this.#traces.applied(replica, entry.index, call, committedMs)
    const timing = { raftMs: committedMs - call.arrivedMs, applyMs: Math.max(0, startedMs - committedMs) }
    if (timing.raftMs >= this.#slow.afterMs) this.#slow.keep(replica.group, call, committedMs, timing)
    call.answer({ kind: 'write', result: withResumeKey(call, result), timing, epoch: replica.shard.epoch })
  }

  /** Returns false if the change must wait for another replica on this store. */
  #applyShardChange(replica: Replica, entry: Entry): boolean {
    const reply = this.#changeShard(replica, entry)
    if (reply === undefined) return false
    replica.queue.drop(1)
    replica.raft.applied(entry.index)
    replica.writes.applied(entry.index, entry.term, (lost) => rejectOverwritten(lost, replica))?.answer(reply)
    return true
  }

  #applyMembership(replica: Replica, entry: Entry): void {
    const call = replica.writes.applied(entry.index, entry.term, (lost) => rejectOverwritten(lost, replica))
    const change = decodeMembershipChange(entry.data)
    assert(change.ok, `group ${replica.group}: the membership entry at ${entry.index} cannot be read`)
    const before = replica.shard
    const membership = replica.raft.applyMembership(change.value)
    replica.describe(shardWithMembership(replica.shard, membership, change.value), membership)
    call?.answer({ kind: 'shards', shards: [replica.shard] })
    this.#membershipChanged(replica, before)
  }
}

function rejectOverwritten(call: Call, replica: Replica): void {
  answerError(call, notLeader(replica.group, replica.leaderStore))
}

/** Appends the keys that the command writes, except those already present from position `from` onwards. */
function addWritten(command: Uint8Array, keys: DataKey[], from: number): void {
  const read = new Set(keys.slice(from))
  for (const key of new Set(commandKeys(command))) if (!read.has(key)) keys.push(key)
}

/** Adds the resume key to the result of a range delete, if the caller supports it. */
function withResumeKey({ request }: Call, result: KvResult): KvResult {
  if (result.kind !== 'delete-range' || result.next === undefined) return result
  if (request.kind !== 'write' || request.withPlace !== true) return result
  return { kind: 'range-deleted', deleted: result.deleted, next: result.next }
}
