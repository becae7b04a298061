/** One worker thread that runs machines, from its start until it exits or is terminated for being blocked. */
import { Worker, type WorkerOptions } from 'node:worker_threads'
import type { Clock, Timer } from '../../base/index.ts'
import {
  type Evaluation,
  fault,
  type GroupReads,
  type GroupTask,
  type Interruption,
  type IsolatedHost,
  toPlainError,
} from '../../executor/index.ts'
import { errorValue, FlotillaError } from '../../protocol/index.ts'
import { type FromThread, HEARTBEAT_MS, SLOT, type ThreadData, type ToThread } from './messages.ts'

const LOAD_MS_MAX = 60_000
/** How long code that no command started may block the thread. */
const UNOWNED_MS_MAX = 5_000
/** Lets the thread enforce a time limit itself if it can, which is cheaper than replacing it. */
const GRACE_MS = 2 * HEARTBEAT_MS

export interface ThreadOptions {
  readonly entry: URL
  readonly paths: readonly string[]
  readonly worker: WorkerOptions
}

interface RunningGroup {
  readonly reads: GroupReads
  readonly resolve: (result: Evaluation | Interruption) => void
}

export class MachineThread {
  /** Resolves with the names of the machines, or with the reason why they were not loaded. */
  readonly loaded: Promise<readonly string[] | Error>
  hasExited = false
  /** Whether several groups filled the heap, so that none of them could be blamed. */
  wasOvercommitted = false
  readonly #worker: Worker
  readonly #clock: Clock
  readonly #onStrayFault: IsolatedHost['onStrayFault']
  readonly #activity = new Int32Array(new SharedArrayBuffer(4 * Object.keys(SLOT).length))
  readonly #groups = new Map<number, RunningGroup>()
  /** How long each command has been seen running since the last heartbeat. */
  readonly #blockedMs = new Map<string, number>()
  #settleLoad: (result: readonly string[] | Error) => void = () => {}
  #names: readonly string[] | undefined
  #timer: Timer
  #heartbeat = 0
  #lastGroup = 0

  constructor({ entry, paths, worker }: ThreadOptions, clock: Clock, onStrayFault: IsolatedHost['onStrayFault']) {
    this.#clock = clock
    this.#onStrayFault = onStrayFault
    this.loaded = new Promise((resolve) => {
      this.#settleLoad = resolve
    })
    this.#worker = new Worker(entry, {
      ...worker,
      workerData: { paths, activity: this.#activity } satisfies ThreadData,
    })
    this.#worker.on('message', (message: FromThread) => this.#receive(message))
    this.#worker.on('error', (error) => {
      this.wasOvercommitted = Object(error).code === 'ERR_WORKER_OUT_OF_MEMORY' && this.#groups.size > 1
      if (!this.wasOvercommitted) return this.#fail(error instanceof Error ? error.message : 'the thread failed')
      this.#onStrayFault(undefined, 'concurrent commands filled the heap; raise store.memoryBytes')
      this.terminate()
    })
    this.#worker.on('exit', (code) => this.#fail(`the machine ended its thread with exit code ${code}`))
    this.#timer = clock.after(LOAD_MS_MAX, () => this.#fail(`the machines did not load within ${LOAD_MS_MAX} ms`))
  }

  evaluate(task: GroupTask, reads: GroupReads): Promise<Evaluation | Interruption> {
    if (this.hasExited) return Promise.resolve({ kind: 'interrupted', culprit: undefined })
    this.#lastGroup = (this.#lastGroup % 2 ** 30) + 1
    this.#send({ kind: 'evaluate', group: this.#lastGroup, task })
    return new Promise((resolve) => this.#groups.set(this.#lastGroup, { reads, resolve }))
  }

  terminate(): void {
    this.hasExited = true
    this.#timer.cancel()
    this.#settleLoad(new Error('the thread was terminated'))
    // Not awaited, because a blocking system call delays it indefinitely.
    void this.#worker.terminate()
    for (const { resolve } of this.#groups.values()) resolve({ kind: 'interrupted', culprit: undefined })
    this.#groups.clear()
  }

  #send(message: ToThread): void {
    this.#worker.postMessage(message)
  }

  #receive(message: FromThread): void {
    if (this.hasExited) return
    // A module can post anything to its parent port.
    switch (message?.kind) {
      case 'ready':
        this.#names = message.names
        this.#timer.cancel()
        this.#watch()
        this.#settleLoad(message.names)
        break
      case 'read':
        void this.#read(message)
        break
      case 'evaluated':
        this.#groups.get(message.group)?.resolve(message.evaluation)
        this.#groups.delete(message.group)
        break
      case 'fault':
        this.#onStrayFault(message.machine, message.stack)
    }
  }

  async #read({ group, id, read }: FromThread & { kind: 'read' }): Promise<void> {
    try {
      const reads = this.#groups.get(group)?.reads
      if (reads === undefined) throw new FlotillaError(errorValue('INVALID_ARGUMENT', 'the command has ended'))
      this.#send({ kind: 'read', id, result: await ('keys' in read ? reads.get(read.keys) : reads.page(read.range)) })
    } catch (error) {
      const value = error instanceof FlotillaError ? toPlainError(error) : errorValue('INTERNAL', String(error))
      this.#send({ kind: 'read', id, error: value })
    }
  }

  /** Counts samples instead of elapsed time, so that a pause of the whole process is not blamed on a command. */
  readonly #watch = (): void => {
    this.#timer = this.#clock.after(HEARTBEAT_MS, this.#watch)
    const activity = this.#sample()
    if (activity.heartbeat !== this.#heartbeat) this.#blockedMs.clear()
    this.#heartbeat = activity.heartbeat
    const owner = activity.group === 0 ? '' : `${activity.group}/${activity.position}`
    const limitMs = activity.group === 0 ? UNOWNED_MS_MAX : activity.limitMs
    const blockedMs = (this.#blockedMs.get(owner) ?? 0) + HEARTBEAT_MS
    this.#blockedMs.set(owner, blockedMs)
    if (blockedMs > limitMs + GRACE_MS) this.#fail(`the machine did not finish within ${limitMs} ms`, activity)
  }

  #sample(): Record<keyof typeof SLOT, number> {
    const [heartbeat = 0, group = 0, position = 0, machine = 0, limitMs = 0] = this.#activity
    return { heartbeat, group, position, machine, limitMs }
  }

  #fail(message: string, { group, position, machine } = this.#sample()): void {
    if (this.hasExited) return
    const running = this.#groups.get(group)
    if (this.#names === undefined) this.#settleLoad(new Error(message))
    else if (running === undefined) this.#onStrayFault(group === 0 ? undefined : this.#names[machine], message)
    else running.resolve({ kind: 'interrupted', culprit: { position, verdict: fault(message) } })
    this.terminate()
  }
}
