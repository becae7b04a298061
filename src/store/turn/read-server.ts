import { type Clock, type ClusterTime, EMPTY_BYTES, LIMITS, type SuspendAwareClock } from '../../base/index.ts'
import {
  type Access,
  decodeTransactionRecord,
  type KvRecord,
  type LockConflict,
  NO_ACCESS,
  transactionRecordRow,
} from '../../machine/index.ts'
import {
  bytesOfItems,
  type DecisionRequest,
  type Found,
  type Item,
  type ListRequest,
  type Request,
} from '../../protocol/index.ts'
import type { DataKey, DataReader, KeyRange, RecordCount, ScanOptions, ScanPage } from '../../storage/index.ts'
import type { ContentionManager } from '../contention/contention-manager.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { corruptionIn, rethrow } from '../replica/corruption.ts'
import { notLeader, replicaDamaged, replicaReplaced, responseTooLarge, staleEpoch } from '../replica/errors.ts'
import { ageMs } from '../replica/freshness.ts'
import type { Replica } from '../replica/replica.ts'
import { readRecord, secondsLeft } from '../replica/stored-record.ts'
import type { ChangePolls } from './change-polls.ts'
import type { FetchedValues, Fetcher } from './fetcher.ts'
import type { LoopOptions } from './loop-hooks.ts'
import { type ReadScheduler, scanCost } from './read-scheduler.ts'
import type { TracedWrites } from './traced-writes.ts'

/** Allows for the record headers, so that a get whose values fit in a reply is never cut short. */
const GET_BYTES_MAX = LIMITS.answerValuesBytesMax + 64 * LIMITS.batchOpsMax
/** A get may copy this much out of the record cache without reserving it. */
const FREE_COPY_BYTES = 256 * 1024
/**
 * After `streak` pages in a row within `bytesMax`, scans reserve and read no more than that. One whose page turns out to
 * be larger is repeated with its full reservation.
 */
const SMALL_PAGES = { bytesMax: 256 * 1024, streak: 16 }

/**
 * Serves reads from applied data once the loop has confirmed them: immediately from memory, or through the turn's
 * batched fetch. The range epoch is checked again, because a split may have been applied while the read waited.
 *
 * A write intent may belong to a transaction that has already committed. Linearizable reads therefore wait until the
 * lock is resolved. Stale reads return the previous value and report its age as unknown.
 */
export class ReadServer {
  readonly #data: DataReader
  readonly #clock: Clock
  readonly #suspendAwareClock: SuspendAwareClock
  readonly #fetcher: Fetcher
  readonly #damaged: (replica: Replica, reason: string) => void
  readonly #traces: TracedWrites
  readonly #time: ClusterTime
  readonly #polls: ChangePolls
  readonly #contention: ContentionManager
  readonly #scheduler: ReadScheduler
  /** The current streak; see `SMALL_PAGES`. */
  #smallPages = 0
  readonly #repeatedScans = new WeakSet<Call>()

  /** `damaged` is called if a replica's data is corrupt. Any other read error stops the process. */
  constructor(
    { data, clock, time }: Pick<LoopOptions, 'data' | 'clock' | 'time'>,
    suspendAwareClock: SuspendAwareClock,
    fetcher: Fetcher,
    damaged: (replica: Replica, reason: string) => void,
    traces: TracedWrites,
    polls: ChangePolls,
    contention: ContentionManager,
    scheduler: ReadScheduler,
  ) {
    this.#scheduler = scheduler
    this.#contention = contention
    this.#time = time
    this.#polls = polls
    this.#damaged = damaged
    this.#traces = traces
    this.#data = data
    this.#clock = clock
    this.#suspendAwareClock = suspendAwareClock
    this.#fetcher = fetcher
  }

