/**
 * The main thread's end of an export that a worker runs: a queue of chunks, refilled by returning a credit for each one
 * taken.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { assert } from '../../base/index.ts'
import { DataStoreError, type SnapshotExport } from '../data-store.ts'
import { engineError } from '../engines/engine-error.ts'
import type { TaskOutcome, ToMain, ToWorker } from './worker-protocol.ts'

/** Runs the task, and resolves when it has ended. `connect` returns the port for one attempt. */
export type RunExport = (connect: () => MessagePort) => Promise<TaskOutcome>

interface Waiter<T> {
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
}

export class WorkerExport implements SnapshotExport {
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
      let onEnd = (): void => {}
      const ended = new Promise<void>((resolve) => {
        onEnd = resolve
      })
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
