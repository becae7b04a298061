import { AbstractIterator, type AbstractIteratorOptions } from 'abstract-level'
import { compareBytes, LIMITS, sleep, type Timer } from '../../base/index.ts'
import {
  type Client,
  clientScopeOf,
  type EntryOf,
  KeyPrefix,
  type ScanOptions,
  type Snapshot,
} from '../../client/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { awaitedTimers, systemClock } from '../../system/index.ts'
import { type KeyRange, type KeySpace, rangeBeyond, rangeFrom, withoutEmptyBounds } from './key-space.ts'
import { toLevelError } from './level-error.ts'

/**
 * An iterator that reads pages from a snapshot. The snapshot is taken lazily: at the first read, or before the next
 * write through the same database, whichever comes first. It is released at the end of the range or limit, because
 * some packages never close exhausted iterators. A later seek takes a new one.
 *
 * No seek can follow `all`, or the entry of an iterator whose limit is 1. These need no snapshot if one read of one shard
 * gives their whole result.
 */

/** A small first page keeps short lookups fast. */
const FIRST_PAGE_ITEMS = 32
/** Without a limit that fits in a page, this many entries are read in the hope that the range has no more. */
const GUESSED_ITEMS = 100
/** Keep-alive interval. Stores release idle snapshots, and the application may take long over one page. */
const TOUCH_MS = LIMITS.pinnedViewIdleMsMax / 3
/** How long to wait for a free snapshot slot. Most iterators are short-lived. */
const SLOT_WAIT_MS_MAX = 10_000
const SLOT_RETRY_MS = 10

export interface RecordSource {
  readonly client: Client
  readonly keys: KeySpace
  readonly range: KeyRange
  /** If false, concurrent writes may or may not be visible. */
  readonly hasSnapshots: boolean
  /** Called once writes no longer need to wait for this iterator. */
  readonly fixed: (iterator: { fix(): Promise<void> }) => void
}

/** A snapshot or a client. */
interface Readable {
  scan(options: ScanOptions): AsyncIterableIterator<EntryOf>
}

export class RecordIterator<Database> extends AbstractIterator<Database, Uint8Array, Uint8Array> {
  readonly #source: RecordSource
  readonly #reverse: boolean
  readonly #signal: AbortSignal | undefined
  #view: Promise<Readable | EntryOf[]> | undefined
  #snapshot: Snapshot | undefined
  #touching: Timer | undefined
  /** Undefined before the first read and after a seek. */
  #records: AsyncIterator<EntryOf, void> | Iterator<EntryOf, void> | undefined
  #range: KeyRange
  /** Unlike `count`, this is also current during `nextv` and `all`. */
  #returned = 0
  /** Whether the rest is being read by `all`. */
  #isFinal = false

  constructor(db: Database, options: AbstractIteratorOptions<Uint8Array, Uint8Array>, source: RecordSource) {
    super(db, options)
    this.#source = source
    this.#range = source.range
    this.#reverse = options.reverse === true
    this.#signal = options.signal
  }

  /** Takes the snapshot now, so that later writes are invisible. Never rejects; the next read reports any error. */
  async fix(): Promise<void> {
    this.#view ??= this.#openView()
    await this.#view.catch(() => {})
  }

  /** @internal */
  async _all(): Promise<[Uint8Array, Uint8Array][]> {
    this.#isFinal = true
    const entries: [Uint8Array, Uint8Array][] = []
    while (this.count + entries.length < this.limit) {
      const entry = await this._next()
      if (entry === undefined) break
      entries.push(entry)
    }
    return entries
  }

