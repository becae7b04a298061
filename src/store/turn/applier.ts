import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import { assert, type Clock, FLOW, LIMITS } from '../../base/index.ts'
import { commandKeys, type KvResult, type Needs, type StateMachine } from '../../machine/index.ts'
import { decodeMembershipChange, type Entry } from '../../raft/index.ts'
import type { DataKey, DataReader, DataWriter, FlushControl, GroupStates, ViewPinning } from '../../storage/index.ts'
import type { ContentionManager } from '../contention/contention-manager.ts'
import type { Call } from '../replica/call.ts'
import { respondWithError } from '../replica/call.ts'
import { corruptionIn } from '../replica/corruption.ts'
import { commandTooLarge, notLeader } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { shardWithMembership } from '../replica/shard-membership.ts'
import { AppliedData } from './applied-data.ts'
import type { ApplyReads } from './apply-reads.ts'
import type { ChangeRetention } from './change-retention.ts'
import { CommandInputFetcher, type CommandInputs } from './command-inputs.ts'
import type { FetchedValues } from './fetcher.ts'
import type { LoopHooks } from './loop-hooks.ts'
import type { SlowWrites } from './slow-writes.ts'
import type { TracedWrites } from './traced-writes.ts'

type Data = DataReader & DataWriter & GroupStates & FlushControl & ViewPinning

/** A batch ends early after writing this much. A small entry can rewrite large values. */
const WRITTEN_BYTES_MAX = 8 * LIMITS.valueBytesMax

/**
 * Applies committed entries to the state machine, in order and exactly once.
 *
 * Keys are prefetched for as many entries as possible in one batch. A command that reads a range is prefetched only at
 * the head of the queue, because it must see the effects of all earlier entries. A command unknown to this release
 * stops the replica. The loop calls `run`; a completed fetch calls `wake`.
 */
export class Applier {
  readonly #data: Data
  readonly #clock: Clock
  readonly #reads: ApplyReads
  readonly #inputs: CommandInputFetcher
  readonly #wake: (replica: Replica) => void
  readonly #hooks: Pick<LoopHooks, 'membershipChanged' | 'changeShard'>
  readonly #stuck: (replica: Replica, reason: string) => void
  readonly #needs: Needs = { keys: [], heads: [], ranges: [], isOfState: false, wantsPrevious: false, isLimited: false }
  readonly #view: AppliedData
  readonly #traces: TracedWrites
  readonly #slow: SlowWrites
  readonly #contention: ContentionManager

  constructor(
    data: Data,
    clock: Clock,
    reads: ApplyReads,
    wake: (replica: Replica) => void,
    hooks: Pick<LoopHooks, 'membershipChanged' | 'changeShard'>,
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
    this.#reads = reads
    this.#inputs = new CommandInputFetcher(data, reads)
    this.#wake = wake
    this.#hooks = hooks
    this.#stuck = stuck
    this.#view = new AppliedData(data, retention)
  }

