/**
 * The children a comparison starts: each in a record, so that all are ended at the end, on an interrupt, and when this process exits for
 * any reason. Knows no database. One instance per comparison, owned by its composition root.
 */
import { type ChildProcess, spawn } from 'node:child_process'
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
  readonly #running = new Set<ChildProcess>()
  readonly #killAll = (): void => {
    for (const child of this.#running) child.kill('SIGKILL')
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
    const child = spawn(command, args, { cwd, stdio: ['ignore', 'pipe', 'pipe'] })
    let kept = ''
    let exit: string | undefined
    const keep = (chunk: Buffer): void => {
      kept = (kept + chunk.toString()).slice(-OUTPUT_KEPT_CHARS)
    }
    child.stdout.on('data', keep)
    child.stderr.on('data', keep)
    const ended = new Promise<void>((resolve) => {
      child.on('exit', (code, signal) => {
        exit = signal ?? `exit code ${code}`
        this.#running.delete(child)
        resolve()
      })
    })
    return new Promise((resolve, reject) => {
      child.on('error', reject)
      child.on('spawn', () => {
        this.#running.add(child)
        resolve({
          pid: child.pid as number,
          name,
          output: () => kept,
          exited: () => exit,
          stop: () => stopChild(child, ended),
          kill: () => {
            child.kill('SIGKILL')
            return ended
          },
        })
      })
    })
  }
}

async function stopChild(child: ChildProcess, ended: Promise<void>): Promise<void> {
  child.kill('SIGTERM')
  // A process that stands still would hear of it only then.
  child.kill('SIGCONT')
  const killer = setTimeout(() => child.kill('SIGKILL'), STOP_GRACE_MS)
  await ended
  clearTimeout(killer)
}