  /** @internal Called by abstract-level, one call at a time. */
  async _next(): Promise<[Uint8Array, Uint8Array] | undefined> {
    try {
      if (this.#records === undefined) {
        const left = this.limit - this.count
        this.#view ??= this.#isFinal || this.limit === 1 ? this.#readAtOnce(left) : this.#openView()
        const view = await this.#view
        this.#records = Array.isArray(view) ? view.values() : this.#read(view, this.#range, left)
      }
      const next = await this.#records.next()
      if (next.done === true || ++this.#returned >= this.limit) await this.#release()
      if (next.done === true) return undefined
      return [asBuffer(this.#source.keys.shown(next.value.key)), asBuffer(next.value.value)]
    } catch (error) {
      throw toLevelError(error)
    }
  }

  /** @internal Never called while `_next` is pending. */
  _seek(target: Uint8Array): void {
    this.#records = undefined
    this.#range = rangeFrom(this.#source.range, this.#source.keys.stored(target), this.#reverse)
  }

  /** @internal */
  async _close(): Promise<void> {
    this.#source.fixed(this)
    await this.#view?.catch(() => {})
    await this.#release()
  }

  async #release(): Promise<void> {
    const snapshot = this.#snapshot
    this.#snapshot = undefined
    this.#view = undefined
    this.#touching?.cancel()
    // A snapshot that cannot be closed expires.
    await snapshot?.close().catch(() => {})
  }

  /** Returns the remaining entries if one request gives them, and otherwise opens a view. */
  async #readAtOnce(left: number): Promise<Readable | EntryOf[]> {
    const { client, hasSnapshots } = this.#source
    const scope = hasSnapshots ? clientScopeOf(client) : undefined
    if (scope === undefined) return await this.#openView()
    const namespace = new KeyPrefix(scope.namespace)
    const limit = left <= LIMITS.scanPageItemsMax ? left : GUESSED_ITEMS
    const entries = await scope.scanAtOnce(namespace.range({ ...this.#scanOptions, ...this.#range, limit }))
    if (entries === undefined || (entries.length === limit && limit < left)) return await this.#openView()
    this.#source.fixed(this)
    return entries.map(namespace.strip)
  }

  get #scanOptions(): ScanOptions {
    return { reverse: this.#reverse, ...(this.#signal === undefined ? {} : { signal: this.#signal }) }
  }

  async #openView(): Promise<Readable> {
    const { client, range, hasSnapshots } = this.#source
    const { start, end } = withoutEmptyBounds(range)
    const isEmpty = this.limit === 0 || (end !== undefined && compareBytes(start, end) >= 0)
    try {
      if (hasSnapshots && !isEmpty) this.#snapshot = await takeSnapshot(client, range, this.#signal)
    } finally {
      this.#source.fixed(this)
    }
    const snapshot = this.#snapshot
    if (snapshot === undefined) return client
    this.#scheduleTouch(snapshot)
    return snapshot
  }

  #scheduleTouch(snapshot: Snapshot): void {
    this.#touching = systemClock.after(TOUCH_MS, () => {
      void touch(snapshot, this.#source.range)
      this.#scheduleTouch(snapshot)
    })
  }

  async *#read(readable: Readable, range: KeyRange, limit: number): AsyncGenerator<EntryOf, void> {
    const options = this.#scanOptions
    const first = Math.min(limit, FIRST_PAGE_ITEMS)
    let count = 0
    let last: Uint8Array | undefined
    for await (const record of readable.scan({ ...options, ...range, limit: first })) {
      count++
      last = record.key
      yield record
    }
    if (last === undefined || count < first || limit === first) return
    yield* readable.scan({ ...options, ...rangeBeyond(range, last, this.#reverse), limit: limit - first })
  }
}

/** The form in which abstract-level expects keys and values. It copies nothing. */
export function asBuffer(bytes: Uint8Array): Uint8Array {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Retries while all snapshot slots are in use. */
async function takeSnapshot(client: Client, range: KeyRange, signal: AbortSignal | undefined): Promise<Snapshot> {
  const options = { ...range, ...(signal === undefined ? {} : { signal }) }
  const untilMs = systemClock.nowMs() + SLOT_WAIT_MS_MAX
  for (;;) {
    try {
      return await client.snapshot(options)
    } catch (error) {
      const isFull = error instanceof FlotillaError && error.code === 'OVERLOADED'
      if (!isFull || systemClock.nowMs() >= untilMs) throw error
    }
    await sleep(awaitedTimers, SLOT_RETRY_MS)
  }
}

/** Keeps the snapshot alive. Errors are ignored, because the next read reports them. */
async function touch(snapshot: Snapshot, { start }: KeyRange): Promise<void> {
  try {
    // A scan may walk over many tombstones, and hundreds of iterators can be due at once.
    if (start.length <= LIMITS.keyBytesMax) await snapshot.get(start.length === 0 ? Uint8Array.of(0) : start)
    else for await (const _ of snapshot.scan({ limit: 1 })) return
  } catch {}
}
