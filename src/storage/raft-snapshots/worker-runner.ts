/**
 * Runs exports, installs and deletions in workers that open the same LevelDB database as the main thread, and waits for
 * all of them at the end. It starts no thread before the first task.
 */

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { assert } from '../../base/index.ts'
import type { ChunkEncoding, EncodedChunk } from '../../chunks/index.ts'
import type { KeyRange, SnapshotExport } from '../data-store.ts'
import { DataStoreError } from '../data-store.ts'
import { engineError } from '../engines/engine-error.ts'
import type { LevelKvStore } from '../engines/level/index.ts'
import type { InstallMarker } from '../layout.ts'
import type { GroupId } from '../log-store.ts'
import { InstallRate } from './install-rate.ts'
import type { Destruction, RangeResult } from './range-changer.ts'
import type { SnapshotRunner } from './runner.ts'
import type { ToMain, ToWorker } from './worker-protocol.ts'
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

/** Runs the task, and resolves when it has ended. `connect` returns the port for one attempt. */
type RunExport = (connect: () => MessagePort) => Promise<TaskOutcome>

interface Waiter<T> {
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
}

/**
 * The main thread's end of an export that a worker runs: a queue of chunks, refilled by returning a credit for each one
 * taken.
 */
class WorkerExport implements SnapshotExport {
  readonly state: Promise<Uint8Array>
  /** Resolves when the worker has released the export. Never rejects. */
  readonly released: Promise<void>
  #stateWaiter: Waiter<Uint8Array> | undefined
  #chunkWaiter: Waiter<Uint8Array | undefined> | undefined
  readonly #chunks: Uint8Array[] = []
  #port: MessagePort | undefined
  #complete = false
  #failure: DataStoreError | undefined

  constructor(ready: Promise<void>, run: RunExport) {
    this.state = new Promise((resolve, reject) => {
      this.#stateWaiter = { resolve, reject }
    })
    // The caller may observe only `next`, so prevent an unhandled rejection.
    this.state.catch(() => {})
    this.released = this.#run(ready, run)
  }

  next(): Promise<Uint8Array | undefined> {
    assert(this.#chunkWaiter === undefined, 'one call of next at a time')
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    const chunk = this.#chunks.shift()
    if (chunk !== undefined) {
      this.#post({ kind: 'credit' })
      return Promise.resolve(chunk)
    }
    if (this.#complete) return Promise.resolve(undefined)
    return new Promise((resolve, reject) => {
      this.#chunkWaiter = { resolve, reject }
    })
  }

  cancel(): void {
    if (this.#complete && this.#chunks.length === 0) return
    this.#fail(new DataStoreError('CANCELLED', 'the export of the snapshot was cancelled'))
    this.#post({ kind: 'cancel' })
  }

  async #run(ready: Promise<void>, run: RunExport): Promise<void> {
    try {
      await ready
      if (this.#failure !== undefined) return
      const { promise: ended, resolve: onEnd } = Promise.withResolvers<void>()
      await run(() => this.#connect(onEnd))
      // The port and the task's result are not ordered.
      await ended
    } catch (error) {
      // Report a failed flush or a dead worker through `next`.
      this.#fail(engineError(error, 'export a snapshot'))
    } finally {
      this.#port?.close()
      this.#port = undefined
    }
  }

  /** Replaces the port of an earlier attempt, which has sent nothing. */
  #connect(onEnd: () => void): MessagePort {
    this.#port?.close()
    const { port1, port2 } = new MessageChannel()
    this.#port = port1
    port1.on('message', (message: ToMain) => {
      if (this.#port !== port1) return
      this.#receive(message)
      if (message.kind === 'end') onEnd()
    })
    if (this.#failure !== undefined) this.#post({ kind: 'cancel' })
    return port2
  }

  #receive(message: ToMain): void {
    if (this.#failure !== undefined) return
    switch (message.kind) {
      case 'state':
        this.#stateWaiter?.resolve(message.state)
        break
      case 'chunk': {
        const waiter = this.#chunkWaiter
        if (waiter === undefined) {
          this.#chunks.push(message.chunk)
          break
        }
        this.#chunkWaiter = undefined
        this.#post({ kind: 'credit' })
        waiter.resolve(message.chunk)
        break
      }
      case 'end':
        this.#end(message.complete, message.outcome)
        break
    }
  }

  #end(complete: boolean, outcome: TaskOutcome): void {
    if (!outcome.ok) {
      this.#fail(new DataStoreError(outcome.code, outcome.message))
      return
    }
    // A worker stops early only after `cancel`, which has already failed this export.
    assert(complete, 'an export that was not cancelled is complete')
    this.#complete = true
    this.#chunkWaiter?.resolve(undefined)
    this.#chunkWaiter = undefined
  }

  #fail(error: DataStoreError): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.#chunks.length = 0
    this.#stateWaiter?.reject(error)
    this.#chunkWaiter?.reject(error)
    this.#chunkWaiter = undefined
  }

  #post(message: ToWorker): void {
    this.#port?.postMessage(message)
  }
}
