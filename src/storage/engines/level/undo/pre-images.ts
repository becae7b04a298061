/** The port through which a snapshot reads the undo log. */
import type { EngineKey, EngineRange } from '../../../kv-store.ts'

/** The value that a key had before it was written, or null if it did not exist. */
export type PreImage = Uint8Array | null

export interface PreImagePage {
  /** In scan order. */
  readonly entries: readonly (readonly [key: EngineKey, preImage: PreImage])[]
  /** The last key that the page covers, or undefined if it covers the whole range. */
  readonly lastKey: EngineKey | undefined
  /** Ranges that are known to have had no keys. A scan skips them, instead of every key that was added since. */
  readonly emptyRanges: readonly EngineRange[]
}

/** The pre-images of the keys written since one point in time. Reads reject with IO_ERROR if one could not be saved. */
export interface PreImages {
  /** Resolves when that point has passed. */
  readonly started: Promise<void>
  /** Returns undefined for a key that has not been written. */
  get(keys: readonly EngineKey[]): Promise<(PreImage | undefined)[]>
  /** Returns the first page of the range, of about a MiB at most. */
  scan(range: EngineRange, reverse: boolean, itemsMax: number): Promise<PreImagePage>
  /** Saves no further pre-images outside these ranges, which must not be read again. Absent in workers. */
  narrow?(ranges: readonly EngineRange[]): void
  /** May be called repeatedly. */
  release(): void
}
