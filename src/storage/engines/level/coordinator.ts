/**
 * The part of a LevelDB database that all its handles share: the write gate and the undo log. Both live on the main
 * thread, and workers reach them through `worker-link.ts`.
 */
import type { EngineKey, EngineRange } from '../../kv-store.ts'
import type { PreImages } from './undo/pre-images.ts'
import type { UndoLog } from './undo/undo-log.ts'
import { WriteGate } from './write-gate.ts'

export interface Coordinator {
  /** See `WriteGate.beginRead`. */
  beginRead(): () => void
  /** Saves the pre-images of `keys` that snapshots need, and runs `write` with every other writer excluded. */
  write(keys: readonly EngineKey[], write: () => Promise<void>): Promise<void>
  /** Starts to save the pre-images of all keys in the ranges. */
  retain(ranges: readonly EngineRange[]): PreImages
  close(): Promise<void>
}

export class LocalCoordinator implements Coordinator {
  readonly gate = new WriteGate()
  readonly undoLog: UndoLog

  constructor(undoLog: UndoLog) {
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
      if (this.undoLog.hasSnapshots) await this.undoLog.save(keys())
      await write()
    })
  }

  retain(ranges: readonly EngineRange[]): PreImages {
    return this.undoLog.retain(ranges)
  }

  close(): Promise<void> {
    return this.undoLog.close()
  }
}
