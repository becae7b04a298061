import type { Key, StoreId } from '../../../shard-map/index.ts'
import { LIMITS, rangeContains } from '../../base/index.ts'
import {
  commonSpan,
  type ErrorValue,
  errorValue,
  FlotillaError,
  type Found,
  type Item,
  type KeySpan,
  memoryExhausted,
  type PinnedReply,
  type Reply,
  type Request,
} from '../../protocol/index.ts'
import { authorized, awaitAuthority } from '../authority.ts'
import { Backpressure, withReservation } from '../backpressure.ts'
import { lookUp } from '../look-up.ts'
import { namingOlderStore } from '../older-store.ts'
import { deadlineOf, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type {
  CallOptions,
  ChunkRequest,
  ChunkResponse,
  LookupRequest,
  LookupResponse,
  ScanResponse,
  Snapshot,
  SnapshotScan,
} from '../types.ts'
import { responseTooLarge } from '../write-shapes.ts'
import { closeParts, RESPONSE_MS, type SnapshotPart, send } from './leader-requests.ts'
import { encodeSnapshotId } from './snapshot-id.ts'

/**
 * Reads a cross-shard snapshot from the stores that hold its views. Stores release idle views, so reading one view also
 * sends keep-alives for the others.
 */

/** The keep-alive interval, well below the idle timeout. */
const TOUCH_MS = LIMITS.pinnedViewIdleMsMax / 4
const ATTEMPT_MS = 2_000
/** A chunk may wait for the store's throttle, and for a worker to start. */
const CHUNK_ATTEMPT_MS = 10_000
const PAUSE_MS = 100

/** A key range and the view that holds it. */
interface PinnedRange extends KeySpan {
  readonly part: SnapshotPart
}

interface FoundKeys {
  readonly records: Map<Key, Found>
  bytes: number
}

export class PinnedSnapshot implements Snapshot {
  readonly id: string
  readonly start: Key
  readonly end: Key | undefined
  readonly revision: number
  readonly parts: readonly KeySpan[]
  readonly #context: RoutingContext
  readonly #parts: readonly SnapshotPart[]
  /** Contiguous and in key order. */
  readonly #ranges: readonly PinnedRange[]
  /** The time at which each store last confirmed its view. */
  readonly #confirmedMs = new Map<StoreId, number>()
  readonly #touching = new Set<StoreId>()
  /** Set once the snapshot is closed or any of its views is lost. */
  #lost: FlotillaError | undefined

  constructor(context: RoutingContext, parts: readonly SnapshotPart[]) {
    this.#context = context
    this.#parts = parts
    this.#ranges = parts
      .flatMap((part) => part.pinned.spans.map((span) => ({ ...span, part })))
      .sort((one, other) => (one.start < other.start ? -1 : 1))
    this.id = encodeSnapshotId(parts.map(({ store, pinned }) => ({ store, view: pinned.view })))
    this.parts = this.#ranges.map(({ start, end }) => ({ start, end }))
    this.start = this.#ranges[0]?.start ?? ''
    this.end = this.#ranges.at(-1)?.end
    this.revision = Math.max(...parts.map(({ pinned }) => pinned.revision))
    for (const { store } of parts) this.#confirmedMs.set(store, context.clock.nowMs())
  }

  getMany(keys: readonly Key[], options: CallOptions): Promise<(Found | undefined)[]> {
    return withReservation(this.#context, options, (reserved) => this.#getMany(keys, reserved))
  }

  async #getMany(keys: readonly Key[], options: CallOptions): Promise<(Found | undefined)[]> {
    const deadlineMs = deadlineOf(this.#context, options)
    const byPart = new Map<SnapshotPart, Key[]>()
    for (const key of new Set(keys)) {
      const { part } = this.#rangeOf(key)
      const others = byPart.get(part)
      if (others === undefined) byPart.set(part, [key])
      else others.push(key)
    }
    const found: FoundKeys = { records: new Map(), bytes: 0 }
    await Promise.all([...byPart].map(([part, own]) => this.#readKeys(part, own, found, deadlineMs, options)))
    return keys.map((key) => found.records.get(key))
  }

  async #readKeys(
    part: SnapshotPart,
    keys: readonly Key[],
    found: FoundKeys,
    deadlineMs: number,
    options: CallOptions,
  ): Promise<void> {
    const request: Request = { kind: 'read-view', view: part.pinned.view, keys }
    const reply = await this.#request(part, request, 'view-items', deadlineMs, options)
    for (const { key, ...record } of reply.items) {
      found.records.set(key, record)
      found.bytes += record.value.length
    }
    if (found.bytes > LIMITS.batchAnswerBytesMax) throw responseTooLarge()
    // The reply may be truncated at its size limit. Continue after its last item.
    const last = reply.items.at(-1)
    if (reply.more && last !== undefined)
      await this.#readKeys(part, keys.slice(keys.indexOf(last.key) + 1), found, deadlineMs, options)
  }

  scan(request: SnapshotScan, options: CallOptions): Promise<ScanResponse> {
    return withReservation(this.#context, options, (reserved) => this.#scan(request, reserved))
  }

  async #scan(request: SnapshotScan, options: CallOptions): Promise<ScanResponse> {
    const { reverse, keysOnly, itemsMax } = request
    let { start, end } = this.#within(request)
    const deadlineMs = deadlineOf(this.#context, options)
    const items: Item[] = []
    let bytes = 0
    while (end === undefined || start < end) {
      const range = reverse ? this.#lastBelow(end) : this.#rangeOf(start)
      const from = range.start > start ? range.start : start
      const to = earlier(range.end, end)
      const scan: Request = {
        kind: 'scan-view',
        view: range.part.pinned.view,
        start: from,
        end: to,
        reverse,
        keysOnly,
        itemsMax: itemsMax - items.length,
        bytesMax: LIMITS.scanPageBytesMax,
      }
      const page = await this.#request(range.part, scan, 'view-items', deadlineMs, options)
      for (const item of page.items) {
        items.push(item)
        bytes += item.key.length + item.value.length
      }
      const last = page.items.at(-1)
      if (reverse) end = page.more && last !== undefined ? last.key : from
      else if (page.more && last !== undefined) start = `${last.key}\0`
      else if (to === undefined) break
      else start = to
      const isWhole = end !== undefined && start >= end
      if (!isWhole && (items.length >= itemsMax || bytes >= LIMITS.scanPageBytesMax))
        return { items, next: reverse ? end : start, stalenessMs: 0 }
    }
    return { items, next: undefined, stalenessMs: 0 }
  }

  lookUp(request: LookupRequest, options: CallOptions): Promise<LookupResponse> {
    const context = this.#context
    const deadlineMs = deadlineOf(context, options)
    return withReservation(context, options, (reserved) =>
      lookUp(
        {
          scan: (page) => this.#scan(page, reserved),
          get: async (key) => (await this.#getMany([key], reserved))[0],
          getMany: (keys) => this.#getMany(keys, until(context, reserved, deadlineMs)),
        },
        request,
      ),
    )
  }

  async chunk(request: ChunkRequest, options: CallOptions): Promise<ChunkResponse> {
    const { start, end } = this.#within(request)
    const range = this.#rangeOf(start)
    // Beyond this piece, the store has only follower data, which may be stale.
    const rangeEnd = earlier(range.end, end)
    const exportRequest: Request = {
      ...request,
      kind: 'export-view',
      view: range.part.pinned.view,
      start,
      end: rangeEnd,
    }
    const reply = await this.#request(
      range.part,
      exportRequest,
      'view-chunk',
      deadlineOf(this.#context, options),
      options,
    )
    return { ...reply, next: reply.more ? `${reply.last}\0` : rangeEnd === end ? undefined : rangeEnd }
  }

  async discard(range: KeySpan, options: CallOptions): Promise<void> {
    const { start, end } = this.#within(range)
    const deadlineMs = deadlineOf(this.#context, options)
    const holders = this.#parts.filter(({ pinned }) => pinned.spans.some((span) => commonSpan(span, { start, end })))
    await Promise.all(
      holders.map((part) => {
        const request: Request = { kind: 'discard-view-range', view: part.pinned.view, start, end }
        return this.#request(part, request, 'done', deadlineMs, options)
      }),
    )
  }

  get isClosed(): boolean {
    return this.#lost?.code === 'CLOSED'
  }

  async close(options: CallOptions = {}): Promise<void> {
    if (this.isClosed) return
    if (options.authority === undefined) closeParts(this.#context, this.#parts)
    else await this.#closeWithAuthority(options)
    this.#lost = new FlotillaError(errorValue('CLOSED', 'the snapshot is closed', { retryable: false }))
  }

  /** Waits for the stores, which may know that the token is revoked. The view of a silent one expires. */
  async #closeWithAuthority(options: CallOptions): Promise<void> {
    const context = this.#context
    const deadlineMs = deadlineOf(context, options)
    for (;;) {
      await awaitAuthority(context, options, deadlineMs)
      const timeoutMs = Math.min(RESPONSE_MS, (deadlineMs - context.clock.nowMs()) / 2)
      const replies = await Promise.all(
        this.#parts.map(({ store, pinned: { view } }) =>
          send(context, store, authorized({ kind: 'view', view, step: 'close' }, options), timeoutMs),
        ),
      )
      const rejection = replies
        .flatMap((reply) => (typeof reply !== 'string' && reply.kind === 'error' ? [reply.error] : []))
        .find(({ code }) => code === 'NOT_READY')
      if (rejection === undefined) return
      if (context.clock.nowMs() + PAUSE_MS >= deadlineMs || !(await context.backoffs.pause(PAUSE_MS)))
        throw new FlotillaError(rejection)
    }
  }

  /** Clips an open end to the snapshot. A range beyond it is rejected, because it would wrongly appear empty. */
  #within({ start, end }: KeySpan): KeySpan {
    const isBelow = start !== '' && start < this.start
    const isAbove = end !== undefined && this.end !== undefined && end > this.end
    if (isBelow || isAbove) throw otherKeys()
    return { start: start === '' ? this.start : start, end: end ?? this.end }
  }

  #rangeOf(key: Key): PinnedRange {
    const isInside = rangeContains(this, key)
    const range = this.#ranges.findLast(({ start }) => start <= key)
    if (isInside && range !== undefined) return range
    throw otherKeys()
  }

  #lastBelow(end: Key | undefined): PinnedRange {
    const range = this.#ranges.findLast(({ start }) => end === undefined || start < end)
    return range ?? this.#rangeOf(this.start)
  }

  /** These requests are idempotent, so they are retried until the deadline. */
  async #request<Kind extends 'view-items' | 'view-chunk' | 'done'>(
    part: SnapshotPart,
    request: Request,
    kind: Kind,
    deadlineMs: number,
    options: CallOptions,
  ): Promise<Extract<Reply, { readonly kind: Kind }>> {
    const { signal, memory, authority } = options
    let attemptMs = kind === 'view-chunk' ? CHUNK_ATTEMPT_MS : ATTEMPT_MS
    const { clock } = this.#context
    const backpressure = new Backpressure(this.#context, memory, deadlineMs)
    try {
      for (;;) {
        if (authority?.state === 'uncertain') await awaitAuthority(this.#context, options, deadlineMs)
        this.#assertReadable(signal)
        this.#touchOthers(part.store)
        const remainingMs = deadlineMs - clock.nowMs()
        const sent = send(
          this.#context,
          part.store,
          authorized(request, options),
          Math.min(attemptMs, remainingMs),
          remainingMs,
        )
        const reply = await sent.then<Reply | string | boolean>((received) => backpressure.admit(received))
        if (typeof reply === 'object' && reply.kind === kind) {
          this.#confirmedMs.set(part.store, clock.nowMs())
          return reply as Extract<Reply, { readonly kind: Kind }>
        }
        const error = typeof reply === 'boolean' ? memoryExhausted() : this.#errorOf(part.store, reply)
        if (reply === false || !error.retryable || clock.nowMs() + PAUSE_MS >= deadlineMs)
          throw new FlotillaError(error)
        attemptMs *= 2
        if (!(await this.#context.backoffs.pause(PAUSE_MS))) throw new FlotillaError(this.#context.channel.closedError)
      }
    } finally {
      backpressure.close()
    }
  }

  #assertReadable(signal: CallOptions['signal']): void {
    if (this.#lost !== undefined) throw this.#lost
    if (signal?.aborted === true)
      throw new FlotillaError(errorValue('ABORTED', 'the request was aborted', { retryable: true }))
  }

  #errorOf(store: StoreId, reply: Reply | string): ErrorValue {
    if (typeof reply !== 'string' && reply.kind === 'error') {
      const { code, reason } = reply.error
      if (code === 'SNAPSHOT_LOST' && reason !== 'range-discarded') this.#lost = new FlotillaError(reply.error)
      return namingOlderStore(reply.error, store)
    }
    if (reply === 'closed') return this.#context.channel.closedError
    const silentMs = this.#context.clock.nowMs() - (this.#confirmedMs.get(store) ?? 0)
    if (silentMs <= LIMITS.pinnedViewIdleMsMax) return errorValue('TIMEOUT', `store ${store} did not respond`)
    // Even if the store is alive, its view has exceeded the idle timeout.
    const error = errorValue(
      'SNAPSHOT_LOST',
      `store ${store}, which holds part of the snapshot, has not responded for a minute`,
    )
    this.#lost = new FlotillaError(error)
    return error
  }

  #touchOthers(reading: StoreId): void {
    const nowMs = this.#context.clock.nowMs()
    for (const { store, pinned } of this.#parts) {
      if (store === reading || this.#touching.has(store)) continue
      if (nowMs - (this.#confirmedMs.get(store) ?? 0) < TOUCH_MS) continue
      this.#touching.add(store)
      void touch(this.#context, store, pinned.view, ATTEMPT_MS).then((reply) => {
        this.#touching.delete(store)
        if (typeof reply !== 'string' && reply.kind === 'pinned') this.#confirmedMs.set(store, nowMs)
        // Record a lost view, so that readers fail early.
        else this.#errorOf(store, reply)
      })
    }
  }
}

export function touch(context: RoutingContext, store: StoreId, view: number, timeoutMs: number, remainingMs?: number) {
  return send(context, store, { kind: 'view', view, step: 'touch' }, timeoutMs, remainingMs)
}

export function isPinned(reply: Reply | string): reply is PinnedReply {
  return typeof reply !== 'string' && reply.kind === 'pinned'
}

function otherKeys(): FlotillaError {
  return new FlotillaError(
    errorValue('INVALID_ARGUMENT', 'the requested keys must be inside the range of the snapshot'),
  )
}

function earlier(left: Key | undefined, right: Key | undefined): Key | undefined {
  if (left === undefined) return right
  if (right === undefined) return left
  return left < right ? left : right
}
