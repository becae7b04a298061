/**
 * The `KvStore` adapter for the discontinued `rocksdb` package, for existing installations. The package has
 * no explicit snapshots, so unbounded iterators stand in for them.
 */

import { assert } from '../../../base/index.ts'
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
import { SEQUENCE_RANGE } from '../../layout.ts'
import { engineError } from '../engine-error.ts'
import type { RocksBatch, RocksDatabase, RocksFactory, RocksIterator } from './legacy-binding.ts'

const CACHE_BYTES = 64 * 1024 * 1024
const WRITE_BUFFER_BYTES = 16 * 1024 * 1024

export async function openLegacyKvStore(factory: RocksFactory, directory: string): Promise<KvStore> {
  const database = factory(directory)
  const options = {
    createIfMissing: true,
    compression: false,
    cacheSize: CACHE_BYTES,
    writeBufferSize: WRITE_BUFFER_BYTES,
  }
  await called<void>('open the database', (done) => database.open(options, done))
  return new LegacyKvStore(database)
}

class LegacyKvStore implements KvStore {
  readonly #database: RocksDatabase

  constructor(database: RocksDatabase) {
    this.#database = database
  }

  getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
    return called('read', (done) => this.#database.getMany(keys, done))
  }

  iterate(range: EngineRange, options: IterateOptions): EngineIterator {
    const iterator = this.#database.iterator({
      gte: range.start,
      lt: range.end,
      reverse: options.reverse,
      values: !options.keysOnly,
      keyAsBuffer: false,
      highWaterMark: options.pageBytes,
    })
    return new RocksCursor(iterator, range, options.pageBytes)
  }

  briefSnapshot(): EngineSnapshot {
    return this.snapshot()
  }

  snapshot(): EngineSnapshot {
    return new RocksSnapshot(this.#database)
  }

  batch(): EngineBatch {
    const batch: RocksBatch = this.#database.batch()
    return {
      put: (key, value) => {
        // The binding accepts only Buffers, and would stringify any other array.
        batch.put(key, Buffer.from(value.buffer, value.byteOffset, value.length))
      },
      delete: (key) => {
        batch.del(key)
      },
      write: () => called<void>('write', (done) => batch.write({ sync: true }, done)),
      discard: async () => {
        batch.clear()
      },
    }
  }

  approximateBytes(range: EngineRange): Promise<number> {
    return called('estimate a size', (done) => this.#database.approximateSize(range.start, range.end, done))
  }

  compact(range: EngineRange): Promise<void> {
    return called<void>('compact a range', (done) => this.#database.compactRange(range.start, range.end, done))
  }

  /** RocksDB flushes its memtable if it overlaps the compacted range, and every batch writes sequence markers. */
  settle(): Promise<void> {
    return this.compact(SEQUENCE_RANGE)
  }

  close(): Promise<void> {
    return called<void>('close the database', (done) => this.#database.close(done))
  }
}

class RocksCursor implements EngineIterator {
  readonly #iterator: RocksIterator
  readonly #range: EngineRange
  readonly #pageBytes: number
  readonly #reverse: boolean
  #ended = false

  constructor(iterator: RocksIterator, range: EngineRange, pageBytes: number, reverse = false) {
    this.#iterator = iterator
    this.#range = range
    this.#pageBytes = pageBytes
    this.#reverse = reverse
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    const page: EngineEntry[] = []
    let bytes = 0
    while (!this.#ended && page.length < itemsMax && bytes <= this.#pageBytes) {
      const entry = await nextEntry(this.#iterator)
      // A snapshot's iterator is unbounded, and a reverse seek may land on the exclusive end.
      if (this.#reverse && entry !== undefined && entry[0] >= this.#range.end) continue
      if (entry === undefined || entry[0] >= this.#range.end || entry[0] < this.#range.start) {
        this.#ended = true
        break
      }
      page.push(entry)
      bytes += entry[0].length + entry[1].length
    }
    return page
  }

  /** RocksDB never skips a block. This binding verifies block checksums only for point reads. */
  async verify(): Promise<void> {}

  close(): Promise<void> {
    return called<void>('close an iterator', (done) => this.#iterator.end(done))
  }
}

class RocksSnapshot implements EngineSnapshot {
  /**
   * An iterator's direction is fixed, so there are two. A write between their creation does not change the view of
   * existing data.
   */
  readonly #forward: RocksIterator
  readonly #backward: RocksIterator
  #isBorrowed = false

  constructor(database: RocksDatabase) {
    this.#forward = database.iterator({ keyAsBuffer: false })
    this.#backward = database.iterator({ keyAsBuffer: false, reverse: true })
  }

  async getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
    assert(!this.#isBorrowed, 'a snapshot has one cursor')
    const values: (Uint8Array | undefined)[] = []
    for (const key of keys) {
      this.#forward.seek(key)
      const entry = await nextEntry(this.#forward)
      values.push(entry !== undefined && entry[0] === key ? entry[1] : undefined)
    }
    return values
  }

  iterate(range: EngineRange, { reverse, pageBytes }: Omit<IterateOptions, 'keysOnly'>): EngineIterator {
    assert(!this.#isBorrowed, 'a snapshot has one cursor')
    this.#isBorrowed = true
    const iterator = reverse ? this.#backward : this.#forward
    iterator.seek(reverse ? range.end : range.start)
    const cursor = new RocksCursor(iterator, range, pageBytes, reverse)
    // The native iterator ends with the snapshot that owns it.
    return {
      next: (itemsMax) => cursor.next(itemsMax),
      verify: () => cursor.verify(),
      close: async () => {
        this.#isBorrowed = false
      },
    }
  }

  async close(): Promise<void> {
    for (const iterator of [this.#forward, this.#backward])
      await called<void>('close a snapshot', (done) => iterator.end(done))
  }
}

function nextEntry(iterator: RocksIterator): Promise<EngineEntry | undefined> {
  return new Promise((resolve, reject) => {
    iterator.next((error, key, value) => {
      if (error) reject(engineError(error, 'iterate'))
      else resolve(key === undefined ? undefined : [key, value ?? Buffer.alloc(0)])
    })
  })
}

function called<T>(
  action: string,
  run: (done: (error: Error | null | undefined, result: T) => void) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    run((error, result) => {
      if (error) reject(engineError(error, action))
      else resolve(result)
    })
  })
}
