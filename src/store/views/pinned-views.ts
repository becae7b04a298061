import type { Clock, ClusterTime, MemoryBudget, Random } from '../../base/index.ts'
import { EMPTY_BYTES, extended, LIMITS } from '../../base/index.ts'
import {
  errorValue,
  type Item,
  type KeySpan,
  type Reply,
  storedBytesOf,
  type ViewRequest,
} from '../../protocol/index.ts'
import {
  type DataKey,
  type DataStore,
  DataStoreError,
  DiscardedRangeError,
  type PinnedData,
  type ViewHolder,
} from '../../storage/index.ts'
import { type Call, LocalCall, respondWithError } from '../replica/call.ts'
import { notReady, snapshotLost } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { readRecord, secondsLeft } from '../replica/stored-record.ts'
import type { BulkService } from '../snapshots/bulk-service.ts'
import { scanCost } from '../turn/read-scheduler.ts'
import type { StoreContext } from '../turn/store-context.ts'
import type { ViewPlan } from '../upkeep/view-space.ts'
import { revisionsOf, serveRevisions } from './shard-revisions.ts'
import { isBarrierTooOld, isUnchanged, type Mark, markOf, SharedBarrier, showsAllWrites } from './shared-barrier.ts'
import { exceededLimit, UNCHARGED_VIEWS, type ViewUsage } from './view-limits.ts'

/**
 * Pins, serves and releases this store's views for point-in-time snapshots; see docs/internals/snapshots.md.
 *
 * The views of several stores are consistent because no shard accepts a write between its pin and its release, and
 * every release follows every pin. On release, a store verifies that its log has not grown and that it still leads in
 * the same term, so no other leader accepted a write either.
 *
 * A view stays on this store until it is closed or expires, even if its shard splits, merges or moves. It also
 * ends if the store needs the disk space that it holds; see `upkeep/view-space.ts`.
 */

/** A larger overlay is flushed first, because a view retains the unflushed writes. */
const MEMORY_BYTES_ENOUGH = 1024 * 1024
/** The same for a view that is charged for its overlay. */
const CHARGED_BYTES_ENOUGH = 128 * 1024
/** The router sends the release as soon as all stores have pinned their views. */
const UNRELEASED_MS_MAX = 5_000
/** A transaction takes a few milliseconds. */
const DRAIN_MS = 100
/** The gap left for transactions between two snapshots. One takes about ten milliseconds. */
const TURN_MS = 50
/** Gaps are left for this long after a transaction was rejected, so that the gaps of all stores coincide. */
const TURNS_AFTER_MS = 1_000
/** The number of release reasons kept for late readers. */
const REASONS_MAX = 32

interface View extends ViewUsage, ReturnType<typeof revisionsOf> {
  readonly id: number
  readonly data: PinnedData
  readonly marks: readonly Mark[]
  readonly takenMs: number
  /** The upper bound of cluster time at the pin, from which remaining TTLs are computed. */
  readonly clusterMs: number
  /** The write barrier; undefined once lifted. */
  barrier: SharedBarrier | undefined
  isSound: boolean
  usedMs: number
}

interface ViewsOptions {
  readonly store: Pick<StoreContext, 'id' | 'loop' | 'formats'>
  readonly clock: Clock
  readonly time: ClusterTime
  readonly random: Random
  readonly data: DataStore
  readonly bulk: BulkService
  readonly memory: MemoryBudget
  /** Flushes the overlay. */
  readonly flush: () => Promise<unknown>
}

export class PinnedViews {
  readonly #options: ViewsOptions
  readonly #views = new Map<number, View>()
  /** The barriers of pending pins, with their usage, and of drains. */
  readonly #barriers = new Map<SharedBarrier, ViewUsage | undefined>()
  readonly #reasons = new Map<number, string>()
  /** When a barrier was last lifted. */
  #barrierLiftedMs = 0
  /** When a barrier last rejected a transaction. */
  #refusedMs = Number.NEGATIVE_INFINITY
  #hurriesBackups = false
  #isClosed = false

  constructor(options: ViewsOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#views.size
  }

  /** Describes the readable views for operators. It omits their ids, which give access to the data. */
  list(): { readonly spans: readonly KeySpan[]; readonly ageMs: number; readonly idleMs: number }[] {
    const nowMs = this.#options.clock.nowMs()
    return [...this.#views.values()]
      .filter(({ isSound }) => isSound)
      .map(({ spans, takenMs, usedMs }) => ({ spans, ageMs: nowMs - takenMs, idleMs: nowMs - usedMs }))
  }

  get #isOverBudget(): boolean {
    return this.#views.size >= UNCHARGED_VIEWS
  }

