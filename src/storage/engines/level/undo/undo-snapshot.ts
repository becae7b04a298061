/**
 * A snapshot that reads the live engine, and replaces the keys written since its start with their pre-images. The order
 * matters: a pre-image is saved before its write, so every write that the live read saw is in the undo log afterwards.
 */
import type { EngineEntry, EngineIterator, EngineRange, EngineSnapshot } from '../../../kv-store.ts'
import { ScanPosition } from '../../scan-position.ts'
import type { PreImagePage, PreImages } from './pre-images.ts'

const SKIPPED_ITEMS_MAX = 1_000

export function undoSnapshot(live: Omit<EngineSnapshot, 'close'>, preImages: PreImages): EngineSnapshot {
  return {
    getMany: async (keys) => {
      await preImages.started
      const values = await live.getMany(keys)
      const saved = await preImages.get(keys)
      return saved.map((preImage, i) => (preImage === undefined ? values[i] : (preImage ?? undefined)))
    },
    iterate: (range, options) =>
      new UndoIterator(() => live.iterate(range, options), preImages, range, options.reverse),
    close: async () => preImages.release(),
  }
}

class UndoIterator implements EngineIterator {
  readonly #openLive: () => EngineIterator
  readonly #preImages: PreImages
  readonly #reverse: boolean
  readonly #position: ScanPosition
  #live: EngineIterator | undefined
  /** The part of the last live page whose pre-images have not been read, and the range that it covers. */
  #unmerged: { readonly entries: EngineEntry[]; readonly range: EngineRange } | undefined
  #merged: EngineEntry[] = []

  constructor(openLive: () => EngineIterator, preImages: PreImages, range: EngineRange, reverse: boolean) {
    this.#openLive = openLive
    this.#preImages = preImages
    this.#reverse = reverse
    this.#position = new ScanPosition(range, reverse)
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    await this.#preImages.started
    this.#live ??= this.#openLive()
    // The reads grow while they find only keys that were added after the snapshot.
    for (
      let items = itemsMax;
      this.#merged.length === 0;
      items = Math.max(items, Math.min(2 * items, SKIPPED_ITEMS_MAX))
    ) {
      if (this.#unmerged === undefined) {
        const { start, end } = this.#position.remaining
        if (start >= end) break
        const entries = await this.#live.next(items)
        this.#unmerged = { entries, range: this.#position.advance(entries) }
      }
      const { entries, range } = this.#unmerged
      this.#merge(entries, range, await this.#preImages.scan(range, this.#reverse))
    }
    return this.#merged.splice(0, itemsMax)
  }

  #merge(live: EngineEntry[], range: EngineRange, { entries, lastKey }: PreImagePage): void {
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
