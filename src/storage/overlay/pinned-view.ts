/**
 * A point-in-time view: an engine snapshot and a copy of the overlay, taken in the same turn. Later writes and replica
 * moves do not affect it. The copy includes a running flush, so it does not matter whether the snapshot sees that.
 */
import { type DataKey, DataStoreError, type PinnedData, type ScanOptions, type ScanPage } from '../data-store.ts'
import type { EngineSnapshot } from '../kv-store.ts'
import { engineKey, engineRange } from '../layout.ts'
import { lowerBound } from './overlay-keys.ts'
import { type OverlaySlice, partOfSlice, scanMerged } from './overlay-scan.ts'

export class PinnedView implements PinnedData {
  readonly #snapshot: EngineSnapshot
  /** The unflushed writes, in ascending order. */
  readonly #slice: OverlaySlice
  readonly #closed: () => void
  /** Serialises reads, because the legacy RocksDB adapter has one cursor per snapshot. */
  #turn: Promise<unknown> = Promise.resolve()
  #closing: Promise<void> | undefined

  /** `closed` is called once, after the snapshot is released. */
  constructor(snapshot: EngineSnapshot, slice: OverlaySlice, closed: () => void) {
    this.#snapshot = snapshot
    this.#slice = slice
    this.#closed = closed
  }

  getMany(keys: readonly DataKey[]): Promise<(Uint8Array | undefined)[]> {
    return this.#inTurn(async () => {
      const stored = await this.#snapshot.getMany(keys.map(engineKey))
      return stored.map((value, position) => {
        const newer = this.#newer(keys[position] as DataKey)
        return newer === undefined ? value : (newer ?? undefined)
      })
    })
  }

  scan(options: ScanOptions): Promise<ScanPage> {
    return this.#inTurn(() =>
      scanMerged(partOfSlice(this.#slice, options), options, (iterated) =>
        this.#snapshot.iterate(engineRange(options), iterated),
      ),
    )
  }

  close(): Promise<void> {
    this.#closing ??= this.#turn.then(async () => {
      await this.#snapshot.close()
      this.#closed()
    })
    return this.#closing
  }

  /** Returns the overlay's value, null for a tombstone, or undefined. */
  #newer(key: DataKey): Uint8Array | null | undefined {
    const { keys, values } = this.#slice
    const position = lowerBound(keys, key)
    return keys[position] === key ? values[position] : undefined
  }

  #inTurn<T>(read: () => Promise<T>): Promise<T> {
    if (this.#closing !== undefined) return Promise.reject(new DataStoreError('CLOSED', 'the view is closed'))
    const reading = this.#turn.then(read)
    // A failed read must not affect the next.
    this.#turn = reading.catch(() => {})
    return reading
  }
}
