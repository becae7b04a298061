/**
 * Deletes the stale expiry index entries that no leader will propose: those of replicas that have left this store, and
 * those that a follower has but its leader, initialised from a snapshot, never had. They would take space indefinitely,
 * and be rescanned after every election, split and merge.
 *
 * A pass reads only overdue entries, of which there are normally none. The data store checks each against its record,
 * so safety depends neither on the time nor on which replica owns the key.
 */
import { FORMAT_TTL } from '../../base/index.ts'
import { type DataKey, DataStoreError, expiryRowsFrom } from '../../storage/index.ts'
import type { StoreContext } from '../turn/store-context.ts'

/** A leader normally deletes an entry well within this time after its expiry. */
const OVERDUE_MS = 10_000
/** Each pass skips the tombstones at the start of the index, and may cause their compaction. */
const PASS_INTERVAL_MS = 5 * 60_000
/** About 2,000 entries per second, a tenth of the rate of mass expiry. */
const PAGE_INTERVAL_MS = 500
const PAGE_ENTRIES = 1_024
const INDEX = expiryRowsFrom(0)

export class ExpiryPruner {
  readonly #store: StoreContext
  /** Where the current pass continues. */
  #position = INDEX.start
  #nextMs = Number.NEGATIVE_INFINITY
  #running: Promise<void> | undefined
  #stopped = false

  constructor(store: StoreContext) {
    this.#store = store
  }

  /** Called several times a second. */
  sweep(nowMs: number): void {
    const { formats, options } = this.#store
    if (formats.inUse < FORMAT_TTL || nowMs < this.#nextMs || this.#running !== undefined || this.#stopped) return
    this.#running = this.#prunePage()
      .catch((error: unknown) => {
        if (!(error instanceof DataStoreError)) throw error
        options.logger.log('warn', `the expiry index could not be pruned: ${error.message}`)
        return undefined
      })
      .then((position) => {
        this.#position = position ?? INDEX.start
        this.#nextMs = nowMs + (position === undefined ? PASS_INTERVAL_MS : PAGE_INTERVAL_MS)
        this.#running = undefined
      })
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#running
  }

  /** Returns the next position, or undefined at the end of the pass. */
  async #prunePage(): Promise<DataKey | undefined> {
    const { time, options } = this.#store
    // Reading cluster time makes the driver persist it more often, so avoid that while the index is empty.
    if ((await this.#read(INDEX.end, 1)).length === 0) return undefined
    const lowMs = time.low()
    if (lowMs === undefined) return this.#position
    const overdue = await this.#read(expiryRowsFrom(Math.max(0, lowMs - OVERDUE_MS)).start, PAGE_ENTRIES)
    if (overdue.length === 0) return undefined
    const checked = await options.data.pruneExpiryIndex(overdue).catch((error: unknown) => {
      if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED') throw error
      // The scrubber reports a corrupt record. It must not block the rest of the pass.
      return overdue.length
    })
    return `${overdue[checked - 1]}\0`
  }

  async #read(end: DataKey | undefined, itemsMax: number): Promise<DataKey[]> {
    const { items } = await this.#store.options.data.scan({
      start: this.#position,
      end,
      reverse: false,
      itemsMax,
      bytesMax: Number.MAX_SAFE_INTEGER,
      keysOnly: true,
    })
    return items.map(({ key }) => key)
  }
}
