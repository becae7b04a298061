/**
 * LevelDB's write batches. They use abstract-level's implementation hooks (`_put`, `_del`, `_write`), because the public
 * methods build and validate options per record: 4.3 us instead of 0.3 us per put. The conformance suite covers this path.
 */
import { DataStoreError } from '../../data-store.ts'
import type { EngineBatch, EngineKey } from '../../kv-store.ts'
import { engineError } from '../engine-error.ts'
import type { Level } from './level-handle.ts'

/** The memory that a memtable needs for each entry, besides its key and value. */
const ENTRY_BYTES = 32

/** The hooks of abstract-level's chained batch that its type declarations leave out. */
export interface BatchHooks {
  _put(key: string, value: Uint8Array): void
  _del(key: string): void
  _clear(): void
  _write(options: { sync: boolean }): Promise<void>
  close(): Promise<void>
}

export interface BatchOwner {
  write(batch: BatchHooks, keys: readonly EngineKey[], bytes: number): Promise<void>
  release(batch: BatchHooks): Promise<void>
}

export class LevelBatch implements EngineBatch {
  readonly #batch: BatchHooks
  readonly #owner: BatchOwner
  readonly #keys: EngineKey[] = []
  #bytes = 0

  constructor(batch: BatchHooks, owner: BatchOwner) {
    this.#batch = batch
    this.#owner = owner
  }

  put(key: EngineKey, value: Uint8Array): void {
    this.#batch._put(key, value)
    this.#keys.push(key)
    this.#bytes += ENTRY_BYTES + key.length + value.length
  }

  delete(key: EngineKey): void {
    this.#batch._del(key)
    this.#keys.push(key)
    this.#bytes += ENTRY_BYTES + key.length
  }

  async write(): Promise<void> {
    try {
      await this.#owner.write(this.#batch, this.#keys, this.#bytes)
    } catch (error) {
      throw engineError(error, 'write')
    } finally {
      await this.#owner.release(this.#batch)
    }
  }

  async discard(): Promise<void> {
    await this.#owner.release(this.#batch)
  }
}

/** Unlike `level.batch()`, it also works while the database is being reopened. */
export function openBatch(level: Level): BatchHooks {
  const batch = (level as unknown as { _chainedBatch?(): unknown })._chainedBatch?.()
  if (!hasHooks(batch)) {
    throw new DataStoreError('ENGINE_UNAVAILABLE', 'this classic-level lacks the batch hooks; install version 3')
  }
  return batch
}

function hasHooks(batch: unknown): batch is BatchHooks {
  return (
    typeof batch === 'object' &&
    batch !== null &&
    ['_put', '_del', '_clear', '_write', 'close'].every((hook) => typeof Reflect.get(batch, hook) === 'function')
  )
}