  serve(replica: Replica, calls: readonly Call[]): void {
    const confirmedMs = this.#clock.nowMs()
    // Captured before reading, so that the data is at least this fresh.
    const { asOfMs } = replica.freshness
    for (const call of calls) {
      const { request } = call
      if (request.kind === 'read-shard') call.respond({ kind: 'shards', shards: [replica.shard] })
      // A transfer to the current leader only needs its leadership confirmed.
      if (request.kind === 'transfer-leader') call.respond({ kind: 'done' })
      if (request.kind === 'changes') this.#polls.serve(replica, call, request)
      if (!isDataRead(request)) continue
      if (request.rangeEpoch !== replica.shard.epoch.range) {
        respondWithError(call, staleEpoch(replica.group, replica.successors))
        continue
      }
      if (request.kind === 'get') this.#get(replica, call, request, confirmedMs, asOfMs)
      else if (request.kind === 'scan' && request.countOnly && !request.reverse)
        this.#count(replica, call, request, confirmedMs, asOfMs)
      else if (request.kind === 'scan') this.#scan(replica, call, request, confirmedMs, asOfMs)
      else if (request.kind === 'list') this.#list(replica, call, request)
      else if (request.kind === 'decision') this.#decision(replica, call, request)
      else call.respond({ kind: 'locks', locks: replica.machine.locks?.all ?? [] })
    }
  }

