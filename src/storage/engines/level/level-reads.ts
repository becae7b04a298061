/**
 * Reads LevelDB without leaving a snapshot registered. The binding takes one for every asynchronous get and every
 * iterator, so gets register at the write gate, and an iterator releases its snapshot as soon as it exists. It then holds
 * its own tables and memtables. This relies on the internals of classic-level, whose version is therefore pinned.
 *
 * A read that is requested while the database is being reopened starts before the next write, so it sees the same data.
 *
 * An iterator skips unreadable blocks, and the binding reports that only when the iterator ends. A scan therefore gives
 * it a limit, so that the read that fills the page also ends it. A reader that stops earlier aborts its iterator and
 * reads once more.
 *
 * The pages' tables are verified after the native iterator has been closed. An open one retains the inputs of every
 * compaction, which can fill a small disk within the second that a check may wait.
 */
import type { AbstractSnapshot } from 'abstract-level'
import type { Iterator } from 'classic-level'
import { assert, isError } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import { ScanPosition } from '../../kv-reads.ts'
import type {
  BriefSnapshot,
  EngineEntry,
  EngineIterator,
  EngineKey,
  EngineRange,
  IterateOptions,
} from '../../kv-store.ts'
import { engineError } from '../engine-error.ts'
import type { Coordinator } from './coordinator.ts'
import type { Level, LevelHandle } from './level-handle.ts'
import type { ReadCheck } from './read-verifier.ts'
import type { ScannedRange } from './verified-table.ts'

type NativeIterator = Iterator<Level, string, Uint8Array>

interface IteratorHooks {
  _nextv(itemsMax: number): Promise<EngineEntry[]>
}

/** The binding truncates a limit to 32 bits. */
const LIMIT_MAX = 2 ** 31 - 1

export class LevelReads {
  readonly #handle: LevelHandle
  readonly #level: Level
  readonly #coordinator: Coordinator
  readonly #iterators = new Set<LevelIterator>()
  readonly #onClosed = (iterator: LevelIterator): void => {
    if (this.#iterators.delete(iterator)) this.#handle.release()
  }

  constructor(handle: LevelHandle, coordinator: Coordinator) {
    this.#handle = handle
    this.#level = handle.level
    this.#coordinator = coordinator
  }

  async getMany(
    keys: readonly EngineKey[],
    check: ReadCheck | undefined,
    snapshot?: AbstractSnapshot,
  ): Promise<(Uint8Array | undefined)[]> {
    // A snapshot holds the handle already.
    const admitted = snapshot === undefined ? this.#handle.acquire() : undefined
    if (admitted !== undefined) await admitted
    const endRead = this.#coordinator.beginRead()
    let values: (Uint8Array | undefined)[] | DataStoreError
    try {
      const wanted = keys as EngineKey[]
      values = await (snapshot === undefined ? this.#level.getMany(wanted) : this.#level.getMany(wanted, { snapshot }))
    } catch (error) {
      values = engineError(error, 'read')
    } finally {
      endRead()
      if (snapshot === undefined) this.#handle.release()
    }
    // LevelDB reports a corrupt index as an I/O error, which would stop the store instead of a replica.
    if (check !== undefined) await check(keys, values instanceof DataStoreError ? 'failed' : values)
    if (values instanceof DataStoreError) throw values
    return values
  }

  briefSnapshot(check: ReadCheck | undefined): BriefSnapshot {
    const admitted = this.#handle.acquire()
    if (admitted === undefined) return this.#briefSnapshot(check)
    const opening = admitted.then(() => this.#briefSnapshot(check))
    return { getMany: async (keys) => (await opening).getMany(keys), close: closerOf(opening) }
  }

  #briefSnapshot(check: ReadCheck | undefined): BriefSnapshot {
    const snapshot = this.#level.snapshot()
    const endRead = this.#coordinator.beginRead()
    return {
      getMany: (keys) => this.getMany(keys, check, snapshot),
      close: () =>
        snapshot.close().finally(() => {
          endRead()
          this.#handle.release()
        }),
    }
  }

  iterate(range: EngineRange, options: IterateOptions, check: ReadCheck | undefined): EngineIterator {
    const admitted = this.#handle.acquire()
    if (admitted === undefined) return this.#iterate(range, options, check)
    const opening = admitted.then(() => this.#iterate(range, options, check))
    return {
      next: async (itemsMax) => (await opening).next(itemsMax),
      verify: async () => (await opening).verify(),
      close: closerOf(opening),
    }
  }

  #iterate(range: EngineRange, options: IterateOptions, check: ReadCheck | undefined): EngineIterator {
    const stop = new StopSignal()
    const native = this.#openDetached(range, options, stop)
    const iterator = new LevelIterator(native, stop, range, options, check, this.#onClosed)
    this.#iterators.add(iterator)
    return iterator
  }

  #openDetached(range: EngineRange, options: IterateOptions, signal: StopSignal): NativeIterator {
    const endRead = this.#coordinator.beginRead()
    let snapshot: AbstractSnapshot | undefined
    try {
      snapshot = this.#level.snapshot()
      return this.#level.iterator<string, Uint8Array>({
        gte: range.start,
        lt: range.end,
        reverse: options.reverse,
        values: !options.keysOnly,
        highWaterMarkBytes: options.pageBytes,
        limit: limitOf(options),
        snapshot,
        signal: signal as unknown as AbortSignal,
      })
    } finally {
      // This releases the native snapshot synchronously, and cannot fail.
      void snapshot?.close()
      endRead()
    }
  }

  /** Closes the iterators, and then the database, which would close them without waiting for their reads. */
  async close(): Promise<void> {
    while (this.#iterators.size > 0) await Promise.all([...this.#iterators].map((iterator) => iterator.close()))
    await this.#level.close()
  }
}

