/** Tracks the benchmark's child processes and kills them when it exits. */
import { ServerProcess, type SubprocessOptions } from '../../src/subprocess/index.ts'
import { OperatingError } from '../operating-error.ts'

/** A process that was started successfully. */
export type Child = ServerProcess & { readonly pid: number }

/**
 * Pauses and resumes the processes of one system. `resume` throws if one has exited, because results would be invalid.
 */
export function pausing(children: readonly Child[]): { readonly pause: () => void; readonly resume: () => void } {
  const pause = (): void => {
    for (const child of children) child.signal('SIGSTOP')
  }
  const resume = (): void => {
    for (const child of children) child.signal('SIGCONT')
    const exited = children.find((child) => !child.isRunning)
    if (exited !== undefined) throw new OperatingError(`${exited.name} has exited:\n${exited.output()}`)
  }
  return { pause, resume }
}

export class ChildProcesses {
  readonly #running = new Set<ServerProcess>()
  readonly #killAll = (): void => {
    for (const child of this.#running) void child.kill()
  }

  constructor() {
    process.on('exit', this.#killAll)
  }

  /** Kills the remaining processes and removes the exit hook. */
  close(): void {
    this.#killAll()
    process.off('exit', this.#killAll)
  }

  /** Throws if the program cannot be started. It does not wait for readiness. */
  start(name: string, command: string, args: readonly string[], cwd: string, user?: SubprocessOptions['user']): Child {
    const child = new ServerProcess(name, [command, ...args], { cwd, user })
    if (child.pid === undefined)
      throw new OperatingError(`${name} cannot be started: check that ${command} is executable`)
    this.#running.add(child)
    void child.exited.then(() => this.#running.delete(child))
    return child as Child
  }
}
