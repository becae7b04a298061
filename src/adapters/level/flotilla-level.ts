import { readdir } from 'node:fs/promises'
import path from 'node:path'
import {
  type AbstractBatchOperation,
  type AbstractBatchOptions,
  type AbstractChainedBatch,
  type AbstractDatabaseOptions,
  type AbstractIteratorOptions,
  AbstractLevel,
} from 'abstract-level'
import { isBytes, LIMITS, present, utf8Encode } from '../../base/index.ts'
import type { Client } from '../../client/index.ts'
import { openStore } from '../../embed/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { uniqueName } from '../../system/index.ts'
import { type Bounds, type KeyRange, KeySpace, withoutEmptyBounds } from './key-space.ts'
import { toLevelError } from './level-error.ts'
import { asBuffer, RecordIterator } from './record-iterator.ts'

/** Present in every LevelDB directory. A store keeps its own engine in a subdirectory. */
const LEVELDB_FILE = 'CURRENT'

/** Options of `FlotillaLevel`, in addition to those of abstract-level. */
export interface FlotillaLevelOptions<K = string, V = string> extends AbstractDatabaseOptions<K, V> {
  /** The prefix of all stored keys. Defaults to `level/`. With an empty prefix, the empty key is rejected. */
  readonly prefix?: string | Uint8Array | undefined
  /** The default for batches. Defaults to true, which rejects a batch that is too large to be atomic. */
  readonly atomic?: boolean | undefined
  /**
   * Whether iterators read from a snapshot. Defaults to true. With false, they read live data, survive store restarts
   * and never delay writes.
   */
  readonly snapshots?: boolean | undefined
  /** Whether closing the database also closes the client passed to it. */
  readonly closeClient?: boolean | undefined
}

export interface LevelBatchOptions<K, V> extends AbstractBatchOptions<K, V> {
  /** With false, the batch may have any size, but may be partially applied if it rejects. */
  readonly atomic?: boolean | undefined
}

const PREFIX_DEFAULT = 'level/'

/** A batch operation after abstract-level has encoded it. */
interface EncodedOperation {
  readonly type: 'put' | 'del'
  readonly key: Uint8Array
  readonly value?: Uint8Array
}

type WriteOperation =
  | { readonly op: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly op: 'delete'; readonly key: Uint8Array }

/**
 * Writes the batches sequentially, so that the last operation on a key wins. Rejects at the first failure, with the
 * number of operations written.
 */
async function writeParts(
  client: Client,
  parts: Iterable<readonly WriteOperation[]> | AsyncIterable<readonly WriteOperation[]>,
): Promise<void> {
  let written = 0
  try {
    for await (const part of parts) {
      const results = await client.batch(part)
      written += results.filter(({ ok }) => ok).length
      for (const result of results) if (!result.ok) throw result.error
    }
  } catch (error) {
    if (!(error instanceof FlotillaError) || written === 0) throw error
    const message = `${error.message}; ${written} operations were written before`
    throw new FlotillaError({ ...error, message, outcome: 'unknown', retryable: false }, { cause: error })
  }
}

/** Splits a large non-atomic write into batches within the client's limits, and preserves the order of operations. */
function* partsOf(operations: readonly WriteOperation[]): Generator<readonly WriteOperation[]> {
  let part: WriteOperation[] = []
  let bytes = 0
  for (const operation of operations) {
    const size = operation.key.length + (operation.op === 'put' ? operation.value.length : 0)
    if (part.length === LIMITS.batchOpsMax || (part.length > 0 && bytes + size > LIMITS.batchBytesMax)) {
      yield part
      part = []
      bytes = 0
    }
    part.push(operation)
    bytes += size
  }
  if (part.length > 0) yield part
}

/** Scans a range and yields batches that delete its keys. */
async function* deletesOf(
  client: Client,
  range: KeyRange & { readonly reverse: boolean; readonly limit: number },
): AsyncGenerator<readonly WriteOperation[]> {
  let part: WriteOperation[] = []
  for await (const key of client.keys(range)) {
    part.push({ op: 'delete', key })
    // The byte limit needs no check, because a full batch of maximum-length keys fits.
    if (part.length < LIMITS.batchOpsMax) continue
    yield part
    part = []
  }
  if (part.length > 0) yield part
}

interface OpenOptions {
  readonly createIfMissing?: boolean | undefined
  readonly errorIfExists?: boolean | undefined
}