/**
 * Returns the keys that the range would have if its undecodable blocks were excised. Every writer must be excluded.
 *
 * A seek decodes a block in each level, even one outside the range. LevelDB skips it if that fails, and the binding then
 * rejects the read that ends the iterator. Reading one key at a time loses none with that read.
 */
export async function survivingKeys(level: Level, { start, end }: EngineRange): Promise<EngineKey[]> {
  const iterator = level.keys({ gte: start, lt: end })
  const keys: EngineKey[] = []
  try {
    for (let page = await iterator.nextv(1); page.length > 0; page = await iterator.nextv(1)) keys.push(...page)
  } catch (error) {
    if (!(isError(error) && 'code' in error && error.code === 'LEVEL_CORRUPTION')) throw error
  } finally {
    await iterator.close()
  }
  return keys
}

/** The reader's other calls report a failure to open. */
function closerOf(opening: Promise<{ close(): Promise<void> }>): () => Promise<void> {
  const opened = opening.catch(() => undefined)
  return async () => (await opened)?.close()
}

/** The part of an `AbortSignal` that the binding uses. A real one adds a tenth to the cost of a short scan. */
class StopSignal {
  #listener: (() => void) | undefined

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listener = listener
  }

  removeEventListener(): void {
    this.#listener = undefined
  }

  abort(): void {
    this.#listener?.()
  }
}

function limitOf({ limit }: IterateOptions): number {
  return limit !== undefined && limit < LIMIT_MAX ? limit : Number.POSITIVE_INFINITY
}

/**
 * Reads through the `_nextv` hook, because the public method rejects a closed snapshot. The hook has no guard: the binding
 * aborts the process if an iterator is closed during a read, or read after it was closed.
 */
class LevelIterator implements EngineIterator {
  readonly #iterator: NativeIterator
  readonly #stop: StopSignal
  readonly #position: ScanPosition
  readonly #range: ScannedRange
  readonly #check: ReadCheck | undefined
  readonly #onClosed: (iterator: LevelIterator) => void
  readonly #checksEachPage: boolean
  /** The ranges of the pages whose tables have not been verified. */
  readonly #unchecked: ScannedRange[] = []
  #reading: Promise<EngineEntry[]> | undefined
  /** Set once the native iterator is no longer needed. */
  #released: Promise<void> | undefined
  /** The entries left until the native iterator's limit. */
  #remaining: number
  #isClosed = false

  constructor(
    iterator: NativeIterator,
    stop: StopSignal,
    range: EngineRange,
    options: IterateOptions,
    check: ReadCheck | undefined,
    onClosed: (iterator: LevelIterator) => void,
  ) {
    this.#iterator = iterator
    this.#stop = stop
    this.#position = new ScanPosition(range, options.reverse)
    this.#range = { start: range.start, end: range.end, reverse: options.reverse }
    this.#remaining = limitOf(options)
    this.#checksEachPage = options.checksEachPage === true
    this.#check = check
    this.#onClosed = onClosed
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    assert(this.#remaining > 0, 'an iterator is not read past its limit, which would look like the end of its range')
    // Asking for more than the limit ends the iterator within this read, so `verify` needs no trip to the thread pool.
    const page = await this.#read(itemsMax < this.#remaining ? itemsMax : this.#remaining + 1)
    this.#remaining -= page.length
    const { start, end } = this.#position.advance(page)
    this.#unchecked.push({ start, end, reverse: this.#range.reverse === true })
    if (page.length === 0) await this.#finish()
    else if (this.#checksEachPage) await this.#checkPages()
    return page
  }

  async #finish(): Promise<void> {
    await Promise.all([this.#release(), this.#checkPages()])
  }

  /** After a failure the pages remain, so that a later call fails too. */
  async #checkPages(): Promise<void> {
    if (this.#unchecked.length > 0) await this.#check?.(this.#unchecked)
    this.#unchecked.length = 0
  }

  async #read(itemsMax: number): Promise<EngineEntry[]> {
    assert(this.#reading === undefined, 'an iterator has one read at a time')
    if (this.#isClosed) throw new DataStoreError('CLOSED', 'the iterator is closed')
    if (this.#released !== undefined) return []
    try {
      this.#reading = (this.#iterator as unknown as IteratorHooks)._nextv(itemsMax)
      return await this.#reading
    } catch (error) {
      if (isError(error) && 'code' in error && error.code === 'LEVEL_ABORTED') return []
      const failure = engineError(error, 'iterate')
      // As for a get. LevelDB reports a skipped block late, so it can be anywhere in the range.
      if (failure.code === 'IO_ERROR') await this.#check?.([this.#range], 'failed')
      throw failure
    } finally {
      this.#reading = undefined
    }
  }

  /**
   * LevelDB skips unreadable blocks, and the binding reports them only when an iterator ends. Seeking to the end would
   * walk over all tombstones at the end of the engine. An aborted iterator ends in place.
   */
  async verify(): Promise<void> {
    this.#stop.abort()
    await this.#read(1)
    await this.#finish()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#reading !== undefined) await Promise.allSettled([this.#reading])
    this.#onClosed(this)
    await this.#release()
  }

  #release(): Promise<void> {
    this.#released ??= this.#iterator.close()
    return this.#released
  }
}
