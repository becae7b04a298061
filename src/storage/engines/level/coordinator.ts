/**
 * The part of a LevelDB database that all its handles share: the write gate and the undo log. Both live on the main
 * thread, and workers reach them through `worker-link.ts`.
 */
import type { ViewHolder } from '../../data-store.ts'
import type { EngineKey, EngineRange } from '../../kv-store.ts'
import type { Suspendable } from './level-handle.ts'
import type { ReadVerifier } from './read-verifier.ts'
import type { PreImages } from './undo/pre-images.ts'
import type { UndoLog } from './undo/undo-log.ts'
import { WriteGate } from './write-gate.ts'

export interface Coordinator {
  /** See `WriteGate.beginRead`. */
  beginRead(): () => void
  /** Saves the pre-images of `keys` that snapshots need, and runs `write` with every other writer excluded. */
  write(keys: readonly EngineKey[], write: () => Promise<void>): Promise<void>
  /**
   * Excises a block that the engine could not decode, and reopens the engine. Call it within `write`. The tables of
   * `suspects` are searched first. Resolves with false if no such block is found, or if it cannot be excised.
   */
  repair(suspects: readonly EngineRange[]): Promise<boolean>
  /** Starts to save the pre-images of all keys in the ranges. */
  retain(ranges: readonly EngineRange[], holder?: ViewHolder): PreImages
  close(): Promise<void>
}

export class LocalCoordinator implements Coordinator {
  readonly gate = new WriteGate()
  readonly undoLog: UndoLog
  /** The handles of the running worker tasks. */
  readonly workerHandles = new Set<Suspendable>()
  /** Replaced by an owner that can find corrupt blocks. */
  repair: Coordinator['repair'] = async () => false

  readonly #verifier: ReadVerifier | undefined

  constructor(undoLog: UndoLog, verifier: ReadVerifier | undefined) {
    this.#verifier = verifier
    this.undoLog = undoLog
  }

  beginRead(): () => void {
    return this.gate.beginRead()
  }

  write(keys: readonly EngineKey[], write: () => Promise<void>): Promise<void> {
    return this.writeLazily(() => keys, write)
  }

  /** Like `write`, but asks for the keys only if a snapshot is open. */
  writeLazily(keys: () => readonly EngineKey[], write: () => Promise<void>): Promise<void> {
    return this.gate.run(async () => {
      if (this.#verifier !== undefined) await this.#verifier.admitWrite()
      if (this.undoLog.hasSnapshots) await this.undoLog.save(keys())
      await write()
    })
  }

  retain(ranges: readonly EngineRange[], holder?: ViewHolder): PreImages {
    return this.undoLog.retain(ranges, holder)
  }

  close(): Promise<void> {
    return this.undoLog.close()
  }
}
