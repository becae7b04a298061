/**
 * The store's admission queue. A shard applies its log in order, so nothing can pass a backlog in the log. The leader
 * keeps bulk writes in queues per shard instead, where tenants take turns, one write each. Small writes have no window,
 * because it would limit their throughput on slow links. docs/internals/flow-control.md defines the traffic classes,
 * and lists the limits.
 *
 * 1. `accept` charges a call to the memory budget until its response.
 * 2. `admit` lets a write pass if it is small or fits its windows, and otherwise queues it. While flushes are slow to
 *    save pre-images, writes of any size first pass the `WritePacer`.
 * 3. A few stored values of unknown size are admitted optimistically. Beyond that, the leader first reads the values to
 *    measure them. Safety never depends on the sizes.
 * 4. `dispatch` resumes waiting writes near the end of each turn. A write that has waited is validated again.
 * 5. Each batch of proposals starts with control traffic, followed by one write of each tenant in turn (`inTurns`). A
 *    write cannot pass an earlier batch.
 *
 * These rules keep a window from staying closed:
 *
 * - However many small writes are uncommitted, large commands may hold 1 MiB of a shard's log, within Raft's limit.
 * - Intent resolution and expiry bypass the queue.
 * - A transaction holds locks while its `decide` waits, so decisions have their own queue, which takes turns with the
 *   others. So do the renewals of large values.
 * - A write that waits for a lock frees its windows, and is admitted again afterwards. A write that the conflict filter
 *   rejects frees them before its response is paced.
 * - If no large read has started for 3 s although the overlay has room, those in flight stop counting for the store.
 * - A replica that loses its leadership redirects its queued writes.
 * - A waiting write returns to its router after 5 s or half of its timeout.
 */
import {
  assertFlowLimits,
  FLOW,
  isBulk,
  LIMITS,
  present,
  Shares,
  type TrafficClass,
  trafficClassOf,
} from '../../base/index.ts'
import { isCleanup, transactionStepOf } from '../../machine/index.ts'
import type { ErrorValue, Reply, Request } from '../../protocol/index.ts'
import type { RaftStatus } from '../../raft/index.ts'
import type { DataKey } from '../../storage/index.ts'
import { type AdmissionObserver, type Call, respondWithError, type Usage } from '../replica/call.ts'
import { deadlinePassed, deferredForMemory, deferredForPacing, draining } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { ApplyReads } from './apply-reads.ts'
import type { FetchedValues } from './fetcher.ts'
import type { LoopOptions } from './loop-hooks.ts'
import { WritePacer } from './write-pacer.ts'

const UNMEASURED_KEYS_MAX = 16
/** After this time, or half of its timeout, a bulk write returns to its router, which retries it. */
const WAIT_MS_MAX = 5_000
/** Writes that stay in flight this long while the overlay has room lack a quorum, and leave the read window. */
const STALLED_MS = 3_000
/** Extra headroom for paced writes that will start soon, because a heavy writer keeps the queue full. */
const SOON_HEADROOM = 0.5

/** Waiting writes in arrival order, by tenant. The tenants are in the order of their turns. */
type WaitList = Map<string | undefined, Set<Write>>

/** The lists wait for different limits, so that only the next write of each must be examined. */
class ShardQueue {
  readonly decisions: WaitList = new Map()
  /** Renewals of large values. The next large read may also be waiting for the window of large commands. */
  readonly renewals: WaitList = new Map()
  readonly largeReads: WaitList = new Map()
  readonly largeCommands: WaitList = new Map()
  readonly waitingCost = new Shares()
  readonly window = new CommandWindow()
}

interface Write {
  readonly call: Call
  readonly replica: Replica
  readonly shard: ShardQueue
  readonly tenant: string | undefined
  readonly command: Uint8Array
  readonly unmeasured: DataKey[]
  storedBytes: number
}

export class Admission implements AdmissionObserver {
  readonly #options: LoopOptions
  readonly #reads: ApplyReads
  readonly #shards = new WeakMap<Replica, ShardQueue>()
  /** The lists that hold writes, in the order of their turns. */
  readonly #lists = new Set<WaitList>()
  /** The writes that are queued, paced or being measured. */
  readonly #waiting = new Set<Write>()
  #readWindow: Usage = { amount: 0 }
  /** When a write last entered the read window, or the overlay was last full. */
  #busyMs = 0
  readonly #unmeasuredKeys: Usage = { amount: 0 }
  /** Measured newest first, so that a lease renewal does not wait behind a burst. */
  #toMeasure: Write[] = []
  #isMeasuring = false
  readonly #pacer: WritePacer<Write>
  /** The write that has waited in the pacer, while it is validated again. */
  #paced: Call | undefined

