import type { Clock, ClusterTime, MemoryBudget, Random } from '../../base/index.ts'
import { EMPTY_BYTES, LIMITS } from '../../base/index.ts'
import {
  type ErrorValue,
  errorValue,
  type Item,
  type KeySpan,
  type PinnedReply,
  type Reply,
  storedBytesOf,
  type ViewRequest,
} from '../../protocol/index.ts'
import {
  type DataKey,
  type DataReader,
  DataStoreError,
  DiscardedRangeError,
  type FlushControl,
  type PinnedData,
  type Scrubbing,
  type ViewHolder,
  type ViewPinning,
} from '../../storage/index.ts'
import type { ViewPlan } from '../disk/view-space.ts'
import type { BulkService } from '../raft-snapshots/bulk-service.ts'
import { type Call, LocalCall, respondWithError } from '../replica/call.ts'
import { notReady, snapshotLost } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { readRecord, secondsLeft } from '../replica/stored-record.ts'
import type { StoreService } from '../service.ts'
import type { StoreContext } from '../store-context.ts'
import { scanCost } from '../turn/read-scheduler.ts'
import { BarrierPacer } from './barrier-pacer.ts'
import { revisionsOf, serveRevisions } from './shard-revisions.ts'
import { isBarrierTooOld, isUnchanged, type Mark, markOf, SharedBarrier, showsAllWrites } from './shared-barrier.ts'
import { exceededLimit, furtherUsage, UNCHARGED_VIEWS, type ViewUsage } from './view-limits.ts'

/**
 * Pins, serves and releases this store's views for point-in-time snapshots; see docs/internals/snapshots.md.
 *
 * The views of several stores are consistent because no shard accepts a write between its pin and its release, and
 * every release follows every pin. On release, a store verifies that its log has not grown and that it still leads in
 * the same term, so no other leader accepted a write either.
 *
 * One pin can serve several callers. Each gets a view of its own, so that closing or discarding it affects no other.
 *
 * A view stays on this store until it is closed or expires, even if its shard splits, merges or moves. It also
 * ends if the store needs the disk space that it holds; see `disk/view-space.ts`.
 */

/** A larger overlay is flushed first, because a view retains the unflushed writes. */
const MEMORY_BYTES_ENOUGH = 1024 * 1024
/** The same for a view that is charged for its overlay. */
const CHARGED_BYTES_ENOUGH = 128 * 1024
/** The router sends the release as soon as all stores have pinned their views. A slow link delays their replies. */
const UNRELEASED_MS_MAX = 20_000
/** A snapshot that is still not admitted is rejected at this share of its timeout, so that its router learns why. */
const ADMISSION_SHARE = 0.9
/** The number of release reasons kept for late readers. */
const REASONS_MAX = 32

type PinRequest = ViewRequest & { readonly kind: 'pin' }

/** The views that one request has pinned, which are validated together. */
interface Pin {
  readonly views: Set<View>
  readonly marks: readonly Mark[]
  readonly round: number | undefined
  /** The write barrier; undefined once lifted. */
  barrier: SharedBarrier | undefined
  isSound: boolean
}

interface View extends ViewUsage, ReturnType<typeof revisionsOf> {
  readonly id: number
  readonly pin: Pin
  readonly data: PinnedData
  readonly takenMs: number
  /** The upper bound of cluster time at the pin, from which remaining TTLs are computed. */
  readonly clusterMs: number
  /** The views of a pin share their overlay, so only one of them is charged for it. */
  overlayBytes: number
  usedMs: number
}

interface ViewsOptions {
  readonly store: Pick<StoreContext, 'id' | 'loop'>
  readonly clock: Clock
  readonly time: ClusterTime
  readonly random: Random
  readonly data: DataReader & FlushControl & ViewPinning & Scrubbing
  readonly bulk: BulkService
  readonly memory: MemoryBudget
  /** Flushes the overlay. */
  readonly flush: () => Promise<unknown>
}

export class PinnedViews implements StoreService {
  readonly #options: ViewsOptions
  readonly #views = new Map<number, View>()
  readonly #pins = new Set<Pin>()
  /** The barriers of pending pins, with the usage of their views. */
  readonly #pending = new Map<SharedBarrier, readonly ViewUsage[]>()
  /** The round of each drain. */
  readonly #drains = new Map<SharedBarrier, number>()
  readonly #pacer: BarrierPacer
  readonly #reasons = new Map<number, string>()
  #hurriesBackups = false
  #isClosed = false