  /** Serves the read again once there is memory. */
  #defer(replica: Replica, call: Call, cost: number): void {
    this.#scheduler.wait(call, cost, this.#resumption(replica, call))
  }

  /**
   * A read that waits stays confirmed, because the replica's data only gets newer, unless that data is replaced or passes
   * to another shard.
   */
  #resumption(replica: Replica, call: Call): () => void {
    const { dataGeneration } = replica
    return () => {
      if (replica.isReadable && replica.dataGeneration === dataGeneration) this.serve(replica, [call])
      else respondWithError(call, replicaReplaced(replica.group))
    }
  }

  #get(replica: Replica, call: Call, request: GetRequest, confirmedMs: number, asOfMs: number): void {
    const { keys } = request
    const conflict = replica.machine.locks?.againstAny(keys, 'read')
    // Any other get may still have to wait after a hit. It is probed first, so that its keys are copied and counted once.
    if (keys.length === 1 && conflict === undefined)
      if (this.#getFromMemory(replica, call, keys, confirmedMs, asOfMs)) return
    let misses = 0
    let copiedBytes = 0
    for (const key of keys) {
      const bytes = this.#data.probe(key)
      if (bytes === undefined) misses++
      else copiedBytes += bytes
    }
    const cost = this.#scheduler.getCost(misses) + (copiedBytes > FREE_COPY_BYTES ? copiedBytes : 0)
    if (cost > 0 && !this.#scheduler.admits(call, cost)) {
      this.#defer(replica, call, cost)
      return
    }
    if (conflict !== undefined) {
      if (request.consistency === 'linearizable') {
        this.#locked(replica, call, { ...NO_ACCESS, reads: new Set(keys) })
        return
      }
      asOfMs = Number.NEGATIVE_INFINITY
    }
    if (cost > 0 || !this.#getFromMemory(replica, call, keys, confirmedMs, asOfMs))
      this.#fetch(replica, call, keys, misses, cost, confirmedMs, asOfMs)
  }

  /** Returns whether it has responded. */
  #getFromMemory(replica: Replica, call: Call, keys: readonly DataKey[], confirmedMs: number, asOfMs: number): boolean {
    const found: (KvRecord | undefined)[] = new Array(keys.length)
    for (let i = 0; i < keys.length; i++) {
      const record = this.#data.peek(keys[i] as DataKey)
      if (record === undefined) return false
      found[i] = readIfPresent(record)
    }
    this.#respondToGet(replica, call, found, confirmedMs, asOfMs)
    return true
  }

  #fetch(
    replica: Replica,
    call: Call,
    keys: readonly DataKey[],
    misses: number,
    cost: number,
    confirmedMs: number,
    asOfMs: number,
  ): void {
    const { dataGeneration } = replica
    const scheduler = this.#scheduler
    const run = (fetched: FetchedValues, offset: number): void => {
      let bytes = 0
      for (let i = 0; i < keys.length; i++) bytes += fetched[offset + i]?.length ?? 0
      scheduler.finish(cost, bytes)
      if (replica.dataGeneration !== dataGeneration) {
        respondWithError(call, replicaReplaced(replica.group))
        return
      }
      if (fetched.length < keys.length) {
        respondWithError(call, responseTooLarge('none', Math.ceil((bytes / fetched.length) * keys.length)))
        return
      }
      const found: (KvRecord | undefined)[] = []
      for (let i = 0; i < keys.length; i++) found.push(readIfPresent(fetched[offset + i]))
      this.#respondToGet(replica, call, found, confirmedMs, asOfMs)
    }
    scheduler.start(cost)
    const { sliceKeys } = scheduler
    if (misses <= sliceKeys) {
      this.#fetcher.fetch(keys, run, (reason) => {
        scheduler.finish(cost, 0)
        this.#rejectCorrupt(replica, dataGeneration, call, reason)
      })
      return
    }
    this.#data.getMany(keys, { bytesMax: GET_BYTES_MAX, sliceKeys }).then(
      (fetched) => run(fetched, 0),
      (error: unknown) => this.#failRead(replica, dataGeneration, call, cost, error),
    )
  }

  #failRead(replica: Replica, dataGeneration: number, call: Call, cost: number, error: unknown): void {
    this.#scheduler.finish(cost, 0)
    this.#rejectCorrupt(replica, dataGeneration, call, corruptionIn(error) ?? rethrow(error))
  }

  /** Rejects a read that hit corruption. The replica keeps running if its data has been replaced since. */
  #rejectCorrupt(replica: Replica, dataGeneration: number, call: Call, reason: string): void {
    if (replica.dataGeneration === dataGeneration) this.#damaged(replica, reason)
    respondWithError(call, replicaDamaged(replica.group, reason))
  }

  #respondToGet(
    replica: Replica,
    call: Call,
    records: readonly (KvRecord | undefined)[],
    confirmedMs: number,
    asOfMs: number,
  ): void {
    const { request } = call
    if (request.kind === 'get')
      countFollowerRead(replica, call, replica.load.read(request.keys, request.voucher?.unseen, records))
    if (request.kind === 'get' && request.trace !== undefined) this.#traces.read(replica, call, confirmedMs)
    const wantsTtls = request.kind === 'get' && request.withTtls === true
    const values = wantsTtls ? this.#withTtls(replica, records) : records
    call.respond({
      kind: 'get',
      values,
      timing: { raftMs: confirmedMs - call.arrivedMs, applyMs: this.#clock.nowMs() - confirmedMs },
      epoch: replica.shard.epoch,
      stalenessMs: this.#staleness(call, asOfMs),
    })
  }

  /** Adds remaining TTLs. Returns the same array if no record has a TTL. */
  #withTtls(replica: Replica, records: readonly (KvRecord | undefined)[]): readonly (Found | undefined)[] {
    for (const record of records) {
      if (record?.dueMs === undefined) continue
      return records.map((each) => each && { ...each, ...this.#remainingTtl(replica, each) })
    }
    return records
  }

  /**
   * Returns a lower bound of the remaining TTL, rounded to seconds; the grace period covers the rounding. A store that
   * does not know cluster time yet uses the time in its log.
   */
  #remainingTtl({ machine }: Replica, { dueMs }: KvRecord): { readonly expiresInSeconds?: number } {
    if (dueMs === undefined) return {}
    const nowMs = this.#time.high() ?? machine.clockMs ?? 0
    return { expiresInSeconds: secondsLeft(dueMs, nowMs) }
  }

  #scan(replica: Replica, call: Call, request: ScanRequest, confirmedMs: number, asOfMs: number): void {
    this.#scanPage(replica, call, request, request.voucher?.unseen, (page, conflict) => {
      const isStale = request.consistency === 'stale'
      if (conflict !== undefined && !isStale) {
        this.#locked(replica, call, pageAccess(request, page))
        return
      }
      const items: Item[] = page.items.map(({ key, value }) => {
        const record = readRecord(value)
        const item = { key, value: request.keysOnly ? EMPTY_BYTES : record.value, revision: record.revision }
        const isLimited = record.dueMs !== undefined && request.withTtls === true
        return isLimited ? { ...item, ...this.#remainingTtl(replica, record) } : item
      })
      this.#respondToScan(
        replica,
        call,
        { items, more: page.more },
        confirmedMs,
        conflict === undefined ? asOfMs : Number.NEGATIVE_INFINITY,
      )
    })
  }

  /**
   * A page of a count is one operation of load. If each key were one, polling the size of a range would split it, although
   * the store reads only the pages that have changed.
   */
  #count(replica: Replica, call: Call, request: ScanRequest, confirmedMs: number, asOfMs: number): void {
    const range = withinShard(replica, request)
    const options = {
      ...range,
      reverse: false,
      keysOnly: false,
      itemsMax: request.itemsMax,
      bytesMax: request.bytesMax,
    }
    const known = this.#data.peekCount(range)
    const cost = scanCost(options)
    if (known === undefined && !this.#scheduler.admits(call, cost)) {
      this.#defer(replica, call, cost)
      return
    }
    const locked = replica.machine.locks?.within(range, 'read') ?? []
    const deliver = ({ count, last }: RecordCount): void => {
      replica.load.scanned(options, [], 0, request.voucher?.unseen)
      // The router continues after the only item, and counts it.
      const items = last === undefined ? [] : [{ key: last, value: EMPTY_BYTES, revision: 0 }]
      const page = { items, more: last !== undefined }
      const isLocked = locked.some(({ key }) => isOnPage(key, page, false))
      if (isLocked && request.consistency !== 'stale') this.#locked(replica, call, pageAccess(request, page))
      else
        this.#respondToScan(
          replica,
          call,
          { ...page, omitted: count - items.length },
          confirmedMs,
          isLocked ? Number.NEGATIVE_INFINITY : asOfMs,
        )
    }
    if (known !== undefined) {
      deliver(known)
      return
    }
    const { dataGeneration } = replica
    this.#scheduler.start(cost)
    this.#data.count(options).then(
      (counted) => {
        this.#scheduler.finish(cost, counted.bytes)
        if (replica.dataGeneration !== dataGeneration) respondWithError(call, replicaReplaced(replica.group))
        else deliver(counted)
      },
      (error: unknown) => this.#failRead(replica, dataGeneration, call, cost, error),
    )
  }

  #respondToScan(
    replica: Replica,
    call: Call,
    page: { readonly items: readonly Item[]; readonly more: boolean; readonly omitted?: number },
    confirmedMs: number,
    asOfMs: number,
  ): void {
    const { request } = call
    if (request.kind === 'scan' && request.trace !== undefined) this.#traces.read(replica, call, confirmedMs)
    call.respond({
      kind: 'scan',
      ...page,
      timing: { raftMs: confirmedMs - call.arrivedMs, applyMs: this.#clock.nowMs() - confirmedMs },
      epoch: replica.shard.epoch,
      stalenessMs: this.#staleness(call, asOfMs),
    })
  }

  #list(replica: Replica, call: Call, request: ListRequest): void {
    // Captured as the scan starts, so that the page contains no later revision.
    const revision = replica.machine.revision ?? 0
    this.#scanPage(replica, call, { ...request, reverse: false }, undefined, (page, conflict) => {
      if (conflict !== undefined) {
        this.#locked(replica, call, pageAccess({ ...request, reverse: false }, page))
        return
      }
      const items = page.items.map(({ key, value }): Item => ({ key, ...readRecord(value) }))
      call.respond({ kind: 'list', items, more: page.more, revision })
    })
  }

  /**
   * Reads a transaction record. The shard's time is read first: if no record exists at or after the transaction's
   * deadline, none ever will.
   */
  #decision(replica: Replica, call: Call, request: DecisionRequest): void {
    const { dataGeneration } = replica
    const clockMs = replica.machine.clockMs ?? 0
    const run = (fetched: FetchedValues, offset: number): void => {
      const row = fetched[offset]
      if (replica.dataGeneration !== dataGeneration) respondWithError(call, replicaReplaced(replica.group))
      else call.respond({ kind: 'decision', clockMs, decision: row && decodeTransactionRecord(row) })
    }
    this.#fetcher.fetch([transactionRecordRow({ id: request.id, home: request.primaryKey })], run, (reason) =>
      this.#rejectCorrupt(replica, dataGeneration, call, reason),
    )
  }

  /** Only the leader lets requests wait for locks, because it learns of their release first. */
  #locked(replica: Replica, call: Call, access: Access): void {
    if (replica.isLeader) this.#contention.waitToRead(replica, call, access, this.#resumption(replica, call))
    else respondWithError(call, notLeader(replica.group, replica.leaderStore))
  }

  /**
   * Scans one page of the intersection of the request and the shard. The callback also receives a write lock within the
   * page, if any. For `unseen`, see `Voucher`.
   */
  #scanPage(
    replica: Replica,
    call: Call,
    request: PageRequest,
    unseen: number | undefined,
    respond: (page: ScanPage, conflict: LockConflict | undefined) => void,
  ): void {
    const { start, end } = withinShard(replica, request)
    const { reverse, itemsMax, bytesMax } = request
    const whole = { start, end, reverse, keysOnly: false, itemsMax, bytesMax }
    const known = this.#data.peekPage(whole)
    const isReduced =
      this.#smallPages >= SMALL_PAGES.streak && bytesMax > SMALL_PAGES.bytesMax && !this.#repeatedScans.has(call)
    const options = isReduced ? { ...whole, bytesMax: SMALL_PAGES.bytesMax } : whole
    const cost = scanCost(options)
    if (known === undefined && !this.#scheduler.admits(call, cost)) {
      this.#defer(replica, call, cost)
      return
    }
    const locked = replica.machine.locks?.within({ start, end }, 'read') ?? []
    const deliver = (page: ScanPage, bytes: number): void => {
      countFollowerRead(replica, call, replica.load.scanned(whole, page.items, bytes, unseen))
      const conflict = locked.find(({ key }) => isOnPage(key, page, reverse))
      respond(page, conflict)
    }
    if (known !== undefined) {
      deliver(known, bytesOfItems(known.items))
      return
    }
    const { dataGeneration } = replica
    this.#scheduler.start(cost)
    this.#data.scan(options).then(
      (page) => {
        const bytes = bytesOfItems(page.items)
        const isCut = isReduced && page.more && page.items.length < itemsMax
        this.#scheduler.finish(cost, bytes)
        this.#smallPages = isCut || bytes > SMALL_PAGES.bytesMax ? 0 : this.#smallPages + 1
        if (replica.dataGeneration !== dataGeneration) respondWithError(call, replicaReplaced(replica.group))
        else if (isCut) {
          this.#repeatedScans.add(call)
          this.#defer(replica, call, scanCost(whole))
        } else deliver(page, bytes)
      },
      (error: unknown) => this.#failRead(replica, dataGeneration, call, cost, error),
    )
  }

  /** Returns an upper bound on the age of the response in milliseconds. */
  #staleness(call: Call, asOfMs: number): number {
    const { request } = call
    if ((request.kind !== 'get' && request.kind !== 'scan') || request.consistency === 'linearizable') return 0
    return ageMs(asOfMs, this.#suspendAwareClock.nowMs())
  }
}