  #usageOf({ tokenName, isBackup }: ViewRequest & { readonly kind: 'pin' }): ViewUsage {
    return { tokenName, isBackup: isBackup === true, overlayBytes: this.#options.data.overlayBytes }
  }

  /** Responds once these shards can reach a write barrier quickly. */
  drain(call: Call, replicas: readonly Replica[]): void {
    const { data, flush } = this.#options
    const waitForTransactions = (): void => {
      const hasNone = replicas.every(({ machine }) => machine.transactionStep === undefined)
      if (hasNone) call.respond({ kind: 'done' })
      else this.#afterTransactions(call, replicas)
    }
    if (data.overlayBytes < (this.#isOverBudget ? CHARGED_BYTES_ENOUGH : MEMORY_BYTES_ENOUGH)) {
      waitForTransactions()
      return
    }
    flush().then(waitForTransactions, (error: unknown) => {
      respondWithError(
        call,
        notReady(replicas[0]?.group ?? 0, `what is applied could not be made durable: ${String(error)}`),
      )
      // A disk failure stops the store anyway. Other errors are bugs.
      if (!(error instanceof DataStoreError)) throw error
    })
  }

  #afterTransactions(call: Call, replicas: readonly Replica[]): void {
    const { clock } = this.#options
    const begin = (): void => {
      if (this.#isClosed) respondWithError(call, notReady(replicas[0]?.group ?? 0, 'the store is being stopped'))
      // Keep blocking new transactions briefly, normally until the pin arrives.
      else this.#setBarrier(call, replicas, DRAIN_MS, undefined, () => call.respond({ kind: 'done' }))
    }
    const nowMs = clock.nowMs()
    const turnMs = this.#barrierLiftedMs + TURN_MS - nowMs
    if (turnMs > 0 && nowMs - this.#refusedMs < TURNS_AFTER_MS) clock.after(turnMs, begin)
    else begin()
  }

  revisions(call: Call, replicas: readonly Replica[], request: ViewRequest & { readonly kind: 'revisions' }): void {
    serveRevisions(this.#options, call, replicas, request)
  }

  /** Each replica must lead a serving shard. */
  pin(call: Call, replicas: readonly Replica[], request: ViewRequest & { readonly kind: 'pin' }): void {
    const { store, memory } = this.#options
    const usage = this.#usageOf(request)
    const pending = [...this.#barriers.values()].filter((pin) => pin !== undefined)
    const exceeded = exceededLimit(usage, [...this.#views.values()], pending, memory.limitBytes)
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
    this.#setBarrier(call, replicas, request.restMs, usage, (barrier) => {
      this.#endDrains()
      const view = this.#take(replicas, request, barrier)
      call.respond(pinnedReply(view))
    })
  }

  /**
   * Pins without a barrier, because this store leads the whole range. Leadership is confirmed afterwards, which proves
   * that no other leader had accepted writes.
   */
  #pinWithoutBarrier(call: Call, replicas: readonly Replica[], request: ViewRequest & { readonly kind: 'pin' }): void {
    const unready = replicas.find((replica) => !showsAllWrites(replica))
    if (unready !== undefined) {
      respondWithError(call, notReady(unready.group, `shard ${unready.group} has not applied all committed writes`))
      return
    }
    if (this.#isOverBudget && this.#options.data.overlayBytes >= CHARGED_BYTES_ENOUGH) {
      // The router's next attempt starts with `drain`, which flushes.
      respondWithError(call, notReady(replicas[0]?.group ?? 0, 'the store must flush before it takes another snapshot'))
      return
    }
    const view = this.#take(replicas, request, undefined)
    this.#prove(view, call.deadlineMs, (deposed) => {
      if (deposed === undefined) call.respond(pinnedReply(view))
      else this.#reject(call, view, deposed)
    })
  }

  /** Sets a barrier for a pin or, without one, a drain. Either `settled` or the timeout responds to the call. */
  #setBarrier(
    call: Call,
    replicas: readonly Replica[],
    restMs: number,
    pin: ViewUsage | undefined,
    settled: (barrier: SharedBarrier) => void,
  ): void {
    const { clock, store } = this.#options
    const isDraining = pin === undefined
    const shared: SharedBarrier = new SharedBarrier({
      replicas,
      clock,
      wake: (replica) => store.loop.wake(replica),
      restMs,
      isDraining,
      settled: () => {
        if (!isDraining) this.#barriers.delete(shared)
        settled(shared)
      },
      onLifted: (hasRefused) => {
        this.#barrierLiftedMs = clock.nowMs()
        if (hasRefused) this.#refusedMs = this.#barrierLiftedMs
      },
      over: (unsettled) => {
        if (!this.#barriers.delete(shared) || unsettled === undefined) return
        const description = isDraining
          ? 'has unfinished transactions'
          : 'did not reach the write barrier: its writes are slow'
        respondWithError(call, notReady(unsettled.group, `shard ${unsettled.group} ${description}`))
      },
    })
    this.#barriers.set(shared, pin)
  }

  /** Ends completed drains. A concurrent snapshot that relied on one at worst waits for a transaction. */
  #endDrains(): void {
    for (const barrier of this.#barriers.keys()) {
      if (!barrier.isDraining || !barrier.isSettled) continue
      barrier.end()
      this.#barriers.delete(barrier)
    }
  }

