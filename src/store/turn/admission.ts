/**
 * The store's admission queue; see docs/internals/flow-control.md. A shard applies its log in order, so a backlog there
 * would delay every later request. The leader keeps the backlog here instead, where tenants take turns.
 *
 * A write costs the bytes that it carries and the stored bytes that it reads. A few values of unknown size are admitted
 * optimistically. Beyond that, the leader first reads the values to measure them. Safety never depends on the cost.
 */
import {
  assertFlowLimits,
  FLOW,
  isBulk,
  NONE,
  Shares,
  TRAFFIC_CLASSES,
  type TrafficClass,
  trafficClassOf,
} from '../../base/index.ts'
import { isCleanup, transactionStepOf } from '../../machine/index.ts'
import type { Request } from '../../protocol/index.ts'
import type { DataKey } from '../../storage/index.ts'
import { type AdmissionObserver, type Call, respondWithError } from '../replica/call.ts'
import { closing, deadlinePassed, deferredForMemory, overloaded } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { ApplyReads } from './apply-reads.ts'
import type { FetchedValues } from './fetcher.ts'
import type { LoopOptions } from './loop-hooks.ts'

const UNMEASURED_KEYS_MAX = 16
/** After this time, or half of its timeout, a bulk write returns to its router, which retries it. */
const WAIT_MS_MAX = 5_000
/** Bulk writes that stay in flight this long while the overlay has room lack a quorum. Only their shard counts them. */
const STALLED_MS = 3_000
/** A shard counts as shared for this long after interactive writes of two tenants. */
const SHARED_MS = 10_000

/** The cost in flight in each class of one shard. */
interface ShardWindows extends Record<TrafficClass, Shares> {
  lastTenant: string | undefined
  sharedUntilMs: number
}

interface Write {
  readonly call: Call
  readonly replica: Replica
  readonly windows: ShardWindows
  readonly tenant: string | undefined
  readonly unmeasured: DataKey[]
  bytes: number
}

/** The waiting writes of one class in arrival order, by tenant. The tenants are in the order of their turns. */
type Queues = Map<string | undefined, Set<Write>>

export class Admission implements AdmissionObserver {
  readonly #options: LoopOptions
  readonly #reads: ApplyReads
  readonly #shards = new WeakMap<Replica, ShardWindows>()
  readonly #queues: Record<TrafficClass, Queues> = { control: new Map(), interactive: new Map(), bulk: new Map() }
  /** The writes that are queued or being measured. */
  readonly #waiting = new Set<Write>()
  #bulkWindow = new Shares()
  /** When a write last entered the bulk window, or the overlay was last full. */
  #busyMs = 0
  readonly #unmeasuredKeys = new Shares()
  /** Measured newest first, so that a lease renewal does not wait behind a burst. */
  #toMeasure: Write[] = []
  #isMeasuring = false

