/**
 * A snapshot that reads the live engine, and replaces the keys written since its start with their pre-images. The order
 * matters: a pre-image is saved before its write, so every write that the live read saw is in the undo log afterwards.
 */

import { ScanPosition } from '../../../kv-reads.ts'
import type { EngineEntry, EngineIterator, EngineRange, EngineSnapshot } from '../../../kv-store.ts'
import type { PreImagePage, PreImages } from './pre-images.ts'

const SKIPPED_ITEMS_MAX = 1_000
/** Enough for the parallel readers of a backup. */
const DELETED_RANGES_MAX = 16

interface Sources {
  readonly openLive: (range: EngineRange) => EngineIterator
  readonly preImages: PreImages
  /**
   * Ranges that a scan has found deleted in the live engine. The undo log has all their keys, so the next page need not
   * walk over their tombstones again.
   */
  readonly deletedRanges: EngineRange[]
}

export function undoSnapshot(live: Omit<EngineSnapshot, 'close'>, preImages: PreImages): EngineSnapshot {
  const deletedRanges: EngineRange[] = []
  return {
    getMany: async (keys) => {
      await preImages.started
      const values = await live.getMany(keys)
      const saved = await preImages.get(keys)
      return saved.map((preImage, i) => (preImage === undefined ? values[i] : (preImage ?? undefined)))
    },
    iterate: (range, options) =>
      new UndoIterator(
        { openLive: (rest) => live.iterate(rest, options), preImages, deletedRanges },
        range,
        options.reverse,
      ),
    narrow: (ranges) => preImages.narrow?.(ranges),
    close: async () => preImages.release(),
  }
}

/** Entries of the live engine, and the range that they cover. */
interface LivePage {
  readonly entries: EngineEntry[]
  readonly range: EngineRange
}

class UndoIterator implements EngineIterator {
  readonly #sources: Sources
  readonly #reverse: boolean
  readonly #position: ScanPosition
  #live: EngineIterator | undefined
  /** The part of the last live page whose pre-images have not been read. */
  #unmerged: LivePage | undefined
  #merged: EngineEntry[] = []
  #emptyRanges: readonly EngineRange[] = []

  constructor(sources: Sources, range: EngineRange, reverse: boolean) {
    this.#sources = sources
    this.#reverse = reverse
    this.#position = new ScanPosition(range, reverse)
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    const { preImages } = this.#sources
    await preImages.started
    for (let items = itemsMax; this.#merged.length === 0;) {
      const live = this.#unmerged ?? (await this.#readLive(items))
      if (live === undefined) break
      // The extra item avoids a second request if every key has been overwritten.
      const saved = await preImages.scan(live.range, this.#reverse, items + 1)
      this.#emptyRanges = saved.emptyRanges
      this.#merge(live, saved)
      if (this.#unmerged?.entries.length === live.entries.length) await this.#rememberDeleted(live)
      // The reads grow while they find only keys that were added after the snapshot.
      items = Math.max(items, Math.min(2 * items, SKIPPED_ITEMS_MAX))
    }
    return this.#merged.splice(0, itemsMax)
  }

  /** Returns undefined at the end of the range. */
  async #readLive(itemsMax: number): Promise<LivePage | undefined> {
    const { openLive, deletedRanges } = this.#sources
    const position = this.#position
    const empty = position.skip(this.#emptyRanges)
    const deleted = position.skip(deletedRanges)
    const isAtEnd = position.remaining.start >= position.remaining.end
    if (empty !== undefined || deleted !== undefined || isAtEnd) await this.#endLive()
    if (deleted !== undefined) return { entries: [], range: deleted }
    if (isAtEnd) return undefined
    this.#live ??= openLive(position.remaining)
    const entries = await this.#live.next(itemsMax)
    return { entries, range: position.advance(entries) }
  }

  /** Records the gap before the page's first entry, once it is certain that no corrupt block was skipped there. */
  async #rememberDeleted({ entries: [first], range }: LivePage): Promise<void> {
    if (this.#live === undefined) return
    await this.#endLive()
    const { deletedRanges } = this.#sources
    if (first === undefined) deletedRanges.push(range)
    else deletedRanges.push(this.#reverse ? { ...range, start: `${first[0]}\0` } : { ...range, end: first[0] })
    if (deletedRanges.length > DELETED_RANGES_MAX) deletedRanges.shift()
  }

  async #endLive(): Promise<void> {
    await this.verify()
    await this.close()
    this.#live = undefined
  }

  #merge({ entries: live, range }: LivePage, { entries, lastKey }: PreImagePage): void {
    const merged: EngineEntry[] = []
    let next = 0
    const copyUpTo = (last: string): void => {
      for (let entry = live[next]; entry !== undefined; entry = live[++next]) {
        if (this.#reverse ? entry[0] < last : entry[0] > last) return
        merged.push(entry)
      }
    }
    for (const [key, preImage] of entries) {
      copyUpTo(key)
      if (merged.at(-1)?.[0] === key) merged.pop()
      if (preImage !== null) merged.push([key, preImage])
    }
    if (lastKey === undefined) {
      this.#merged = merged.concat(live.slice(next))
      this.#unmerged = undefined
      return
    }
    copyUpTo(lastKey)
    this.#merged = merged
    const rest = this.#reverse ? { start: range.start, end: lastKey } : { start: `${lastKey}\0`, end: range.end }
    this.#unmerged = { entries: live.slice(next), range: rest }
  }

  async verify(): Promise<void> {
    await this.#live?.verify()
  }

  async close(): Promise<void> {
    await this.#live?.close()
  }
}
