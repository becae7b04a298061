/** Runs the two programs of the benchmark, `script.ts` and `application.ts`, as child processes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { OperatingError } from '../operating-error.ts'
import { type ChildProcesses, packageRoot } from '../systems/index.ts'
import type { RateRequest } from './application.ts'
import type { SystemName } from './databases.ts'

export interface ScriptResult {
  /** From the start of the process to its exit. */
  readonly elapsedMs: number
  readonly residentBytes: number
}

export async function runScript(children: ChildProcesses, system: SystemName, data: string): Promise<ScriptResult> {
  const words = [programPath('script'), system, data]
  const startedMs = performance.now()
  const child = children.start(`the script of ${system}`, process.execPath, words, packageRoot())
  const { code } = await child.exited
  const elapsedMs = performance.now() - startedMs
  const printed = child.lines.findLast((line) => /^\d+$/.test(line))
  if (code !== 0 || printed === undefined) throw new OperatingError(`a script failed:\n${child.output()}`)
  return { elapsedMs, residentBytes: Number(printed) }
}

export class Application {
  readonly #system: SystemName
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>
  /** Resolves when the documents are loaded. */
  readonly loaded: Promise<unknown>
  readonly kill = (): void => void this.#child.kill('SIGKILL')

  constructor(system: SystemName, data: string, documents: number) {
    this.#system = system
    this.#child = spawn(process.execPath, [programPath('application'), system, data, String(documents)], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    // Runs before the hook that removes the data.
    process.prependListener('exit', this.kill)
    this.#exited = once(this.#child, 'exit').finally(() => process.off('exit', this.kill))
    this.loaded = this.#nextMessage()
  }

  /** Returns operations per second. */
  async measure(request: RateRequest): Promise<number> {
    if (!this.#child.connected) throw this.#failure()
    this.#child.send(request)
    return Number(await this.#nextMessage())
  }

  async close(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect()
    await this.#exited
    if (this.#child.exitCode !== 0) throw this.#failure()
  }

  async #nextMessage(): Promise<unknown> {
    const failed = this.#exited.then(() => Promise.reject(this.#failure()))
    const [message] = await Promise.race([once(this.#child, 'message'), failed])
    return message
  }

  #failure(): OperatingError {
    const { exitCode, signalCode } = this.#child
    return new OperatingError(`the process of ${this.#system} exited with ${signalCode ?? `code ${exitCode}`}`)
  }
}

function programPath(name: 'script' | 'application'): string {
  return join(packageRoot(), 'dist', 'bench', 'embedded', `${name}.js`)
}
