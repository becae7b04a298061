/**
 * The children a comparison starts: each in a record, so that all are ended at the end, on an interrupt, and when this process exits for
 * any reason. Knows no database. One instance per comparison, owned by its composition root.
 */
import { Subprocess } from '../../src/subprocess/index.ts'
import { OperatingError } from '../operating-error.ts'

const OUTPUT_KEPT_CHARS = 4000
const STOP_GRACE_MS = 10_000

export interface Child {
  readonly pid: number
  readonly name: string
  /** The last output, for the message when something went wrong. */
  output(): string
  /** Undefined while it runs. */
  exited(): string | undefined
  /** SIGTERM, and SIGKILL when that takes more than 10 s. Also of one that was paused. */
  stop(): Promise<void>
  /** SIGKILL; resolves when it has ended. */
  kill(): Promise<void>
}

/** How several children that serve together are paused and resumed. Resuming throws where one has ended: what the rest of them do would be misread. */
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

  /** Kills what still runs and forgets the exit hook. */
  close(): void {
    this.#killAll()
    process.off('exit', this.#killAll)
  }

  /** Starts `command`. Rejects when it cannot be started at all; whether it gets ready is the caller's to find out. */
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
