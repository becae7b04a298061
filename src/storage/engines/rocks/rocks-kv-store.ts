/**
 * The `KvStore` adapter for `rocksdb-native`. The binding cannot share a database with worker threads, so Raft
 * snapshots are encoded on the main thread. Its I/O runs on the libuv thread pool.
 */

import { EMPTY_BYTES } from '../../../base/index.ts'
import { ScanPosition } from '../../kv-reads.ts'
import type {
  EngineBatch,
  EngineEntry,
  EngineIterator,
  EngineKey,
  EngineRange,
  EngineSnapshot,
  IterateOptions,
  KvStore,
} from '../../kv-store.ts'
import { SerialQueues } from '../serial-queues.ts'
import { GUARD_COLUMN_FAMILY, type RocksConstructor, type RocksSession, rocksError } from './binding.ts'

const OPTIONS = {
  columnFamilies: [GUARD_COLUMN_FAMILY],
  writeBufferSize: 16 * 1024 * 1024,
  maxBackgroundJobs: 2,
  maxOpenFiles: 1_000,
  // The binding's block cache is small, which pinned indexes would fill.
  tableCacheIndexAndFilterBlocks: false,
}

/** An undefined value is a deletion. */
type Changes = Map<EngineKey, Uint8Array | undefined>

export class RocksKvStore implements KvStore {
  readonly #database: RocksSession
  readonly #iterators = new Set<RocksIterator>()
  readonly #largeReads = new SerialQueues(2)
  /** Each batch is synced before the next is written. After a failure, all later writes fail too. */
  #lastWrite = Promise.resolve()

  private constructor(database: RocksSession) {
    this.#database = database
  }

  static async open(Database: RocksConstructor, directory: string): Promise<RocksKvStore> {
    const database = new Database(directory, OPTIONS)
    await attempt('open the database', () => database.ready())
    return new RocksKvStore(database)
  }

  getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
    return attempt('read', () => read(this.#database, keys))
  }

  iterate(range: EngineRange, options: IterateOptions): EngineIterator {
    return this.#iterate(this.#database, range, options)
  }

  briefSnapshot(): EngineSnapshot {
    return this.snapshot()
  }

  snapshot(): EngineSnapshot {
    const snapshot = this.#database.snapshot()
    return {
      getMany: (keys) => attempt('read', () => read(snapshot, keys)),
      iterate: (range, { reverse, pageBytes }) =>
        this.#iterate(snapshot, range, { reverse, pageBytes, keysOnly: false }),
      close: () => snapshot.close(),
    }
  }

  batch(): EngineBatch {
    const changes: Changes = new Map()
    return {
      put: (key, value) => void changes.set(key, Buffer.from(value)),
      delete: (key) => void changes.set(key, undefined),
      write: () => {
        this.#lastWrite = this.#lastWrite.then(() => attempt('write', () => this.#write(changes)))
        return this.#lastWrite
      },
      discard: async () => changes.clear(),
    }
  }

  approximateBytes(range: EngineRange): Promise<number> {
    // RocksDB's estimate underflows for an inverted range.
    if (range.end <= range.start) return Promise.resolve(0)
    return attempt('estimate a size', () => this.#database.approximateSize(range.start, range.end))
  }

  compact(range: EngineRange): Promise<void> {
    return attempt('compact a range', () => this.#database.compactRange(range.start, range.end))
  }

  settle(): Promise<void> {
    return attempt('write a table', () => this.#database.flush())
  }

  async close(): Promise<void> {
    // A failed write has been reported to its caller.
    await Promise.allSettled([this.#lastWrite, ...[...this.#iterators].map((iterator) => iterator.close())])
    await attempt('close the database', () => this.#database.close())
  }

  #iterate(session: RocksSession, range: EngineRange, options: IterateOptions): EngineIterator {
    const iterator: RocksIterator = new RocksIterator(session, range, options, this.#largeReads, () =>
      this.#iterators.delete(iterator),
    )
    this.#iterators.add(iterator)
    return iterator
  }

  async #write(changes: Changes): Promise<void> {
    if (changes.size === 0) return
    const batch = this.#database.write({ capacity: changes.size, autoDestroy: true, sync: true })
    for (const [key, value] of changes) {
      if (value === undefined) batch.tryDelete(key)
      else batch.tryPut(key, value)
    }
    await batch.flush()
  }
}

async function read(session: RocksSession, keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
  if (keys.length === 0) return []
  // Without a snapshot, the read could see a write that is submitted after it.
  const snapshot = session.snapshot()
  try {
    const batch = snapshot.read({ capacity: keys.length, autoDestroy: true })
    const values = Promise.all(keys.map((key) => batch.get(key)))
    batch.tryFlush()
    return (await values).map((value) => value ?? undefined)
  } finally {
    await snapshot.close()
  }
}

async function attempt<T>(action: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run()
  } catch (error) {
    throw rocksError(error, action)
  }
}

const FIRST_RECORDS = 4
const RECORDS_MAX = 64
const KEYS_MAX = 1_024

/**
 * Reads pages from `rocksdb-native`. Its streams read ahead by count, whatever the size of the values, so each read uses
 * a stream of its own, with a limit that follows the sizes seen so far.
 */
class RocksIterator implements EngineIterator {
  readonly #snapshot: RocksSession
  readonly #position: ScanPosition
  readonly #options: IterateOptions
  readonly #largeReads: SerialQueues
  readonly #onClosed: () => void
  #recordsPerRead = FIRST_RECORDS
  #hasEnded = false

  /** `largeReads` bounds the memory used when scans move from small values to large ones. */
  constructor(
    session: RocksSession,
    range: EngineRange,
    options: IterateOptions,
    largeReads: SerialQueues,
    onClosed: () => void,
  ) {
    // The binding opens its iterators later, on another thread. The snapshot fixes the view now.
    this.#snapshot = session.snapshot()
    this.#position = new ScanPosition(range, options.reverse)
    this.#options = options
    this.#largeReads = largeReads
    this.#onClosed = onClosed
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    const { keysOnly, pageBytes } = this.#options
    const page: EngineEntry[] = []
    let bytes = 0
    while (!this.#hasEnded && page.length < itemsMax && bytes <= pageBytes) {
      const limit = Math.min(itemsMax - page.length, keysOnly ? KEYS_MAX : this.#recordsPerRead)
      const isSmall = keysOnly || limit <= FIRST_RECORDS
      const records = await (isSmall ? this.#read(limit) : this.#largeReads.run(() => this.#read(limit)))
      let largest = 1
      let taken = 0
      for (; taken < records.length && bytes <= pageBytes; taken++) {
        const record = records[taken] as EngineEntry
        page.push(record)
        bytes += record[0].length + record[1].length
        largest = Math.max(largest, record[1].length)
      }
      this.#position.advance(page)
      this.#hasEnded = taken === records.length && taken < limit
      this.#recordsPerRead = Math.min(RECORDS_MAX, 1 + Math.floor(pageBytes / largest))
    }
    return page
  }

  /** RocksDB never skips a corrupt block: `next` fails there. */
  async verify(): Promise<void> {}

  close(): Promise<void> {
    this.#onClosed()
    return this.#snapshot.close()
  }

  async #read(limit: number): Promise<EngineEntry[]> {
    const { reverse, keysOnly } = this.#options
    try {
      const records = await this.#stream(limit, reverse, !keysOnly)
      // The binding discards the error of a reverse seek, and reports an empty range.
      if (reverse && records.length === 0 && (await this.#stream(1, false, false)).length > 0)
        throw new Error('a reverse scan starts in a corrupted block')
      return records
    } catch (error) {
      throw rocksError(error, 'iterate')
    }
  }

  #stream(limit: number, reverse: boolean, values: boolean): Promise<EngineEntry[]> {
    const { start, end } = this.#position.remaining
    // With spare capacity, the stream ends after one native read.
    const stream = this.#snapshot.iterator({ gte: start, lt: end, reverse, values, limit, capacity: limit + 1 })
    const records: EngineEntry[] = []
    return new Promise((resolve, reject) => {
      stream.on('data', ({ key, value }) => records.push([key.toString(), value ?? EMPTY_BYTES]))
      stream.on('end', () => resolve(records))
      stream.on('error', reject)
    })
  }
}
