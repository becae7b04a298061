/** A data store's Piscina pool. Threads start on demand and exit when idle. */
import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import type { Piscina } from 'piscina'
import { errorMessage } from '../../base/index.ts'
import { BUILD_ID, lazily, requireOwnFiles } from '../../installation/index.ts'
import type { Attempt, Envelope } from './worker-protocol.ts'

/** More threads would compete with request processing. */
const THREADS_MAX = availableParallelism() < 4 ? 1 : 2
/** Tasks mostly allocate short-lived buffers, which only a collection frees. A small young generation does that early. */
const YOUNG_GENERATION_MB = 6
/** An export mostly waits for its reader, so tasks share a thread. */
const TASKS_PER_THREAD_MAX = 16
/** Moves come in bursts, and starting a thread takes half a second. */
const IDLE_MS_MAX = 30_000

/** Most short-lived embedded stores never need a worker. */
const loadPiscina = lazily(() => import('piscina'))

export class WorkerPool {
  readonly #pool: Promise<Piscina>
  /** The reject functions of unfinished tasks. A race with one shared promise would retain every task's result. */
  readonly #unfinished = new Map<(error: unknown) => void, Attempt>()
  #broken = false

  constructor() {
    const reason = snapshotWorkersUnavailable()
    if (reason !== undefined) throw new Error(reason)
    this.#pool = this.#open()
    // `run` reports the failure.
    this.#pool.catch(() => {
      this.#broken = true
    })
  }

  async #open(): Promise<Piscina> {
    const { Piscina } = await loadPiscina()
    const filename = workerFile()
    const pool = new Piscina({
      filename,
      name: 'run',
      ...withoutPreloads(),
      minThreads: 0,
      maxThreads: THREADS_MAX,
      concurrentTasksPerWorker: TASKS_PER_THREAD_MAX,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      idleTimeout: IDLE_MS_MAX,
      // Idle threads must keep running their event loops, so that ports close.
      atomics: 'disabled',
    })
    // If a thread dies outside a task, such as at start-up, Piscina leaves the tasks queued. Those of other threads go on.
    const abandon = (error: unknown): void => {
      this.#broken = true
      for (const [reject, { hasBegun }] of this.#unfinished) if (hasBegun?.() !== true) reject(error)
    }
    pool.on('error', abandon)
    // A thread may also exit without an error. If there is one, it follows this event.
    pool.on('workerDestroy', () =>
      queueMicrotask(() => {
        if (pool.threads.length === 0 && pool.queueSize > 0) abandon(new Error('the thread exited as it started'))
      }),
    )
    return pool
  }

  /** Whether a new pool is needed. */
  get broken(): boolean {
    return this.#broken
  }

  /** Rejects if another build is installed, or if the thread cannot start or dies. */
  async run<T>(attempt: Attempt): Promise<T> {
    // Any task may start a thread.
    requireOwnFiles()
    const envelope: Envelope = { build: BUILD_ID, task: attempt.task }
    const options = { transferList: [...(attempt.ports ?? [])] as never }
    const running = this.#pool.then((pool): Promise<T> => pool.run(envelope, options))
    return await new Promise<T>((resolve, reject) => {
      this.#unfinished.set(reject, attempt)
      void running.then(resolve, reject).finally(() => this.#unfinished.delete(reject))
    })
  }

  /** Stops the threads. No task may be running. */
  async close(): Promise<void> {
    const pool = await this.#pool.catch(() => undefined)
    await pool?.destroy()
  }
}

/** Returns why no worker can start, as far as that is known without starting one. */
export function snapshotWorkersUnavailable(): string | undefined {
  // Next to a bundle, `worker.js` could be one of the application's own files.
  if (!/\/worker-pool\.[jt]s\b/.test(import.meta.url ?? '')) return 'the package has been bundled'
  if (process.permission?.has('worker') === false) return "Node's permission model requires --allow-worker"
  return existsSync(workerFile()) ? undefined : `${workerFile()} is missing`
}

/** The bundler replaces this expression with the path of the bundled worker. */
function workerFile(): string {
  return fileURLToPath(new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './worker.js', import.meta.url))
}

/** Starts a worker and stops it again. Resolves with the reason if that fails. */
export async function checkSnapshotWorkers(): Promise<string | undefined> {
  let pool: WorkerPool | undefined
  try {
    pool = new WorkerPool()
    await pool.run({ task: { kind: 'ping' } })
    return undefined
  } catch (error) {
    return errorMessage(error)
  } finally {
    await pool?.close()
  }
}

/** A thread would run the process's preloaded modules again, which fails if one opens a port. */
function withoutPreloads(): { execArgv?: string[]; env?: Record<string, string> } {
  // Under Yarn Plug'n'Play, a preload resolves the packages.
  if (process.versions.pnp !== undefined) return {}
  return { execArgv: [], env: { ...process.env, NODE_OPTIONS: '' } }
}
