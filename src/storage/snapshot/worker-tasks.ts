/** Runs and tracks tasks in the snapshot workers. It starts no thread before the first task. */
import { type ChunkEncoding, type EncodedChunk, encodeRecords } from '../../chunks/index.ts'
import { engineError } from '../engines/engine-error.ts'
import { WorkerPool } from './worker-pool.ts'
import type { DestroyTask, EncodeTask, ExportTask, InstallTask, TaskOutcome } from './worker-protocol.ts'

/** Encoding this much takes about a millisecond, which does not justify starting a thread. */
const INLINE_BYTES_MAX = 16 * 1024

export class WorkerTasks {
  readonly #tasks = new Set<Promise<unknown>>()
  #isClosed = false
  #pool: WorkerPool | undefined

  /** Opens no database, so it suits every engine. */
  async encode(records: Uint8Array, encoding: ChunkEncoding): Promise<EncodedChunk> {
    // A throttled export may finish during shutdown, and must not start a thread then.
    if (records.length <= INLINE_BYTES_MAX || this.#isClosed) return encodeRecords(records, encoding)
    return await this.run<EncodedChunk>('encodeChunk', { records, encoding }, [records.buffer])
  }

  async run<Result = TaskOutcome>(
    name: string,
    task: ExportTask | InstallTask | DestroyTask | EncodeTask,
    transferList: readonly object[],
  ): Promise<Result> {
    try {
      if (this.#pool === undefined || this.#pool.broken) this.#pool = new WorkerPool()
      return await this.track(this.#pool.run<Result>(name, task, transferList))
    } catch (error) {
      // Tasks return their failures as values, so a rejection means that the worker died.
      throw engineError(error, 'run a snapshot worker')
    }
  }

  /** Makes `close` wait for the task. */
  track<T>(task: Promise<T>): Promise<T> {
    this.#tasks.add(task)
    // The caller handles the rejection.
    task.catch(() => {}).finally(() => this.#tasks.delete(task))
    return task
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.allSettled(this.#tasks)
    await this.#pool?.close()
  }
}