  constructor(options: LoopOptions, reads: ApplyReads) {
    assertFlowLimits()
    this.#options = options
    this.#reads = reads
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
    if (call.valueReads !== undefined) return true
    const keys = replica.machine.valueKeys?.(command) ?? NONE
    call.valueReads = keys.length
    // The writes in a window may be waiting for this one.
    if (isCleanup(command)) return true
    const windows = this.#windowsOf(replica, tenant)
    const write: Write = { call, replica, windows, tenant, unmeasured: [], bytes: command.length }
    this.#estimate(write, keys)
    const trafficClass = classOf(call, write.bytes)
    if (trafficClass === 'interactive' && tenant !== windows.lastTenant) {
      windows.lastTenant = tenant
      windows.sharedUntilMs = call.arrivedMs + SHARED_MS
    }
    const isNext = write.unmeasured.length === 0 && this.#queues[trafficClass].size === 0
    if (isNext && this.#tryCharge(write, trafficClass, call.arrivedMs)) return true
    if (this.#waiting.size < FLOW.waitingWritesMax * FLOW.headroom[trafficClass]) this.#enqueue(write)
    else respondWithError(call, overloaded(replica.group))
    return false
  }

  /** Frees the windows that a write holds. */
  release(call: Call): void {
    if (call.charge !== undefined && this.#waiting.size > 0) this.#reads.schedule()
    for (let held = call.charge; held !== undefined; held = held.next) held.window.add(held.tenant, -held.amount)
    call.charge = undefined
  }

  onResponse(call: Call): void {
    call.observer = undefined
    this.release(call)
    this.#options.memory.calls.usedBytes -= memoryOf(call)
    this.#options.hooks.responded(call)
  }

  /** Called in each turn, before the replicas propose. */
  dispatch(nowMs: number): void {
    if (this.#waiting.size === 0) return
    if (this.#options.data.overFull) this.#busyMs = nowMs
    else if (nowMs - this.#busyMs > STALLED_MS) this.#bulkWindow = new Shares()
    for (const trafficClass of TRAFFIC_CLASSES) this.#serve(trafficClass, nowMs)
    if (!this.#isMeasuring && this.#toMeasure.length > 0) this.#measure()
  }

  /** Rejects overdue writes. Small ones wait until their deadline, because retries would reorder them. */
  sweep(nowMs: number): void {
    for (const write of this.#waiting) {
      const { arrivedMs, deadlineMs } = write.call
      const mayBeBulk = isBulk(write.bytes) || write.unmeasured.length > 0
      if (mayBeBulk && nowMs - arrivedMs >= Math.min(WAIT_MS_MAX, (deadlineMs - arrivedMs) / 2))
        respondWithError(this.#remove(write), deferredForMemory(Math.min(write.bytes, FLOW.retryWindowBytes)))
      else if (nowMs >= deadlineMs) respondWithError(this.#remove(write), deadlinePassed(write.replica.group, 'none'))
    }
    this.#toMeasure = this.#toMeasure.filter((write) => this.#waiting.has(write))
    if (this.#waiting.size > 0) this.#reads.schedule()
  }

  close(): void {
    for (const write of this.#waiting) respondWithError(this.#remove(write), closing('none'))
  }

  #windowsOf(replica: Replica, lastTenant: string | undefined): ShardWindows {
    let windows = this.#shards.get(replica)
    if (windows === undefined) {
      windows = { control: new Shares(), interactive: new Shares(), bulk: new Shares(), lastTenant, sharedUntilMs: 0 }
      this.#shards.set(replica, windows)
    }
    return windows
  }

  /** Adds the values that are in memory to the cost, and lists those that must be measured. */
  #estimate(write: Write, keys: readonly DataKey[]): void {
    for (const key of keys.length <= 1 ? keys : new Set(keys)) {
      const record = this.#options.data.peek(key)
      if (record === undefined) write.unmeasured.push(key)
      else write.bytes += record?.length ?? 0
    }
    const count = write.unmeasured.length
    if (count === 0 || this.#unmeasuredKeys.total + count > UNMEASURED_KEYS_MAX) return
    charge(write, this.#unmeasuredKeys, count)
    write.unmeasured.length = 0
  }

  /** The result does not depend on the write's own cost, so a cheaper write cannot overtake it. */
  #tryCharge(write: Write, trafficClass: TrafficClass, nowMs: number): boolean {
    const { windows, tenant } = write
    const isShared = trafficClass === 'interactive' && nowMs < windows.sharedUntilMs
    if (!windows[trafficClass].admits(tenant, isShared ? FLOW.sharedWindowBytes : FLOW.shardWindowBytes)) return false
    const cost = FLOW.writeOverheadBytes + write.bytes
    if (trafficClass === 'bulk') {
      if (!this.#bulkWindow.admits(tenant, FLOW.bulkWindowBytes)) return false
      this.#busyMs = nowMs
      charge(write, this.#bulkWindow, cost)
    }
    charge(write, windows[trafficClass], cost)
    return true
  }

  #enqueue(write: Write): void {
    const queues = this.#queues[classOf(write.call, write.bytes)]
    if (write.unmeasured.length > 0 && write.bytes < FLOW.bulkWindowBytes) this.#toMeasure.push(write)
    else queues.set(write.tenant, (queues.get(write.tenant) ?? new Set<Write>()).add(write))
    this.#waiting.add(write)
    this.#reads.schedule()
  }

  /** Round robin: each tenant in turn starts its oldest write whose shard has room. Each write is visited once. */
  #serve(trafficClass: TrafficClass, nowMs: number): void {
    const queues = this.#queues[trafficClass]
    const turns = Array.from(queues.values(), (queue) => ({ queue, unvisited: queue.values() }))
    for (const turn of turns) {
      for (const write of turn.unvisited) {
        // A former leader redirects its writes at once, because its windows may never drain.
        const leads = write.replica.isLeader && !write.replica.isRetired
        if (leads && !this.#tryCharge(write, trafficClass, nowMs)) continue
        queues.delete(write.tenant)
        queues.set(write.tenant, turn.queue)
        turns.push(turn)
        this.#options.hooks.resume(this.#remove(write))
        break
      }
    }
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
      for (const [i, write] of owners.entries()) write.bytes += values[offset + i]?.length ?? 0
      for (const write of new Set(owners.reverse())) if (this.#waiting.has(write)) this.#enqueue(write)
      this.#reads.schedule()
    }
    this.#isMeasuring = true
    // A corrupt record counts as empty. Apply reads it again and stops its replica.
    this.#reads.add({ keys, isObsolete: () => false, run, failed: () => run([], 0) })
  }

  #remove(write: Write): Call {
    const queues = this.#queues[classOf(write.call, write.bytes)]
    const queue = queues.get(write.tenant)
    queue?.delete(write)
    if (queue?.size === 0) queues.delete(write.tenant)
    this.#waiting.delete(write)
    return write.call
  }
}

function charge({ call, tenant }: Write, window: Shares, amount: number): void {
  window.add(tenant, amount)
  call.charge = { window, tenant, amount, next: call.charge }
}

/** The steps of two-phase commit are control traffic, because their transaction holds locks while they wait. */
function classOf({ request }: Call, bytes: number): TrafficClass {
  if (request.kind !== 'write') return trafficClassOf(bytes, false)
  if (isCleanup(request.command)) return 'control'
  return trafficClassOf(bytes, request.isControl === true || transactionStepOf(request.command) !== undefined)
}

/** The executor limits its own queues, and all other requests are small or come from the cluster itself. */
function memoryOf({ request, wireBytes = 0 }: Call): number {
  if (request.kind !== 'write' && request.kind !== 'get' && request.kind !== 'read-view') return 0
  const bytes = request.kind === 'write' ? request.command.length : wireBytes
  return bytes > FLOW.negligibleBytes ? bytes : 0
}
