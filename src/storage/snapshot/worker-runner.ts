/**
 * Runs exports, installs and deletions in workers that open the same LevelDB database as the main thread, and waits for
 * all of them at the end. It starts no thread before the first task.
 */
import { type ChunkEncoding, type EncodedChunk, encodeRecords } from '../../chunks/index.ts'
import type { KeyRange, SnapshotExport } from '../data-store.ts'
import { engineError } from '../engines/engine-error.ts'
import type { InstallMarker } from '../layout.ts'
import type { GroupId } from '../log-store.ts'
import type { Destruction } from './range-changer.ts'
import type { SnapshotRunner } from './runner.ts'
import { WorkerExport } from './worker-export.ts'
import { WorkerPool } from './worker-pool.ts'
import {
  type DestroyTask,
  type EncodeTask,
  type ExportTask,
  type InstallTask,
  linksAfter,
  type TaskOutcome,
  type WorkerDatabase,
} from './worker-protocol.ts'

/** Encoding this much takes about a millisecond, which does not justify starting a thread. */
const INLINE_BYTES_MAX = 16 * 1024

export class WorkerRunner implements SnapshotRunner {
  readonly #database: WorkerDatabase
  readonly #stagingDirectory: string
  readonly #exports = new Set<WorkerExport>()
  readonly #tasks = new Set<Promise<unknown>>()
  readonly #pauseRatio = new Int32Array(new SharedArrayBuffer(4))
  #isClosed = false
  #pool: WorkerPool | undefined

  constructor(database: WorkerDatabase, stagingDirectory: string) {
    this.#database = database
    this.#stagingDirectory = stagingDirectory
  }

  startExport(group: GroupId, range: KeyRange, ready: Promise<void>): SnapshotExport {
    const run = new WorkerExport(group, range, ready, ({ port }) => {
      const task: ExportTask = { database: this.#database, group, range, port }
      return this.#run('exportRange', task, [port])
    })
    this.#exports.add(run)
    this.#track(run.ended.finally(() => this.#exports.delete(run)))
    return run
  }

  async install(group: GroupId, links: readonly number[], marker: InstallMarker): Promise<readonly number[]> {
    const task: InstallTask = {
      database: this.#database,
      stagingDirectory: this.#stagingDirectory,
      group,
      links,
      marker,
      pauseRatio: this.#pauseRatio,
    }
    return linksAfter(await this.#track(this.#run('installSnapshot', task, [])))
  }

  async destroy(group: GroupId, links: readonly number[], destruction: Destruction): Promise<readonly number[]> {
    const task: DestroyTask = { database: this.#database, group, links, destruction }
    return linksAfter(await this.#track(this.#run('destroyGroup', task, [])))
  }

  async encode(records: Uint8Array, encoding: ChunkEncoding): Promise<EncodedChunk> {
    // A throttled export may finish during shutdown, and must not start a thread then.
    if (records.length <= INLINE_BYTES_MAX || this.#isClosed) return encodeRecords(records, encoding)
    return await this.#track(this.#run<EncodedChunk>('encodeChunk', { records, encoding }, [records.buffer]))
  }

  setPauseRatio(ratio: number): void {
    Atomics.store(this.#pauseRatio, 0, ratio)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const run of this.#exports) run.cancel()
    await Promise.allSettled(this.#tasks)
    await this.#pool?.close()
  }

  async #run<Result = TaskOutcome>(
    name: string,
    task: ExportTask | InstallTask | DestroyTask | EncodeTask,
    transferList: readonly object[],
  ): Promise<Result> {
    if (this.#pool === undefined || this.#pool.broken) this.#pool = new WorkerPool()
    try {
      return await this.#pool.run(name, task, transferList)
    } catch (error) {
      // Tasks return their failures as values, so a rejection means that the worker died.
      throw engineError(error, 'run a snapshot worker')
    }
  }

  #track<T>(task: Promise<T>): Promise<T> {
    this.#tasks.add(task)
    // The caller handles the rejection.
    task.catch(() => {}).finally(() => this.#tasks.delete(task))
    return task
  }
}
