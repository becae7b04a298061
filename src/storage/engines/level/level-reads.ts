/**
 * Reads LevelDB without leaving a snapshot registered. The binding takes one for every asynchronous get and every
 * iterator, so gets register at the write gate, and an iterator releases its snapshot as soon as it exists. It then holds
 * its own tables and memtables. This relies on the internals of classic-level, whose version is therefore pinned.
 */
import type { AbstractSnapshot } from 'abstract-level'
import type { ClassicLevel, Iterator } from 'classic-level'
import { assert, isError } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import type {
  BriefSnapshot,
  EngineEntry,
  EngineIterator,
  EngineKey,
  EngineRange,
  IterateOptions,
} from '../../kv-store.ts'
import { engineError } from '../engine-error.ts'
import { ScanPosition } from '../scan-position.ts'
import type { Coordinator } from './coordinator.ts'
import type { ReadCheck } from './read-verifier.ts'

export type Level = ClassicLevel<string, Uint8Array>

type NativeIterator = Iterator<Level, string, Uint8Array>

interface IteratorHooks {
  _nextv(itemsMax: number): Promise<EngineEntry[]>
}

export class LevelReads {
  readonly #level: Level
  readonly #coordinator: Coordinator
  readonly #iterators = new Set<LevelIterator>()

  constructor(level: Level, coordinator: Coordinator) {
    this.#level = level
    this.#coordinator = coordinator
  }

  async getMany(
    keys: readonly EngineKey[],
    check: ReadCheck | undefined,
    snapshot?: AbstractSnapshot,
  ): Promise<(Uint8Array | undefined)[]> {
    const endRead = this.#coordinator.beginRead()
    let values: (Uint8Array | undefined)[]
    try {
      const wanted = keys as EngineKey[]
      values = await (snapshot === undefined ? this.#level.getMany(wanted) : this.#level.getMany(wanted, { snapshot }))
    } catch (error) {
      throw engineError(error, 'read')
    } finally {
      endRead()
    }
    if (check !== undefined) await check(keys.map((key) => ({ start: key, end: `${key}\0` })))
    return values
  }

  briefSnapshot(check: ReadCheck | undefined): BriefSnapshot {
    const snapshot = this.#level.snapshot()
    const endRead = this.#coordinator.beginRead()
    return { getMany: (keys) => this.getMany(keys, check, snapshot), close: () => snapshot.close().finally(endRead) }
  }

  iterate(range: EngineRange, options: IterateOptions, check: ReadCheck | undefined): EngineIterator {
    const stop = new AbortController()
    const native = this.#openDetached(range, options, stop.signal)
    return new LevelIterator(native, stop, new ScanPosition(range, options.reverse), check, this.#iterators)
  }

  #openDetached(range: EngineRange, options: IterateOptions, signal: AbortSignal): NativeIterator {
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
        snapshot,
        signal,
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
 * Reads through the `_nextv` hook, because the public method rejects a closed snapshot. The hook has no guard: the binding
 * aborts the process if an iterator is closed during a read, or read after it was closed.
 */
class LevelIterator implements EngineIterator {
  readonly #iterator: NativeIterator
  readonly #stop: AbortController
  readonly #position: ScanPosition
  readonly #check: ReadCheck | undefined
  readonly #open: Set<LevelIterator>
  #reading: Promise<EngineEntry[]> | undefined
  #isClosed = false

  /** The iterator is a member of `open` until it is closed. */
  constructor(
    iterator: NativeIterator,
    stop: AbortController,
    position: ScanPosition,
    check: ReadCheck | undefined,
    open: Set<LevelIterator>,
  ) {
    this.#iterator = iterator
    this.#stop = stop
    this.#position = position
    this.#check = check
    this.#open = open.add(this)
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    const page = await this.#read(itemsMax)
    if (this.#check !== undefined) await this.#check([this.#position.advance(page)])
    return page
  }

  async #read(itemsMax: number): Promise<EngineEntry[]> {
    assert(this.#reading === undefined, 'an iterator has one read at a time')
    if (this.#isClosed) throw new DataStoreError('CLOSED', 'the iterator is closed')
    try {
      this.#reading = (this.#iterator as unknown as IteratorHooks)._nextv(itemsMax)
      return await this.#reading
    } catch (error) {
      if (isError(error) && 'code' in error && error.code === 'LEVEL_ABORTED') return []
      throw engineError(error, 'iterate')
    } finally {
      this.#reading = undefined
    }
  }

  /**
   * LevelDB skips unreadable blocks, and the binding reports them only when an iterator ends. Seeking to the end would
   * walk over all tombstones at the end of the engine. An aborted iterator ends in place.
   */
  async verify(): Promise<void> {
    // Without a reason, `abort` captures a stack trace.
    this.#stop.abort('verify')
    await this.#read(1)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#reading !== undefined) await Promise.allSettled([this.#reading])
    this.#open.delete(this)
    await this.#iterator.close()
  }
}