  constructor(options: LoopOptions, reads: ApplyReads) {
    assertFlowLimits()
    this.#options = options
    this.#reads = reads
    this.#pacer = new WritePacer(options.data, options.clock, (write) => this.#resumePaced(write))
  }

  /** Charges any call to the memory budget until its response. Rejects it and returns false if it does not fit. */
  accept(call: Call): boolean {
    const { memory } = this.#options
    const bytes = memoryOf(call)
    if (bytes > 0 && memory.calls.usedBytes >= memory.calls.limitBytes * FLOW.headroom[classOf(call, bytes)]) {
      memory.deferrals++
      respondWithError(call, deferredForMemory(bytes))
      return false
    }
    memory.calls.usedBytes += bytes
    call.observer = this
    return true
  }

  /** Returns whether an accepted write may be proposed now. Otherwise it is rejected, or later passed to `resume`. */
  admit(replica: Replica, call: Call, { command, tokenName: tenant }: Request & { kind: 'write' }): boolean {
    if (call.charge !== undefined || call.observer === undefined) return true
    const keys = replica.machine.valueKeys?.(command) ?? []
    call.valueReads = keys.length
    const isPaced = this.#pacer.paces(replica) && call !== this.#paced && classOf(call, 0) !== 'control'
    if (keys.length === 0 && !isBulk(command.length) && !isPaced) return true
    // The writes in a window may be waiting for this one.
    if (isCleanup(command)) return true
    const shard = this.#shards.get(replica) ?? new ShardQueue()
    this.#shards.set(replica, shard)
    const write: Write = { call, replica, shard, tenant, command, unmeasured: [], storedBytes: 0 }
    const start = isPaced ? this.#pacer.admit(write) : 'now'
    if (start !== 'now') {
      if (!this.#enqueue(write, start === 'soon' ? SOON_HEADROOM : 0)) this.#pacer.remove(write)
      return false
    }
    for (const key of keys.length <= 1 ? keys : new Set(keys)) {
      const record = this.#options.data.peek(key, 'uncounted')
      if (record === undefined) write.unmeasured.push(key)
      else write.storedBytes += record?.length ?? 0
    }
    const isNext = !isBulk(write.storedBytes) && !waitListOf(write)?.size
    const hasSlots = this.#unmeasuredKeys.amount + write.unmeasured.length <= UNMEASURED_KEYS_MAX
    if (isNext && hasSlots && this.#tryCharge(write, call.arrivedMs)) {
      charge(call, this.#unmeasuredKeys, write.unmeasured.length)
      return true
    }
    if (this.#enqueue(write)) this.#advance(write)
    return false
  }

  /** Counts a write as waiting. Rejects it and returns false if its shard has too many. */
  #enqueue(write: Write, extraHeadroom = 0): boolean {
    const { call, shard, tenant, command } = write
    const headroom = FLOW.headroom[classOf(call, command.length)] + extraHeadroom
    if (shard.waitingCost.remaining(tenant, FLOW.waitingBytesMax * headroom) > 0) {
      shard.waitingCost.add(tenant, FLOW.writeOverheadBytes + command.length)
      this.#waiting.add(write)
      return true
    }
    respondWithError(call, this.#deferralOf(write))
    return false
  }

  #deferralOf(write: Write): ErrorValue {
    const bytes = Math.min(write.command.length + write.storedBytes, FLOW.retryWindowBytes)
    return this.#pacer.holds(write) ? deferredForPacing(write.replica.group, bytes) : deferredForMemory(bytes)
  }

  onProposed(call: Call, index: number): void {
    for (let held = call.charge; held !== undefined; held = held.next) {
      if (held.usage.onProposed === undefined || held.amount === 0) continue
      held.usage.onProposed(index, held.amount)
      held.usage.amount -= held.amount
      held.amount = 0
    }
  }

  /** Frees the windows that a write holds. */
  release(call: Call): void {
    if (call.charge !== undefined && this.#waiting.size > 0) this.#reads.schedule()
    for (let held = call.charge; held !== undefined; held = held.next) held.usage.amount -= held.amount
    call.charge = undefined
  }

  onResponse(call: Call, reply: Reply): void {
    if (reply.kind === 'write' && (reply.result.kind === 'delete-range' || reply.result.kind === 'range-deleted'))
      this.#chargeRangeDelete(call, reply.result.deleted)
    call.observer = undefined
    this.release(call)
    this.#options.memory.calls.usedBytes -= memoryOf(call)
    this.#options.hooks.responded(call)
  }

  #chargeRangeDelete({ request }: Call, keys: number): void {
    if (request.kind !== 'write') return
    const replica = this.#options.replicas.get(request.shard)
    if (replica !== undefined && this.#pacer.paces(replica))
      this.#pacer.charge({ replica, tenant: request.tokenName, command: request.command }, keys)
  }

  /** Called at the end of each turn, before the reads are dispatched. */
  dispatch(nowMs: number): void {
    if (this.#waiting.size === 0) return
    if (this.#options.data.overFull) this.#busyMs = nowMs
    else if (nowMs - this.#busyMs > STALLED_MS) this.#readWindow = { amount: 0 }
    for (const list of this.#lists) this.#serve(list, nowMs)
    if (!this.#isMeasuring && this.#toMeasure.length > 0) this.#measure()
  }

  sweep(nowMs: number): void {
    for (const write of this.#waiting) {
      const { arrivedMs, deadlineMs } = write.call
      if (nowMs - arrivedMs < Math.min(WAIT_MS_MAX, (deadlineMs - arrivedMs) / 2)) continue
      const deferral = this.#deferralOf(write)
      respondWithError(this.#remove(write), deferral)
    }
    this.#toMeasure = this.#toMeasure.filter((write) => this.#waiting.has(write))
    if (this.#waiting.size > 0) this.#reads.schedule()
  }

  /** See `WritePacer.drain`. */
  drainBacklog(): void {
    this.#pacer.drain()
  }

  close(): void {
    this.#pacer.stop()
    for (const write of this.#waiting) respondWithError(this.#remove(write), draining('none'))
  }

  #tryCharge({ call, replica, shard, command, storedBytes }: Write, nowMs: number): boolean {
    const mayRead = !this.#options.data.overFull && this.#readWindow.amount < FLOW.readWindowBytes
    if (isBulk(storedBytes) && !mayRead) return false
    if (isBulk(command.length)) {
      if (!shard.window.admits(command.length, replica.raft.status())) return false
      charge(call, shard.window, command.length)
    }
    if (isBulk(storedBytes)) {
      this.#busyMs = nowMs
      charge(call, this.#readWindow, storedBytes)
    }
    return true
  }

  #advance(write: Write): void {
    const list = waitListOf(write)
    if (write.unmeasured.length > 0 && write.storedBytes < FLOW.readWindowBytes) this.#toMeasure.push(write)
    else if (list === undefined) this.#resume(write)
    else {
      list.set(write.tenant, (list.get(write.tenant) ?? new Set<Write>()).add(write))
      this.#lists.add(list)
    }
    this.#reads.schedule()
  }

  /** Round robin: starts the list's next write if it has room, and moves its tenant and the list to the back. */
  #serve(list: WaitList, nowMs: number): void {
    const queue = present(list.values().next().value, 'the next tenant of a list')
    const write = present(queue.values().next().value, 'the next write of a tenant')
    // A former leader redirects its writes at once, because its window may never drain.
    const leads = write.replica.isLeader && !write.replica.isRetired
    if (leads && !this.#tryCharge(write, nowMs)) return
    list.delete(write.tenant)
    list.set(write.tenant, queue)
    this.#lists.delete(list)
    this.#lists.add(list)
    this.#resume(write)
  }

  #resume(write: Write): void {
    const call = this.#remove(write)
    // Even an empty charge lets the write pass `admit` when it is validated again.
    charge(call, write.shard.window, 0)
    this.#validateAgain(call, write.replica)
  }

  /** The write has yet to pass the windows. */
  #resumePaced(write: Write): void {
    this.#paced = this.#remove(write)
    this.#validateAgain(this.#paced, write.replica)
    this.#paced = undefined
  }

  #validateAgain(call: Call, { group }: Replica): void {
    if (this.#options.clock.nowMs() < call.deadlineMs) this.#options.hooks.resume(call)
    else respondWithError(call, deadlinePassed(group, 'none'))
  }

  #measure(): void {
    const keys: DataKey[] = []
    const owners: Write[] = []
    while (keys.length < this.#reads.windowKeys) {
      const write = this.#toMeasure.pop()
      if (write === undefined) break
      for (const key of write.unmeasured.splice(keys.length - this.#reads.windowKeys)) {
        keys.push(key)
        owners.push(write)
      }
    }
    const run = (values: FetchedValues, offset: number): void => {
      this.#isMeasuring = false
      for (const [i, write] of owners.entries()) write.storedBytes += values[offset + i]?.length ?? 0
      for (const write of new Set(owners.reverse())) if (this.#waiting.has(write)) this.#advance(write)
      this.#reads.schedule()
    }
    this.#isMeasuring = true
    // A corrupt record counts as empty. Apply reads it again and stops its replica.
    this.#reads.add({ keys, isObsolete: () => false, run, failed: () => run([], 0) })
  }

  #remove(write: Write): Call {
    const list = waitListOf(write)
    const queue = list?.get(write.tenant)
    queue?.delete(write)
    if (queue?.size === 0) list?.delete(write.tenant)
    if (list?.size === 0) this.#lists.delete(list)
    write.shard.waitingCost.add(write.tenant, -(FLOW.writeOverheadBytes + write.command.length))
    this.#waiting.delete(write)
    this.#pacer.remove(write)
    return write.call
  }
}

/** Orders a batch of proposals: control traffic first, and then one write of each tenant in turn. */
export function inTurns(calls: readonly Call[]): readonly Call[] {
  const first = calls[0] && tenantOf(calls[0])
  if (calls.every(({ request }) => request.kind === 'write' && !request.isControl && request.tokenName === first))
    return calls
  const counts = new Shares()
  const turns = calls.map((call) => {
    if (classOf(call, 0) === 'control') return { call, turn: 0 }
    counts.add(tenantOf(call), 1)
    return { call, turn: counts.heldBy(tenantOf(call)) }
  })
  return turns.sort((a, b) => a.turn - b.turn).map(({ call }) => call)
}

function tenantOf({ request }: Call): string | undefined {
  return request.kind === 'write' ? request.tokenName : undefined
}

function waitListOf({ call, shard, command, storedBytes }: Write): WaitList | undefined {
  if (!isBulk(storedBytes) && !isBulk(command.length)) return undefined
  if (isDecision(command)) return shard.decisions
  if (classOf(call, command.length) === 'control') return shard.renewals
  return isBulk(storedBytes) ? shard.largeReads : shard.largeCommands
}

function charge(call: Call, usage: Usage, amount: number): void {
  usage.amount += amount
  call.charge = { usage, amount, next: call.charge }
}

/** A decision has priority at any size, because its transaction holds locks while it waits. */
function isDecision(command: Uint8Array): boolean {
  return transactionStepOf(command) === 'decide'
}

function classOf({ request }: Call, bytes: number): TrafficClass {
  if (request.kind !== 'write') return trafficClassOf(bytes, false)
  if (isCleanup(request.command) || isDecision(request.command)) return 'control'
  return trafficClassOf(bytes, request.isControl === true)
}

/** The executor limits its own queues, and all other requests are small or come from the cluster itself. */
function memoryOf({ request, wireBytes = 0 }: Call): number {
  if (request.kind !== 'write' && request.kind !== 'get' && request.kind !== 'read-view') return 0
  const bytes = request.kind === 'write' ? request.command.length : wireBytes
  return bytes > FLOW.exemptRequestBytes ? bytes : 0
}

/**
 * A shard's window for bulk commands. They wait while the log has a backlog. Small writes can sustain one indefinitely,
 * so bulk commands always have a share of their own, within Raft's limit.
 */
class CommandWindow implements Usage {
  /** The bytes that are admitted, but not yet proposed. */
  amount = 0
  /** Like Raft's count, it includes the entries of writes that have timed out. */
  #entries: { readonly index: number; readonly bytes: number }[] = []
  #term = 0

  onProposed(index: number, bytes: number): void {
    this.#entries.push({ index, bytes })
  }

  admits(commandBytes: number, { term, appliedIndex, uncommittedBytes }: RaftStatus): boolean {
    // The entries of an earlier term may have been truncated.
    this.#entries = term === this.#term ? this.#entries.filter(({ index }) => index > appliedIndex) : []
    this.#term = term
    const totalBytes = this.amount + uncommittedBytes
    if (totalBytes < FLOW.shardWindowBytes) return true
    const bulkBytes = this.#entries.reduce((sum, { bytes }) => sum + bytes, this.amount)
    return bulkBytes < FLOW.bulkShareBytes && totalBytes + commandBytes <= LIMITS.uncommittedBytesMax
  }
}
