/**
 * Fills the engine of a new data directory with records in key order, without a log or an overlay.
 *
 * Tables that do not overlap need no compaction. A flush of the data store would put state records and expiry index
 * entries, which sort before and after all records, into every table. The loader therefore writes the index entries to
 * tables of their own, and the state records last.
 *
 * Nothing is consistent until `finish` resolves, so the directory must be an `UnfinishedDirectory`.
 */
import { EMPTY_BYTES } from '../../base/index.ts'
import { expiryOf, expiryRowKey } from '../data-keys.ts'
import type { DataKey } from '../data-store.ts'
import { BatchSequence } from '../integrity/batch-sequence.ts'
import type { EngineBatch, EngineKey, KvStore } from '../kv-store.ts'
import { engineKey, stateKey } from '../layout.ts'
import type { GroupId } from '../log-store.ts'
import { type EngineOptions, openChecksummedEngine } from './open-data-store.ts'

/** Each batch is synced, and the next one is filled meanwhile. */
const BATCH_BYTES = 4 * 1024 * 1024
/** The memory for expiry index entries that are not written yet. */
const INDEX_BYTES = 32 * 1024 * 1024
/** The approximate memory of a row, besides its key and value. */
const ROW_BYTES = 48

/** Its methods reject with DataStoreError. Calls must not overlap. */
export class BulkLoader {
  readonly #kv: KvStore
  #batch: EngineBatch | undefined
  #batchBytes = 0
  #writing: Promise<void> | undefined
  #index: EngineKey[] = []
  #indexBytes = 0

  private constructor(kv: KvStore) {
    this.#kv = kv
  }

  static async open(options: EngineOptions): Promise<BulkLoader> {
    return new BulkLoader(await openChecksummedEngine(options))
  }

  /** Copies the record. Call `drain` after about a megabyte. */
  put(key: DataKey, record: Uint8Array): void {
    this.#add(engineKey(key), record)
    const dueMs = expiryOf(key, record)
    if (dueMs === undefined) return
    const entry = engineKey(expiryRowKey(dueMs, key))
    this.#index.push(entry)
    this.#indexBytes += ROW_BYTES + entry.length
  }

  /** Starts the writes that are due, and resolves when more records may follow. */
  async drain(): Promise<void> {
    if (this.#indexBytes >= INDEX_BYTES) await this.#writeIndex()
    else if (this.#batchBytes >= BATCH_BYTES) await this.#startWrite()
  }

  /** Resolves when all records and the state record of each group are durable. */
  async finish(states: ReadonlyMap<GroupId, Uint8Array>): Promise<void> {
    await this.#writeIndex()
    // LevelDB reports no failure of `settle`, but rejects the next write.
    const batch = this.#kv.batch()
    for (const [group, state] of states) {
      batch.put(stateKey(group), state)
      new BatchSequence(group, []).add(batch)
    }
    await batch.write()
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#writing, this.#batch?.discard()])
    await this.#kv.close()
  }

  #add(key: EngineKey, value: Uint8Array): void {
    this.#batch ??= this.#kv.batch()
    this.#batch.put(key, value)
    this.#batchBytes += ROW_BYTES + key.length + value.length
  }

  async #startWrite(): Promise<void> {
    await this.#writing
    this.#writing = this.#batch?.write()
    this.#writing?.catch(() => {
      // The next call receives the failure.
    })
    this.#batch = undefined
    this.#batchBytes = 0
  }

  async #endTable(): Promise<void> {
    await this.#startWrite()
    await this.#writing
    await this.#kv.settle()
  }

  async #writeIndex(): Promise<void> {
    await this.#endTable()
    for (const entry of this.#index.sort()) {
      this.#add(entry, EMPTY_BYTES)
      if (this.#batchBytes >= BATCH_BYTES) await this.#startWrite()
    }
    this.#index = []
    this.#indexBytes = 0
    await this.#endTable()
  }
}
