/**
 * Copies of one state of the overlay, for pinned views. Concurrent snapshots are pinned in the same turn, so a copy for
 * each would block the event loop for seconds. Ranges are copied individually until that has cost as much as one full
 * copy, which all further views then share.
 */

import { metadataRowsOf } from '../data-keys.ts'
import type { KeyRange } from '../data-store.ts'
import type { OverlayGeneration } from './overlay-generation.ts'
import { captureOverlay, type OverlaySlice } from './overlay-scan.ts'

const USER_KEYS: KeyRange = { start: '', end: undefined }
const UNLIMITED = { reverse: false, keysOnly: false, itemsMax: Infinity, bytesMax: Infinity }

export class OverlayCopies {
  readonly #generations: readonly OverlayGeneration[]
  /** The number of entries that may still be copied for individual ranges. */
  #budget: number
  #shared: OverlaySlice | undefined

  /** The generations are ordered newest first. Discard the instance when they change. */
  constructor(generations: readonly OverlayGeneration[]) {
    this.#generations = generations
    this.#budget = generations.reduce((sum, { size, sortedRuns }) => sum + size + sortedRuns.size, 0)
  }

  /** Returns an ascending slice that contains at least the given range of user keys, and their metadata rows. */
  covering(range: KeyRange): OverlaySlice {
    if (this.#budget <= 0) {
      this.#shared ??= this.#copy(USER_KEYS)
      return this.#shared
    }
    const slice = this.#copy(range)
    this.#budget -= slice.keys.length
    return slice
  }

  #copy(range: KeyRange): OverlaySlice {
    const records = captureOverlay(this.#generations, { ...range, ...UNLIMITED })
    const metadata = captureOverlay(this.#generations, { ...metadataRowsOf(range), ...UNLIMITED })
    return { keys: records.keys.concat(metadata.keys), values: records.values.concat(metadata.values) }
  }
}
