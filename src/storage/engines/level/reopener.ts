/**
 * Closes LevelDB and opens it again while the store runs. Reads and writes wait meanwhile. There are three reasons:
 *
 * - LevelDB reads its compression option only when it opens.
 * - A compaction that cannot decode a block fails, and LevelDB then rejects every write until it is opened again. The
 *   block is excised first, or the next compaction would fail too.
 * - The merge of level 0 lacks room, and only an edit of the MANIFEST can make it smaller (`startup-room.ts`).
 *
 * A reopening takes one turn at the write gate, and snapshot workers close their handles too. Running reads finish
 * first. New ones start before the next write, so they see the same data. Pinned views continue, because the undo log
 * is separate, except those that overlap a lost range. LevelDB would skip a corrupt or missing part of its write-ahead
 * log, so the batch sequence markers are compared before and after, and the store stops if they differ.
 *
 * The repair of a block that cannot be decoded:
 * 1. The rejected write searches the tables for a checksum mismatch, upper levels first. Reads continue. In the worst
 *    case, writes wait until all tables have been read.
 * 2. The store records the lost range in `damage.json`, and stops its replicas. Reads of that range fail until all have
 *    stopped.
 * 3. It closes the engine, excises the block, opens the engine and repeats the write, which LevelDB had not logged.
 * 4. The replicas are rebuilt from peers.
 *
 * The deletion or installation of a replica does the same if it meets such a block first, and then starts again. So
 * does a compaction that the store has requested. If the block holds the data store's own records, or if none is found,
 * the store stops, and its next start repairs or replaces the engine.
 */
import { existsSync } from 'node:fs'
import { DataStoreError } from '../../data-store.ts'
import { type Ownership, syncDirectoryAsync } from '../../files/index.ts'
import type { EngineRange } from '../../kv-store.ts'
import { SEQUENCE_RANGE } from '../../layout.ts'
import type { LevelKvStore } from './level-kv-store.ts'
import { drain, makeRoom, roomToReopen } from './startup-room.ts'
import type { TableScrubber } from './table-scrubber.ts'
import { markChecked } from './version-repair.ts'

export interface ReopenerOptions {
  /** The engine's own directory. */
  readonly directory: string
  readonly engine: LevelKvStore
  readonly scrubber: TableScrubber
  readonly ownership: Ownership | undefined
}

export class Reopener {
  readonly #options: ReopenerOptions
  /** The scrubber's count when the engine last opened. */
  #excisions = 0

  constructor(options: ReopenerOptions) {
    this.#options = options
  }

  /** Makes the engine compress its new tables. After a failure, the engine is unusable. */
  enableCompression(): Promise<void> {
    const { engine } = this.#options
    return engine.exclusively(() => {
      engine.compression = 'snappy'
      return this.#reopen(async () => {})
    })
  }

  /** Makes the merge of level 0 fit the disk, if that is needed and possible. Returns whether the engine was reopened. */
  async shrinkMerge(): Promise<boolean> {
    const { directory, engine, scrubber } = this.#options
    // The next write reports a directory that cannot be read.
    const measure = async () =>
      await roomToReopen(engine, directory, await scrubber.listTables()).catch(() => undefined)
    if ((await measure()) === undefined) return false
    const { reopenings } = engine
    await engine.exclusively(async () => {
      // The writes that came first may have changed the levels.
      const availableBytes = await measure()
      if (availableBytes === undefined) return
      await this.#reopen(
        () => makeRoom(directory, availableBytes),
        () => drain(engine),
      )
    })
    return engine.reopenings > reopenings
  }

  /** See `Coordinator.repair`. */
  async repair(suspects: readonly EngineRange[]): Promise<boolean> {
    const { scrubber } = this.#options
    // The scrubber may have excised the block after the engine met it. If not, the engine fails once more.
    const excise = scrubber.excisions > this.#excisions ? async () => {} : await scrubber.findCorruption(suspects)
    if (excise === undefined) return false
    await this.#reopen(excise)
    return true
  }

  async #reopen(whileClosed: () => Promise<void>, beforeUse?: () => Promise<void>): Promise<void> {
    const { directory, engine, scrubber, ownership } = this.#options
    try {
      await engine.reopen(
        SEQUENCE_RANGE,
        async (open) => {
          const loss = await ownership?.check()
          if (loss !== undefined) throw new DataStoreError('IO_ERROR', loss.message, { cause: loss })
          await whileClosed()
          this.#excisions = scrubber.excisions
          await scrubber.verifier.follow(async () => {
            await open()
            // LevelDB does not sync the new CURRENT.
            await syncDirectoryAsync(directory)
          })
          // The new MANIFEST does not show earlier split keys, and the process may end before their repair.
          if (!scrubber.verifier.tables.hasSplitKeys) await markChecked(directory)
        },
        beforeUse,
      )
    } catch (error) {
      if (existsSync(directory)) throw error
      // Its missing files would otherwise be reported as corruption.
      throw new DataStoreError('IO_ERROR', `${directory} has disappeared`, { cause: error })
    }
  }
}
