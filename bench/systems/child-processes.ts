/** Tracks the benchmark's child processes and kills them when it exits. */
import { Subprocess } from '../../src/subprocess/index.ts'
import { OperatingError } from '../operating-error.ts'

const OUTPUT_KEPT_CHARS = 4000
const STOP_GRACE_MS = 10_000

export interface Child {
  readonly pid: number
  readonly name: string
  /** The recent output, for error messages. */
  output(): string
  /** Undefined while it runs. */
  exited(): string | undefined
  /** Sends SIGTERM, then SIGKILL after 10 s. Also works on a paused process. */
  stop(): Promise<void>
  /** SIGKILL; resolves when it has ended. */
  kill(): Promise<void>
}

/**
 * Pauses and resumes the processes of one system. `resume` throws if one has exited, because results would be invalid.
 */
export function pausing(children: readonly Child[]): { readonly pause: () => void; readonly resume: () => void } {
  const tell = (signal: 'SIGSTOP' | 'SIGCONT') => (): void => {
    for (const child of children) if (child.exited() === undefined) process.kill(child.pid, signal)
  }
  const resume = (): void => {
    tell('SIGCONT')()
    const ended = children.find((child) => child.exited() !== undefined)
    if (ended !== undefined)
      throw new OperatingError(`${ended.name} has ended (${ended.exited()}); its last output:\n${ended.output()}`)
  }
  return { pause: tell('SIGSTOP'), resume }
}

export class ChildProcesses {
  readonly #running = new Set<Subprocess>()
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

  /** Rejects if the program cannot be started. It does not wait for readiness. */
  start(name: string, command: string, args: readonly string[], cwd: string): Promise<Child> {
    return new Promise((resolve, reject) => {
      let kept = ''
      const onLine = (line: string): void => {
        kept = `${kept}${line}\n`.slice(-OUTPUT_KEPT_CHARS)
      }
      const child = new Subprocess([command, ...args], { cwd, onLine, onError: reject })
      if (child.pid === undefined) return
      this.#running.add(child)
      void child.exited.then(() => this.#running.delete(child))
      resolve({
        pid: child.pid,
        name,
        output: () => kept,
        exited: () =>
          child.isRunning ? undefined : (child.exit?.signal ?? `exit code ${child.exit?.code ?? 'unknown'}`),
        stop: () => stopChild(child),
        kill: () => child.kill(),
      })
    })
  }
}

async function stopChild(child: Subprocess): Promise<void> {
  child.signal('SIGTERM')
  // A paused process handles the signal only after it resumes.
  child.signal('SIGCONT')
  const killer = setTimeout(() => child.signal('SIGKILL'), STOP_GRACE_MS)
  await child.exited
  clearTimeout(killer)
}