  constructor(options: ViewsOptions) {
    this.#options = options
    this.#pacer = new BarrierPacer(options.clock)
  }

  get size(): number {
    return this.#views.size
  }

  /** Describes the readable views for operators. It omits their ids, which give access to the data. */
  list(): { readonly spans: readonly KeySpan[]; readonly ageMs: number; readonly idleMs: number }[] {
    const nowMs = this.#options.clock.nowMs()
    return [...this.#views.values()]
      .filter(({ pin }) => pin.isSound)
      .map(({ spans, takenMs, usedMs }) => ({ spans, ageMs: nowMs - takenMs, idleMs: nowMs - usedMs }))
  }

  get #isOverBudget(): boolean {
    return this.#pins.size >= UNCHARGED_VIEWS
  }

  #usageOf({ tokenName, isBackup }: PinRequest): ViewUsage {
    return { tokenName, isBackup: isBackup === true, overlayBytes: this.#options.data.overlayBytes }
  }

  /** Flushes a large overlay, and responds once these shards are due for a barrier; see `barrier-pacer.ts`. */
  admit(call: Call, replicas: readonly Replica[]): void {
    const { clock, data, flush } = this.#options
    const rejectsOverdue = (): boolean => {
      const stuck = replicas.find((replica) => this.#pacer.hasOverdue(replica))
      if (stuck !== undefined) respondWithError(call, hasUnfinished(stuck))
      return stuck !== undefined
    }
    if (rejectsOverdue()) return
    let isWaiting = true
    const end = (rejection: string | undefined): void => {
      if (!isWaiting) return
      isWaiting = false
      timer.cancel()
      if (rejection !== undefined) respondWithError(call, notReady(replicas[0]?.group ?? 0, rejection))
      else if (!rejectsOverdue()) call.respond({ kind: 'done' })
    }
    const timer = clock.after(ADMISSION_SHARE * (call.deadlineMs - call.arrivedMs), () =>
      end('the store is busy with writes and other snapshots'),
    )
    const pace = (): void =>
      this.#pacer.admit(replicas, () => end(this.#isClosed ? 'the store is being stopped' : undefined))
    if (data.overlayBytes < (this.#isOverBudget ? CHARGED_BYTES_ENOUGH : MEMORY_BYTES_ENOUGH)) {
      pace()
      return
    }
    flush().then(pace, (error: unknown) => {
      end(`what is applied could not be made durable: ${String(error)}`)
      // A disk failure stops the store anyway. Other errors are bugs.
      if (!(error instanceof DataStoreError)) throw error
    })
  }

  /** Responds once these shards can reach a write barrier quickly, and keeps rejecting transactions until the pin. */
  drain(call: Call, replicas: readonly Replica[], round: number): void {
    if (replicas.every(({ machine }) => machine.transactionStep === undefined)) call.respond({ kind: 'done' })
    else {
      const limitMs = this.#pacer.drainLimitMs(replicas)
      const barrier = this.#setBarrier(call, replicas, limitMs, true, () => call.respond({ kind: 'done' }))
      this.#drains.set(barrier, round)
    }
  }

  /** The router has given up this round, and may never have learnt of its views. */
  abandonRound(call: Call, round: number): void {
    this.#endDrains(round)
    for (const pin of this.#pins)
      if (pin.round === round) for (const view of pin.views) this.#forceRelease(view, 'its creation was abandoned')
    call.respond({ kind: 'done' })
  }

  /** Ends the completed drains of a round. Other rounds keep theirs, or their pins would meet new transactions. */
  #endDrains(round: number): void {
    for (const [drain, owner] of this.#drains) {
      if (owner !== round || !drain.isSettled) continue
      drain.end()
      this.#drains.delete(drain)
    }
  }

  revisions(call: Call, replicas: readonly Replica[], request: ViewRequest & { readonly kind: 'revisions' }): void {
    serveRevisions(this.#options, call, replicas, request)
  }

  /** Each replica must lead a serving shard. */
  pin(call: Call, replicas: readonly Replica[], request: PinRequest): void {
    this.#pin(call, replicas, request)
    // The pin's own barrier has taken over.
    if (request.round !== undefined) this.#endDrains(request.round)
  }

  #pin(call: Call, replicas: readonly Replica[], request: PinRequest): void {
    const { store, memory } = this.#options
    const usage = this.#usageOf(request)
    const [views, pending] = [[...this.#views.values()], [...this.#pending.values()].flat()]
    const exceeded = exceededLimit(usage, views, pending, memory.limitBytes)
    if (exceeded !== undefined) {
      const hint = 'Close some snapshots, or wait until idle ones expire.'
      respondWithError(call, errorValue('OVERLOADED', `${exceeded} on store ${store.id}`, { hint }))
      return
    }
    if (request.restMs === 0) {
      this.#pinWithoutBarrier(call, replicas, request)
      return
    }
    if (isBarrierTooOld(replicas, this.#options.clock.nowMs())) {
      respondWithError(call, notReady(replicas[0]?.group ?? 0, 'another snapshot is being taken'))
      return
    }
    const further = furtherUsage(usage, request.furtherViews ?? 0, views, pending, memory.limitBytes)
    const barrier = this.#setBarrier(call, replicas, Math.min(request.restMs, LIMITS.restMsMax), false, () => {
      this.#pending.delete(barrier)
      const view = this.#take(replicas, request, barrier)
      const furtherViews = further.map(() => this.#addView({ ...view, overlayBytes: 0 }, request).id)
      call.respond(furtherViews.length === 0 ? pinnedReply(view) : { ...pinnedReply(view), furtherViews })
    })
    this.#pending.set(barrier, [usage, ...further])
  }

  /**
   * Pins without a barrier, because this store leads the whole range. Leadership is confirmed afterwards, which proves
   * that no other leader had accepted writes.
   */
  #pinWithoutBarrier(call: Call, replicas: readonly Replica[], request: PinRequest): void {
    const unready = replicas.find((replica) => !showsAllWrites(replica))
    if (unready !== undefined) {
      respondWithError(call, notReady(unready.group, `shard ${unready.group} has not applied all committed writes`))
      return
    }
    if (this.#isOverBudget && this.#options.data.overlayBytes >= CHARGED_BYTES_ENOUGH) {
      // The router's next attempt starts with admission, which flushes.
      respondWithError(call, notReady(replicas[0]?.group ?? 0, 'the store must flush before it takes another snapshot'))
      return
    }
    const view = this.#take(replicas, request, undefined)
    this.#prove(view, call.deadlineMs, (deposed) => {
      if (deposed === undefined) call.respond(pinnedReply(view))
      else this.#reject(call, view, deposed)
    })
  }

  /** Either `settled`, in a later turn, or the timeout responds to the call. */
  #setBarrier(
    call: Call,
    replicas: readonly Replica[],
    limitMs: number,
    isDraining: boolean,
    settled: () => void,
  ): SharedBarrier {
    const { clock, store } = this.#options
    const startedMs = clock.nowMs()
    const shared: SharedBarrier = new SharedBarrier({
      replicas,
      clock,
      wake: (replica) => store.loop.wake(replica),
      limitMs: Math.max(0, Math.min(limitMs, call.deadlineMs - startedMs)),
      isDraining,
      settled,
      onLifted: (replica, barrier) => this.#pacer.lifted(replica, barrier),
      over: (unsettled) => {
        this.#drains.delete(shared)
        this.#pending.delete(shared)
        if (isDraining) this.#pacer.drainTimedOut(unsettled, clock.nowMs() - startedMs)
        const [late] = unsettled
        if (late !== undefined) respondWithError(call, isDraining ? hasUnfinished(late) : hasSlowWrites(late))
      },
    })
    return shared
  }

