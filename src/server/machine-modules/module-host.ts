/** Runs the machines of modules on a worker thread, and replaces that thread when it ends. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { WorkerOptions } from 'node:worker_threads'
import type { Clock } from '../../base/index.ts'
import { invalidOption } from '../../client/index.ts'
import type { GroupReads, GroupTask, IsolatedHost } from '../../executor/index.ts'
import { errorValue, FlotillaError } from '../../protocol/index.ts'
import { MachineThread, type ThreadOptions } from './machine-thread.ts'

const HEAP_MIB_MIN = 128
const RELOAD_DELAY_MS = 1_000
/** How long groups run one at a time after several have filled the heap. */
const SERIAL_MS = 10_000

export class ModuleHost implements IsolatedHost {
  names: readonly string[] = []
  onStrayFault: IsolatedHost['onStrayFault'] = () => {}
  readonly #options: ThreadOptions
  readonly #clock: Clock
  #thread: MachineThread
  #reloadAtMs = 0
  #serialUntilMs = 0
  #lastSerial: Promise<unknown> = Promise.resolve()
  #isClosed = false

  /** Rejects with INVALID_ARGUMENT if the thread cannot start or a module cannot be loaded. */
  static async start(modules: readonly string[], heapBytes: number, clock: Clock): Promise<ModuleHost> {
    const entry = entryPoint()
    const paths = modules.map((path) => resolve(path))
    const resourceLimits = { maxOldGenerationSizeMb: Math.max(HEAP_MIB_MIN, heapBytes / 2 ** 20) }
    const errors = new Set<string>()
    // A preload may be unable to run twice, for example if it opens a port. However, a module may need it as a loader.
    for (const flags of [withoutPreloads(entry), {}]) {
      const host = new ModuleHost({ entry, paths, worker: { ...flags, resourceLimits } }, clock)
      const loaded = await host.#thread.loaded
      if (!(loaded instanceof Error)) {
        host.names = loaded
        return host
      }
      errors.add(loaded.message)
    }
    throw invalidOption([...errors].join('\nwith the preloads of this process, which must support worker threads: '))
  }

  private constructor(options: ThreadOptions, clock: Clock) {
    this.#options = options
    this.#clock = clock
    this.#thread = this.#spawn()
  }

  evaluate(task: GroupTask, reads: GroupReads): ReturnType<IsolatedHost['evaluate']> {
    const start = (): ReturnType<IsolatedHost['evaluate']> => this.#evaluate(task, reads)
    if (this.#thread.wasOvercommitted) this.#serialUntilMs = this.#clock.nowMs() + SERIAL_MS
    if (this.#clock.nowMs() >= this.#serialUntilMs) return start()
    const result = this.#lastSerial.then(start, start)
    this.#lastSerial = result
    return result
  }

  async #evaluate(task: GroupTask, reads: GroupReads): ReturnType<IsolatedHost['evaluate']> {
    if (this.#isClosed) throw new FlotillaError(errorValue('DRAINING', 'the store is stopping'))
    if (this.#thread.hasExited && this.#clock.nowMs() >= this.#reloadAtMs) this.#thread = this.#spawn()
    const thread = this.#thread
    const loaded = await thread.loaded
    // The files may have changed since the store started.
    const missing = task.commands.find(({ request }) => loaded instanceof Error || !loaded.includes(request.machine))
    if (missing === undefined) return await thread.evaluate(task, reads)
    const { machine } = missing.request
    const nowMs = this.#clock.nowMs()
    if (thread.hasExited && nowMs >= this.#reloadAtMs) this.#reloadAtMs = nowMs + RELOAD_DELAY_MS
    if (!this.#isClosed)
      this.onStrayFault(machine, loaded instanceof Error ? loaded.message : 'it is no longer exported')
    throw new FlotillaError(errorValue('NOT_READY', `the store cannot reload the machine ${machine}; see its log`))
  }

  close(): void {
    this.#isClosed = true
    this.#thread.terminate()
  }

  #spawn(): MachineThread {
    return new MachineThread(this.#options, this.#clock, (machine, stack) => this.onStrayFault(machine, stack))
  }
}

function entryPoint(): URL {
  // A CommonJS bundle has no module URL.
  const base: string | undefined = import.meta.url
  const entry = base && new URL(`./machine-worker.${base.endsWith('.ts') ? 'ts' : 'js'}`, base)
  if (entry && existsSync(entry)) return entry
  throw invalidOption(
    'machines: the worker script is missing. If the application is bundled, mark flotilla as external ' +
      '(esbuild: --external:flotilla), or pass machine definitions instead of module paths',
  )
}

function withoutPreloads(entry: URL): WorkerOptions {
  const env = { ...process.env, NODE_OPTIONS: '' }
  if (!entry.pathname.endsWith('.ts') || Reflect.get(process.features, 'typescript')) return { env, execArgv: [] }
  // Runs the sources on versions of Node that do not strip types.
  const register = JSON.stringify(import.meta.resolve('tsx/esm/api'))
  return { env, execArgv: ['--import', `data:text/javascript,import{register}from${register};register()`] }
}