type ScanRequest = Request & { readonly kind: 'scan' }
type GetRequest = Request & { readonly kind: 'get' }
type DataRead = Request & { readonly kind: 'get' | 'scan' | 'list' | 'decision' | 'locks' }

/** Whether the request reads the shard's keys, and so depends on the range epoch it was routed with. */
function isDataRead(request: Request): request is DataRead {
  const { kind } = request
  return kind === 'get' || kind === 'scan' || kind === 'list' || kind === 'decision' || kind === 'locks'
}

function readIfPresent(record: Uint8Array | null | undefined): KvRecord | undefined {
  return record === undefined || record === null ? undefined : readRecord(record)
}

/** A follower reports the load of its linearizable reads to the leader. */
function countFollowerRead(replica: Replica, { request }: Call, operations: number): void {
  if (operations > 1 && !replica.isLeader && 'consistency' in request && request.consistency === 'linearizable')
    replica.followerReads.served(operations)
}

type PageRequest = Pick<ScanOptions, 'start' | 'end' | 'reverse' | 'itemsMax' | 'bytesMax'>

function withinShard({ shard }: Replica, request: KeyRange): KeyRange {
  const start = request.start > shard.start ? request.start : shard.start
  const end =
    shard.end === undefined || (request.end !== undefined && request.end < shard.end) ? request.end : shard.end
  return { start, end }
}

/** The part of the requested range that the page covers. */
function pageAccess({ start, end, reverse }: PageRequest, { items, more }: ScanPage): Access {
  const last = more ? items.at(-1)?.key : undefined
  if (last === undefined) return { ...NO_ACCESS, scanned: [{ start, end }] }
  return { ...NO_ACCESS, scanned: [reverse ? { start: last, end } : { start, end: `${last}\0` }] }
}

/** Whether the page covers `key`, present or not. The key must lie in the requested range. */
function isOnPage(key: DataKey, { items, more }: ScanPage, reverse: boolean): boolean {
  const last = items.at(-1)
  return !more || last === undefined || (reverse ? key >= last.key : key <= last.key)
}