  #take(
    replicas: readonly Replica[],
    request: ViewRequest & { readonly kind: 'pin' },
    barrier: SharedBarrier | undefined,
  ): View {
    const { clock, time, random, data } = this.#options
    const nowMs = clock.nowMs()
    const { start, end } = request
    const revisions = revisionsOf(replicas, { start, end }, time)
    const usage = this.#usageOf(request)
    const view: View = {
      // Random, so that ids are not reused after a restart.
      id: random.below(2 ** 22) * 2 ** 31 + random.below(2 ** 31),
      data: data.pin({ start, end }, revisions.spans, holderOf(usage)),
      ...revisions,
      marks: replicas.map(markOf),
      takenMs: nowMs,
      ...usage,
      clusterMs: revisions.cut.clusterMs,
      barrier,
      isSound: false,
      usedMs: nowMs,
    }
    this.#views.set(view.id, view)
    return view
  }

  handle(call: Call, request: Exclude<ViewRequest, { readonly kind: 'drain' | 'pin' | 'revisions' }>): void {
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
    else if (!view.isSound)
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
    const cost = request.kind === 'read-view' ? reads.getCost(request.keys.length) : scanCost(request.bytesMax)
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
    const { marks } = view
    const changed = marks.find((mark) => !isUnchanged(mark))
    view.barrier?.end()
    view.barrier = undefined
    if (changed !== undefined) {
      this.#reject(call, view, changed)
      return
    }
    this.#prove(view, call.deadlineMs, (deposed) => {
      if (deposed === undefined) call.respond({ kind: 'done' })
      else this.#reject(call, view, deposed)
    })
  }

  #reject(call: Call, view: View, { replica: { group } }: Mark): void {
    this.#forceRelease(view, 'one of its shards changed during its creation')
    respondWithError(call, notReady(group, `shard ${group} has changed while it was pinned`))
  }

  /** Confirms leadership of all the view's shards, and passes any lost one to `done`. */
  #prove(view: View, deadlineMs: number, done: (deposed: Mark | undefined) => void): void {
    let waiting = view.marks.length
    for (const mark of view.marks) {
      this.#confirm(mark, deadlineMs, (isConfirmed) => {
        if (waiting === 0) return
        waiting = isConfirmed ? waiting - 1 : 0
        if (waiting > 0) return
        view.isSound = isConfirmed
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
      if (!view.isSound && idleMs > UNRELEASED_MS_MAX) this.#forceRelease(view, 'its creation was not completed')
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
    view.barrier?.end()
    // The data store reports a failure on the next read or write.
    view.data.close().catch(() => {})
    this.#reasons.set(view.id, reason)
    const [oldest] = this.#reasons.keys()
    if (this.#reasons.size > REASONS_MAX && oldest !== undefined) this.#reasons.delete(oldest)
  }

  /** Releases all barriers and views at shutdown. */
  close(): void {
    this.#isClosed = true
    for (const barrier of this.#barriers.keys()) barrier.end()
    for (const view of this.#views.values()) this.#forceRelease(view, 'the store was stopped')
  }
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

function pinnedReply({ id, revision, spans, cut }: View): Reply {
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
  return dueMs === undefined ? item : extended(item, { expiresInSeconds: secondsLeft(dueMs, clusterMs) })
}