  /** Applies entries up to the per-turn limits and schedules a turn for the rest. Returns whether any were applied. */
  run(replica: Replica): boolean {
    const { queue } = replica
    if (queue.isEmpty || queue.fetching || replica.installing || this.#data.overFull) return false
    if (replica.isApplyPaused || this.#yieldsToFlush(replica) || !this.#step(replica)) return false
    // One state record covers all entries of this turn.
    this.#data.setState(replica.group, replica.deferredStateRecord())
    if (!queue.isEmpty) this.#wake(replica)
    return true
  }

  /** Keeps a follower from filling the overlay during a slow flush. The end of the flush wakes it. */
  #yieldsToFlush(replica: Replica): boolean {
    const data = this.#data
    const isBehind = data.preImageBacklogMs > FLOW.followerBacklogMs
    return isBehind && !replica.isLeader && replica.group !== PLACEMENT_SHARD && data.isInView(replica.shard)
  }

  /** Applies a batch of entries whose inputs are in memory, or starts a fetch. Returns whether any were applied. */
  #step(replica: Replica): boolean {
    const { queue, machine } = replica
    const needs = this.#needs
    needs.keys.length = 0
    needs.heads.length = 0
    needs.ranges.length = 0
    const keepsPrevious = replica.changes?.keepsPrevious === true
    needs.wantsPrevious = keepsPrevious
    let count = 0
    let bytes = 0
    let isInMemory = true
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
        needs.isLimited = false
        machine.needs(entry.data, needs)
        if (keepsPrevious && needs.ranges[0]?.isWritten !== true) addWritten(entry.data, needs, keysBefore)
        const staysInMemory: boolean =
          isInMemory && this.#areInMemory(needs.keys, keysBefore) && this.#areInMemory(needs.heads, 0)
        const fitsRead = staysInMemory || needs.keys.length + needs.heads.length <= this.#reads.windowKeys
        const isExclusive = needs.ranges.length > 0 || !fitsRead
        if ((isExclusive || needs.isOfState) && count > 0) {
          // Earlier entries are applied first.
          needs.keys.length = keysBefore
          break
        }
        if (isExclusive) {
          this.#fetchForCommand(replica, needs)
          return false
        }
        isInMemory = staysInMemory
        for (const key of needs.heads) needs.keys.push(key)
        needs.heads.length = 0
      }
      bytes += entry.data.length
      count++
    }
    if (!isInMemory) {
      this.#fetchKeys(replica, needs.keys.slice(), count)
      return false
    }
    // Counts the hits and keeps the records cached, as a fetch does.
    for (const key of needs.keys) this.#data.peek(key)
    this.#apply(replica, count)
    return true
  }

  #areInMemory(keys: readonly DataKey[], from: number): boolean {
    for (let i = from; i < keys.length; i++) if (this.#data.probe(keys[i] as DataKey) === undefined) return false
    return true
  }

  /** Suspends the replica's queue. `failed` stops the replica if the input of its next entry is unreadable. */
  #beginFetch(replica: Replica): { isObsolete: () => boolean; failed: (reason?: string) => void } {
    if (replica.queue.fetching) assert(false, `group ${replica.group}: two fetches for one apply queue`)
    replica.queue.fetching = true
    const epoch = replica.queue.epoch
    return {
      isObsolete: () => replica.queue.epoch !== epoch || replica.isRetired,
      failed: (reason) => {
        if (reason !== undefined && replica.queue.epoch === epoch) this.#stuck(replica, reason)
      },
    }
  }

  #fetchKeys(replica: Replica, keys: readonly DataKey[], count: number): void {
    const { isObsolete, failed } = this.#beginFetch(replica)
    const run = (values: FetchedValues, offset: number): void => {
      const fetched = this.#view.fetched
      for (let i = 0; i < keys.length; i++) fetched.set(keys[i] as DataKey, values[offset + i])
      this.#applyFetched(replica, count)
    }
    this.#reads.add({ keys, isObsolete, run, failed })
  }

  #fetchForCommand(replica: Replica, shared: Needs): void {
    const { isObsolete, failed } = this.#beginFetch(replica)
    const needs = { ...shared, keys: shared.keys.slice(), heads: shared.heads.slice(), ranges: shared.ranges.slice() }
    const apply = (inputs: CommandInputs): void => {
      Object.assign(this.#view, inputs)
      this.#applyFetched(replica, 1)
    }
    this.#inputs.run({ needs, isObsolete, apply, failed }).catch((error: unknown) => {
      const reason = corruptionIn(error)
      if (reason === undefined) throw error
      failed(reason)
    })
  }

  #applyFetched(replica: Replica, count: number): void {
    replica.queue.fetching = false
    this.#apply(replica, count)
    this.#view.fetched.clear()
    this.#view.truncated = undefined
    this.#view.found = []
    this.#data.setState(replica.group, replica.deferredStateRecord())
    this.#wake(replica)
  }

  #apply(replica: Replica, count: number): void {
    const { queue } = replica
    const startedMs = this.#clock.nowMs()
    let last: Entry | undefined
    let applied = 0
    this.#view.writtenBytes = 0
    while (applied < count && this.#view.writtenBytes < WRITTEN_BYTES_MAX) {
      last = queue.at(applied++)
      this.#applyEntry(replica, last, startedMs)
    }
    queue.drop(applied)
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
    replica.onApplied?.(entry.data)
    const call = replica.writes.applied(entry.index, entry.term, (lost) => rejectOverwritten(lost, replica))
    if (call === undefined) return
    if (result.kind === 'locked') {
      if (replica.isLeader) this.#contention.waitToWrite(replica, call)
      else rejectOverwritten(call, replica)
      return
    }
    if (result.kind === 'malformed' && result.oversized !== undefined) {
      respondWithError(call, commandTooLarge(replica.group, result.reason, result.oversized))
      return
    }
    replica.load.wrote(entry.data, result)
    const committedMs = replica.queue.committedMs
    const { request } = call
    if (request.kind === 'write' && request.trace !== undefined)
      this.#traces.applied(replica, entry.index, call, committedMs)
    const timing = { raftMs: committedMs - call.arrivedMs, applyMs: Math.max(0, startedMs - committedMs) }
    this.#slow.seconds.observe((timing.raftMs + timing.applyMs) / 1000)
    if (timing.raftMs >= this.#slow.afterMs) this.#slow.keep(replica.group, call, committedMs, timing)
    const { epoch } = replica.shard
    this.#contention.respond(replica, call, { kind: 'write', result: withResumeKey(call, result), timing, epoch })
  }

  /** Returns false if the change must wait for another replica on this store. */
  #applyShardChange(replica: Replica, entry: Entry): boolean {
    const reply = this.#hooks.changeShard(replica, entry)
    if (reply === undefined) return false
    replica.queue.drop(1)
    replica.raft.applied(entry.index)
    replica.writes.applied(entry.index, entry.term, (lost) => rejectOverwritten(lost, replica))?.respond(reply)
    return true
  }

  #applyMembership(replica: Replica, entry: Entry): void {
    const call = replica.writes.applied(entry.index, entry.term, (lost) => rejectOverwritten(lost, replica))
    const change = decodeMembershipChange(entry.data)
    assert(change.ok, `group ${replica.group}: the membership entry at ${entry.index} cannot be read`)
    const before = replica.shard
    const membership = replica.raft.applyMembership(change.value)
    replica.describe(shardWithMembership(replica.shard, membership, change.value), membership)
    call?.respond({ kind: 'shards', shards: [replica.shard] })
    this.#hooks.membershipChanged(replica, before)
  }
}

function rejectOverwritten(call: Call, replica: Replica): void {
  respondWithError(call, notLeader(replica.group, replica.leaderStore))
}

/** Adds the keys that the command writes to `heads`, unless they are listed there, or in `keys` after `from`. */
function addWritten(command: Uint8Array, { keys, heads }: Needs, from: number): void {
  const read = new Set(keys.slice(from).concat(heads))
  for (const key of new Set(commandKeys(command))) if (!read.has(key)) heads.push(key)
}

/** Adds the resume key to the result of a range delete, if the caller supports it. */
function withResumeKey({ request }: Call, result: KvResult): KvResult {
  if (result.kind !== 'delete-range' || result.next === undefined) return result
  if (request.kind !== 'write' || request.withPlace !== true) return result
  return { kind: 'range-deleted', deleted: result.deleted, next: result.next }
}