/**
 * Opens the embedded store of a database that was given a directory.
 *
 * Honours `createIfMissing` and `errorIfExists`. Splits are disabled, so every batch stays within one shard.
 */
async function openDirectory(dir: string, options: OpenOptions): Promise<Client> {
  const files = await filesIn(dir)
  // Opening it as a new, empty store would look like data loss.
  if (files.includes(LEVELDB_FILE))
    throw new Error(`${dir} contains a level database, which must be copied: see docs/guides/level.md`)
  if (files.length === 0 && options.createIfMissing === false) throw new Error(`${dir} does not exist, or is empty`)
  if (files.length > 0 && options.errorIfExists === true) throw new Error(`${dir} exists`)
  return await openStore(dir, { splits: false })
}

async function filesIn(dir: string): Promise<readonly string[]> {
  try {
    return await readdir(dir)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

/**
 * An `abstract-level` database stored in Flotilla. The base class validates and encodes; the methods that start with
 * `_` are its hooks, and receive bytes.
 * @example
 * const db = new FlotillaLevel('./data')
 * await db.put('ada', 'Lovelace')
 */
export class FlotillaLevel<KDefault = string, VDefault = string> extends AbstractLevel<Uint8Array, KDefault, VDefault> {
  /** Holds the prefix. A property named `prefix` would be misread by sublevels. */
  readonly #keys: KeySpace
  readonly #place: string | Client
  readonly #atomic: boolean
  readonly #closeClient: boolean
  /** Undefined while the database is not open. */
  #client: Client | undefined
  readonly #pending = new Set<Promise<unknown>>()
  readonly #hasSnapshots: boolean
  /** Iterators that must take their snapshot before the next write. */
  readonly #awaitingSnapshot = new Set<{ fix(): Promise<void> }>()

  /** `place` is a client, or a directory in which the database opens its own store. */
  constructor(place: string | Client, options?: FlotillaLevelOptions<KDefault, VDefault>) {
    checkPlace(place)
    const { prefix = PREFIX_DEFAULT, atomic, snapshots, closeClient, ...rest } = options ?? {}
    checkPrefix(prefix)
    const isDirectory = typeof place === 'string'
    super(
      {
        // From a view, abstract-level decodes text with a `TextDecoder` that drops a leading U+FEFF.
        encodings: { buffer: true },
        implicitSnapshots: snapshots !== false,
        explicitSnapshots: false,
        has: true,
        createIfMissing: isDirectory,
        errorIfExists: isDirectory,
        signals: { iterators: true },
      },
      rest,
    )
    this.#keys = new KeySpace(typeof prefix === 'string' ? utf8Encode(prefix) : prefix)
    this.#place = typeof place === 'string' ? path.resolve(place) : place
    // Only an explicit `false` weakens a guarantee.
    this.#atomic = atomic !== false
    this.#hasSnapshots = snapshots !== false
    this.#closeClient = closeClient === true || isDirectory
  }

  override batch(): AbstractChainedBatch<this, KDefault, VDefault>
  override batch<K = KDefault, V = VDefault>(
    operations: AbstractBatchOperation<this, K, V>[],
    options?: LevelBatchOptions<K, V>,
  ): Promise<void>
  override batch<K, V>(...all: [AbstractBatchOperation<this, K, V>[]?, LevelBatchOptions<K, V>?]) {
    return Reflect.apply(super.batch, this, all)
  }

  /** @internal */
  async _open(options: OpenOptions): Promise<void> {
    try {
      this.#client = typeof this.#place === 'string' ? await openDirectory(this.#place, options) : this.#place
    } catch (error) {
      throw toLevelError(error)
    }
  }

  /** @internal Waits for pending operations, as other level databases do. */
  async _close(): Promise<void> {
    await Promise.allSettled(this.#pending)
    if (this.#closeClient) await this.#client?.close()
    this.#client = undefined
  }

  /** @internal */
  async _get(key: Uint8Array): Promise<Uint8Array | undefined> {
    const value = await this.#run((client) => client.get(this.#keys.stored(key)))
    return value && asBuffer(value)
  }

  /** @internal */
  async _getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const stored = keys.map((key) => this.#keys.stored(key))
    const values = await this.#run((client) => getAll(client, stored))
    return values.map((value) => value && asBuffer(value))
  }

  /** @internal */
  async _has(key: Uint8Array): Promise<boolean> {
    return (await this._get(key)) !== undefined
  }

  /** @internal */
  async _hasMany(keys: readonly Uint8Array[]): Promise<boolean[]> {
    return (await this._getMany(keys)).map((value) => value !== undefined)
  }

  /** @internal */
  async _put(key: Uint8Array, value: Uint8Array): Promise<void> {
    await this.#write((client) => client.put(this.#keys.stored(key), value))
  }

  /** @internal */
  async _del(key: Uint8Array): Promise<void> {
    await this.#write((client) => client.del(this.#keys.stored(key)))
  }

  /** @internal */
  async _batch(
    operations: readonly EncodedOperation[],
    { atomic }: { readonly atomic?: boolean | undefined },
  ): Promise<void> {
    const writes = operations.map(({ type, key, value }): WriteOperation => {
      const stored = this.#keys.stored(key)
      return type === 'del' ? { op: 'delete', key: stored } : { op: 'put', key: stored, value: present(value, 'value') }
    })
    await this.#write<unknown>((client) =>
      (atomic ?? this.#atomic) !== false ? client.batch(writes, { atomic: true }) : writeParts(client, partsOf(writes)),
    )
  }

  /** @internal Not atomic. */
  async _clear(options: Bounds & { readonly reverse: boolean; readonly limit: number }): Promise<void> {
    const { reverse, limit } = options
    const range = this.#keys.range(options)
    if (limit < 0 || limit === Number.POSITIVE_INFINITY)
      await this.#write((client) => client.deleteRange(withoutEmptyBounds(range)))
    // A range delete only ascends, and costs more than one batch does.
    else if (!reverse && limit > LIMITS.batchOpsMax && limit <= LIMITS.rangeDeleteLimitMax)
      await this.#write((client) =>
        client.deleteRange({ ...withoutEmptyBounds(range), limit, idempotencyKey: uniqueName() }),
      )
    else await this.#write((client) => writeParts(client, deletesOf(client, { ...range, reverse, limit })))
  }

  /** @internal */
  _iterator(options: AbstractIteratorOptions<Uint8Array, Uint8Array>): RecordIterator<this> {
    const client = present(this.#client, 'the client of an open database')
    const iterator = new RecordIterator<this>(this, options, {
      client,
      keys: this.#keys,
      range: this.#keys.range(options),
      hasSnapshots: this.#hasSnapshots,
      fixed: (fixed) => this.#awaitingSnapshot.delete(fixed),
    })
    if (this.#hasSnapshots) this.#awaitingSnapshot.add(iterator)
    return iterator
  }

  #write<T>(request: (client: Client) => Promise<T>): Promise<T> {
    if (this.#awaitingSnapshot.size === 0) return this.#run(request)
    return this.#run(async (client) => {
      await Promise.all([...this.#awaitingSnapshot].map((iterator) => iterator.fix()))
      return await request(client)
    })
  }

  async #run<T>(request: (client: Client) => Promise<T>): Promise<T> {
    const pending = request(present(this.#client, 'the client of an open database'))
    this.#pending.add(pending)
    try {
      return await pending
    } catch (error) {
      throw toLevelError(error)
    } finally {
      this.#pending.delete(pending)
    }
  }
}

/** Also rejects a cluster URL, which would otherwise be used as a directory name. */
function checkPlace(place: string | Client): void {
  if (typeof place === 'string' && /^\w+:\/\//.test(place)) {
    throw new TypeError(`${place.slice(0, 8)}… is a URL, not a directory; pass the client that connect() returns`)
  }
  if (typeof place === 'string' ? place === '' : typeof place?.getEntry !== 'function') {
    throw new TypeError('The first argument must be a directory or a Flotilla client')
  }
}

/** Other types would make distinct prefixes collide. */
function checkPrefix(prefix: string | Uint8Array): void {
  if (typeof prefix !== 'string' && !isBytes(prefix))
    throw new TypeError("The option 'prefix' must be a string or a Uint8Array")
}

/** Bisects the keys until each request fits the limits on count and response size. */
async function getAll(client: Client, keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
  if (keys.length <= LIMITS.batchOpsMax) {
    try {
      return await client.getMany(keys)
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.code !== 'BATCH_TOO_LARGE' || keys.length === 1) throw error
    }
  }
  const middle = Math.ceil(keys.length / 2)
  return [...(await getAll(client, keys.slice(0, middle))), ...(await getAll(client, keys.slice(middle)))]
}
