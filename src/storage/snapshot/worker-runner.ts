/**
 * Runs exports, installs and deletions in workers that open the same LevelDB database as the main thread, and waits for
 * all of them at the end. It starts no thread before the first task.
 */
import type { ChunkEncoding, EncodedChunk } from '../../chunks/index.ts'
import type { KeyRange, SnapshotExport } from '../data-store.ts'
import type { LevelKvStore } from '../engines/level/index.ts'
import type { InstallMarker } from '../layout.ts'
import type { GroupId } from '../log-store.ts'
import { InstallRate } from './install-rate.ts'
import type { Destruction, RangeResult } from './range-changer.ts'
import type { SnapshotRunner } from './runner.ts'
import { WorkerExport } from './worker-export.ts'
import {
  type DestroyTask,
  type ExportTask,
  type InstallTask,
  resultOf,
  type TaskOutcome,
  type WorkerDatabase,
} from './worker-protocol.ts'
import type { WorkerTasks } from './worker-tasks.ts'

export class WorkerRunner implements SnapshotRunner {
  readonly #engine: LevelKvStore
  readonly #database: WorkerDatabase
  readonly #stagingDirectory: string
  readonly #exports = new Set<WorkerExport>()
  readonly #tasks: WorkerTasks
  readonly #installRate = new InstallRate()

  constructor(engine: LevelKvStore, database: WorkerDatabase, stagingDirectory: string, tasks: WorkerTasks) {
    this.#tasks = tasks
    this.#engine = engine
    this.#database = database
    this.#stagingDirectory = stagingDirectory
  }

  startExport(group: GroupId, range: KeyRange, ready: Promise<void>): SnapshotExport {
    const run = new WorkerExport(ready, (connect) =>
      this.#run((database) => ({ kind: 'export', database, group, range, port: connect() })),
    )
    this.#exports.add(run)
    this.#tasks.track(run.released.finally(() => this.#exports.delete(run)))
    return run
  }

  async install(group: GroupId, links: readonly number[], marker: InstallMarker): Promise<RangeResult> {
    const task = { stagingDirectory: this.#stagingDirectory, group, links, marker, rate: this.#installRate.memory }
    return resultOf(
      await this.#installRate.share(() =>
        this.#run<RangeResult>((database) => ({ kind: 'install', database, ...task })),
      ),
    )
  }

  async destroy(group: GroupId, links: readonly number[], destruction: Destruction): Promise<RangeResult> {
    return resultOf(
      await this.#run<RangeResult>((database) => ({ kind: 'destroy', database, group, links, destruction })),
    )
  }

  /** Runs a task whose database handle is linked to the main thread's. */
  #run<Result>(
    taskFor: (database: WorkerDatabase) => ExportTask | InstallTask | DestroyTask,
  ): Promise<TaskOutcome<Result>> {
    return this.#tasks.run(() => {
      const server = this.#engine.serveWorker()
      const { link } = server
      const task = taskFor({ ...this.#database, level: { ...this.#database.level, link } })
      const ports = task.kind === 'export' ? [link.port, task.port] : [link.port]
      return { task, ports, hasBegun: () => server.isAttached, end: () => server.close() }
    })
  }

  encode(records: Uint8Array, encoding: ChunkEncoding): Promise<EncodedChunk> {
    return this.#tasks.encode(records, encoding)
  }

  get installedBatches(): number {
    return this.#installRate.batches
  }

  setInstallRate(bytesPerSecond: number): void {
    this.#installRate.set(bytesPerSecond)
  }

  async close(): Promise<void> {
    for (const run of this.#exports) run.cancel()
    await this.#tasks.close()
  }
}