  #take(replicas: readonly Replica[], request: PinRequest, barrier: SharedBarrier | undefined): View {
    const { clock, time } = this.#options
    const nowMs = clock.nowMs()
    const revisions = revisionsOf(replicas, request, time)
    const pin: Pin = { views: new Set(), marks: replicas.map(markOf), round: request.round, barrier, isSound: false }
    this.#pins.add(pin)
    const times = { takenMs: nowMs, usedMs: nowMs, clusterMs: revisions.cut.clusterMs }
    return this.#addView({ pin, ...revisions, ...this.#usageOf(request), ...times }, request)
  }

  /** Must be called in the turn of the pin. */
  #addView(fields: Omit<View, 'id' | 'data'>, { start, end }: KeySpan): View {
    const { random, data } = this.#options
    const view: View = {
      ...fields,
      // Random, so that ids are not reused after a restart.
      id: random.below(2 ** 22) * 2 ** 31 + random.below(2 ** 31),
      data: data.pin({ start, end }, fields.spans, holderOf(fields)),
    }
    view.pin.views.add(view)
    this.#views.set(view.id, view)
    return view
  }

  handle(call: Call, request: Extract<ViewRequest, { readonly view: number }>): void {
    const view = this.#views.get(request.view)
    if (request.kind === 'view' && request.step === 'close') {
      if (view !== undefined) this.#forceRelease(view, 'its reader has closed it')
      call.respond({ kind: 'done' })
      return
    }
    if (view === undefined) {
      const reason = this.#reasons.get(request.view) ?? 'it was restarted, or released the snapshot long ago'
      respondWithError(call, snapshotLost(this.#options.store.id, reason))
      return
    }
    view.usedMs = this.#options.clock.nowMs()
    if (request.kind === 'view' && request.step === 'release') this.#release(call, view)
    else if (!view.pin.isSound)
      respondWithError(call, snapshotLost(this.#options.store.id, 'its creation was not completed'))
    else if (request.kind === 'view') call.respond(pinnedReply(view))
    else if (request.kind === 'export-view') this.#export(call, view, request)
    else if (request.kind === 'discard-view-range') discard(call, view, request)
    else this.#read(call, view, request)
  }

  #export(call: Call, view: View, request: ViewRequest & { readonly kind: 'export-view' }): void {
    this.#respond(call, view, this.#options.bulk.export(view, request, view.isBackup && this.#hurriesBackups))
  }

  #read(call: Call, view: View, request: ViewRequest & { readonly kind: 'read-view' | 'scan-view' }): void {
    const { reads } = this.#options.store.loop
    const cost = request.kind === 'read-view' ? reads.getCost(request.keys.length) : scanCost(request)
    if (!reads.admits(call, cost)) {
      reads.wait(call, cost, () => this.handle(call, request))
      return
    }
    reads.start(cost)
    const reading = request.kind === 'read-view' ? itemsOf(view, request.keys, reads.sliceKeys) : pageOf(view, request)
    void reading.then(storedBytesOf, () => 0).then((bytes) => reads.finish(cost, bytes))
    this.#respond(call, view, reading)
  }

  /** Validates before lifting the barrier, so that interference between concurrent snapshots is detected. */
  #release(call: Call, view: View): void {
    const { pin } = view
    const changed = pin.marks.find((mark) => !isUnchanged(mark))
    pin.barrier?.end()
    pin.barrier = undefined
    if (changed !== undefined) {
      this.#reject(call, view, changed)
      return
    }
    this.#prove(view, call.deadlineMs, (deposed) => {
      if (deposed === undefined) call.respond({ kind: 'done' })
      else this.#reject(call, view, deposed)
    })
  }

  #reject(call: Call, { pin }: View, { replica: { group } }: Mark): void {
    for (const view of pin.views) this.#forceRelease(view, 'one of its shards changed during its creation')
    respondWithError(call, notReady(group, `shard ${group} has changed while it was pinned`))
  }

  /** Confirms leadership of all the view's shards, and passes any lost one to `done`. */
  #prove({ pin }: View, deadlineMs: number, done: (deposed: Mark | undefined) => void): void {
    let waiting = pin.marks.length
    for (const mark of pin.marks) {
      this.#confirm(mark, deadlineMs, (isConfirmed) => {
        if (waiting === 0) return
        waiting = isConfirmed ? waiting - 1 : 0
        if (waiting > 0) return
        pin.isSound = isConfirmed
        done(isConfirmed ? undefined : mark)
      })
    }
  }

  /** Confirms with a linearizable read that this store still leads in the pin's term. */
  #confirm({ replica, term }: Mark, deadlineMs: number, done: (isConfirmed: boolean) => void): void {
    const { clock, store } = this.#options
    const nowMs = clock.nowMs()
    const onReply = (reply: Reply): void => done(reply.kind === 'shards' && replica.raft.term === term)
    const read = { kind: 'read-shard', shard: replica.group } as const
    store.loop.submitRead(replica, new LocalCall(read, nowMs, Math.max(1, deadlineMs - nowMs), onReply))
  }

  #respond(call: Call, view: View, reading: Promise<Reply>): void {
    reading.then(
      (reply) => {
        view.usedMs = this.#options.clock.nowMs()
        call.respond(reply)
      },
      (error: unknown) => {
        if (!(error instanceof DataStoreError)) throw error
        const { store, data } = this.#options
        if (error instanceof DiscardedRangeError) {
          respondWithError(call, { ...snapshotLost(store.id, error.message), reason: 'range-discarded' })
          return
        }
        // The data store determines which replicas own these records now.
        if (error.code === 'DAMAGED') for (const span of view.spans) data.examine(span)
        this.#forceRelease(view, error.message)
        // If the view was released during the read, that reason explains more.
        respondWithError(call, snapshotLost(store.id, this.#reasons.get(view.id) ?? error.message))
      },
    )
  }

  /** Called several times a second. */
  sweep(nowMs: number): void {
    for (const view of this.#views.values()) {
      const idleMs = nowMs - view.usedMs
      if (!view.pin.isSound && idleMs > UNRELEASED_MS_MAX) this.#forceRelease(view, 'its creation was not completed')
      else if (idleMs > LIMITS.pinnedViewIdleMsMax) this.#forceRelease(view, 'it was not read for a minute')
      else if (nowMs - view.takenMs > LIMITS.pinnedViewAgeMsMax) this.#forceRelease(view, 'it was a day old')
    }
  }

  /** Called after each measurement of the disk. */
  applyPlan({ ends, hurriesBackups }: ViewPlan): void {
    this.#hurriesBackups = hurriesBackups
    for (const view of this.#views.values())
      if (ends[holderOf(view)]) this.#forceRelease(view, 'it needed the disk space of the overwritten values')
  }

  #forceRelease(view: View, reason: string): void {
    if (!this.#views.delete(view.id)) return
    const { pin } = view
    pin.barrier?.end()
    pin.views.delete(view)
    const [heir] = pin.views
    if (heir === undefined) this.#pins.delete(pin)
    else heir.overlayBytes += view.overlayBytes
    // The data store reports a failure on the next read or write.
    view.data.close().catch(() => {})
    this.#reasons.set(view.id, reason)
    const [oldest] = this.#reasons.keys()
    if (this.#reasons.size > REASONS_MAX && oldest !== undefined) this.#reasons.delete(oldest)
  }

  /** Releases all barriers and views at shutdown. */
  stop(): void {
    this.#isClosed = true
    for (const barrier of [...this.#drains.keys(), ...this.#pending.keys()]) barrier.end()
    for (const view of this.#views.values()) this.#forceRelease(view, 'the store was stopped')
  }
}

function hasUnfinished({ group }: Replica): ErrorValue {
  return notReady(group, `shard ${group} has unfinished transactions`)
}

function hasSlowWrites({ group }: Replica): ErrorValue {
  return notReady(group, `shard ${group} did not reach the write barrier: its writes are slow`)
}

function holderOf({ isBackup }: ViewUsage): ViewHolder {
  return isBackup ? 'backup' : 'client'
}

function discard(call: Call, view: View, { start, end }: KeySpan): void {
  if (view.data.discard({ start, end })) call.respond({ kind: 'done' })
  else {
    const message = `discarded ranges must not cut a snapshot into more than ${LIMITS.pinnedViewPartsMax} parts`
    respondWithError(call, errorValue('INVALID_ARGUMENT', message, { hint: 'Discard adjacent ranges.' }))
  }
}

function pinnedReply({ id, revision, spans, cut }: View): PinnedReply {
  return { kind: 'pinned', view: id, revision, spans, cut }
}

/** The existing records in key order, up to the response size limit. */
async function itemsOf(view: View, keys: readonly DataKey[], sliceKeys: number): Promise<Reply> {
  const items: Item[] = []
  let bytes = 0
  for (let from = 0; from < keys.length; from += sliceKeys) {
    const part = keys.slice(from, from + sliceKeys)
    const stored = await view.data.getMany(part)
    for (const [position, value] of stored.entries()) {
      if (value === undefined) continue
      const item = itemOf(view, part[position] as DataKey, value, false)
      bytes += item.value.length
      if (bytes > LIMITS.answerValuesBytesMax) return { kind: 'view-items', items, more: true }
      items.push(item)
    }
  }
  return { kind: 'view-items', items, more: false }
}

async function pageOf(view: View, request: ViewRequest & { readonly kind: 'scan-view' }): Promise<Reply> {
  const { start, end, reverse, keysOnly, itemsMax, bytesMax } = request
  const page = await view.data.scan({ start, end, reverse, keysOnly: false, itemsMax, bytesMax })
  return {
    kind: 'view-items',
    items: page.items.map(({ key, value }) => itemOf(view, key, value, keysOnly)),
    more: page.more,
  }
}

function itemOf({ clusterMs }: View, key: DataKey, stored: Uint8Array, keysOnly: boolean): Item {
  const { value, revision, dueMs } = readRecord(stored)
  const item = { key, value: keysOnly ? EMPTY_BYTES : value, revision }
  return dueMs === undefined ? item : { ...item, expiresInSeconds: secondsLeft(dueMs, clusterMs) }
}
