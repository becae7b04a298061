/**
 * Wraps a `KvStore` to add a checksum over each key and value. A read returns the value written to that key, or
 * rejects with DAMAGED. All engine access goes through it, so no read path can skip verification.
 */
import { DataStoreError, type ViewHolder } from '../data-store.ts'
import { afterCheck, type Ownership } from '../files/index.ts'
import type {
  BriefSnapshot,
  EngineBatch,
  EngineEntry,
  EngineIterator,
  EngineKey,
  EngineRange,
  EngineSnapshot,
  IterateOptions,
  KvStore,
} from '../kv-store.ts'
import { addChecksum, ENVELOPE_BYTES, verifyChecksum } from './envelope.ts'

/** Larger values use a temporary buffer. */
const SCRATCH_BYTES = 64 * 1024

export class ChecksummedKvStore implements KvStore {
  readonly #kv: KvStore
  readonly #allowsUnchecksummed: boolean
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  /** Checked before each write and compaction, which could otherwise overwrite the files of the directory's next owner. */
  ownership: Ownership | undefined

  /** `allowsUnchecksummed` permits values of format 1, which have no checksum. */
  constructor(kv: KvStore, allowsUnchecksummed: boolean) {
    this.#kv = kv
    this.#allowsUnchecksummed = allowsUnchecksummed
  }

  async getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
    return this.#openAll(keys, await this.#kv.getMany(keys))
  }

  iterate(range: EngineRange, options: IterateOptions): EngineIterator {
    const iterator = this.#kv.iterate(range, options)
    return options.keysOnly ? iterator : this.#opened(iterator)
  }

  /** Returns entries with their envelopes, for a caller that must continue past corruption. See `contentOf`. */
  iterateRaw(range: EngineRange, options: IterateOptions): EngineIterator {
    return this.#kv.iterate(range, options)
  }

  snapshot(ranges: readonly EngineRange[], holder?: ViewHolder): EngineSnapshot {
    const snapshot = this.#kv.snapshot(ranges, holder)
    return {
      ...this.#verified(snapshot),
      iterate: (range, options) => this.#opened(snapshot.iterate(range, options)),
      narrow: (kept) => snapshot.narrow?.(kept),
    }
  }

  briefSnapshot(): BriefSnapshot {
    return this.#verified(this.#kv.briefSnapshot())
  }

  #verified(snapshot: BriefSnapshot): BriefSnapshot {
    return {
      getMany: async (keys) => this.#openAll(keys, await snapshot.getMany(keys)),
      close: () => snapshot.close(),
    }
  }

  batch(): EngineBatch {
    return new ChecksummedBatch(this.#kv.batch(), this.#scratch, this.ownership)
  }

  /** Whether there are values without an envelope. */
  get allowsUnchecksummed(): boolean {
    return this.#allowsUnchecksummed
  }

  approximateBytes(range: EngineRange): Promise<number> {
    return this.#kv.approximateBytes(range)
  }

  compact(range: EngineRange): Promise<void> {
    return ifOwner(this.ownership, () => this.#kv.compact(range))
  }

  settle(urgency?: 'urgent'): Promise<void> {
    return ifOwner(this.ownership, () => this.#kv.settle(urgency))
  }

  close(): Promise<void> {
    // Writes that are waiting for their checks reach the engine first.
    return afterCheck(this.ownership, () => this.#kv.close())
  }

  #opened(iterator: EngineIterator): EngineIterator {
    return {
      next: async (itemsMax) => {
        const entries = await iterator.next(itemsMax)
        const opened: EngineEntry[] = new Array(entries.length)
        for (let i = 0; i < entries.length; i++) {
          const [key, value] = entries[i] as EngineEntry
          opened[i] = [key, this.#open(key, value) as Uint8Array]
        }
        return opened
      },
      verify: () => iterator.verify(),
      close: () => iterator.close(),
    }
  }

  /** Verifies an entry read from the raw engine; undefined if it is corrupt. */
  contentOf([key, checksummed]: EngineEntry): Uint8Array | undefined {
    return verifyChecksum(key, checksummed, this.#allowsUnchecksummed)
  }

  #openAll(keys: readonly EngineKey[], values: (Uint8Array | undefined)[]): (Uint8Array | undefined)[] {
    for (let i = 0; i < values.length; i++) values[i] = this.#open(keys[i] as EngineKey, values[i])
    return values
  }

  #open(key: EngineKey, checksummed: Uint8Array | undefined): Uint8Array | undefined {
    if (checksummed === undefined) return undefined
    const content = verifyChecksum(key, checksummed, this.#allowsUnchecksummed)
    if (content === undefined) throw damagedRecord(checksummed.length)
    return content
  }
}

/** Adds checksums to the values of a batch. */
export class ChecksummedBatch implements EngineBatch {
  readonly #batch: EngineBatch
  readonly #scratch: Buffer
  readonly #ownership: Ownership | undefined

  /** Values are encoded in `scratch`, which the engine copies. */
  constructor(batch: EngineBatch, scratch: Buffer, ownership?: Ownership) {
    this.#ownership = ownership
    this.#batch = batch
    this.#scratch = scratch
  }

  put(key: EngineKey, value: Uint8Array): void {
    const bytes = value.length + ENVELOPE_BYTES
    const target = bytes <= this.#scratch.length ? this.#scratch : Buffer.allocUnsafeSlow(bytes)
    this.#batch.put(key, target.subarray(0, addChecksum(key, value, target)))
  }

  delete(key: EngineKey): void {
    this.#batch.delete(key)
  }

  write(): Promise<void> {
    return ifOwner(this.#ownership, () => this.#batch.write())
  }

  discard(): Promise<void> {
    return this.#batch.discard()
  }
}

function ifOwner(ownership: Ownership | undefined, write: () => Promise<void>): Promise<void> {
  return afterCheck(ownership, (loss) =>
    loss === undefined ? write() : Promise.reject(new DataStoreError('IO_ERROR', loss.message, { cause: loss })),
  )
}

/** Omits the key, which is user data. */
function damagedRecord(bytes: number): DataStoreError {
  return new DataStoreError('DAMAGED', `a stored record of ${bytes} bytes fails its checksum`)
}
