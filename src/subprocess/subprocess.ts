/** Starts and supervises a child process. */
import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'

export interface SubprocessOptions {
  readonly cwd?: string
  readonly env?: NodeJS.ProcessEnv
  /** Runs the child as another user, which requires root. */
  readonly user?: { readonly uid: number; readonly gid: number } | undefined
  /** Makes the child a process group leader, so that `kill` also reaches its descendants. */
  readonly isGroupLeader?: boolean
  /** Receives each line of standard output and standard error. */
  readonly onLine: (line: string) => void
  /** Opens an IPC channel, whose closing also tells the child that this process has died. */
  readonly onMessage?: (message: unknown) => void
  /** Called if the program cannot be started or signalled. */
  readonly onError: (error: Error) => void
}

export interface Exit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

export class Subprocess {
  /** Resolves after the process has exited and all its output has been read, or has failed to start. Never rejects. */
  readonly exited: Promise<Exit>
  readonly #child: ChildProcess
  readonly #isGroupLeader: boolean
  #exit: Exit | undefined

  constructor([program = '', ...args]: readonly string[], options: SubprocessOptions) {
    const { cwd, env, user, isGroupLeader = false, onLine, onMessage, onError } = options
    const child = spawn(program, args, {
      cwd,
      env,
      ...user,
      detached: isGroupLeader,
      stdio: ['ignore', 'pipe', 'pipe', ...(onMessage === undefined ? [] : (['ipc'] as const))],
    })
    this.#child = child
    this.#isGroupLeader = isGroupLeader
    for (const input of [child.stdout, child.stderr]) if (input) createInterface({ input }).on('line', onLine)
    if (onMessage !== undefined) child.on('message', onMessage)
    this.exited = new Promise((resolve) => {
      const end = (exit: Exit): void => {
        this.#exit ??= exit
        resolve(exit)
      }
      child.once('close', (code, signal) => end({ code, signal }))
      child.on('error', (error) => {
        onError(error)
        if (child.pid === undefined) end({ code: null, signal: null })
      })
    })
  }

  /** Undefined if the program could not be started. */
  get pid(): number | undefined {
    return this.#child.pid
  }

  /** The result of `exited`, once it has resolved. */
  get exit(): Exit | undefined {
    return this.#exit
  }

  get isRunning(): boolean {
    return this.pid !== undefined && this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** Does nothing unless the process is running. */
  signal(signal: NodeJS.Signals): void {
    if (this.isRunning) this.#child.kill(signal)
  }

  /** Sends SIGKILL synchronously, so that it can be called from an exit handler, then waits for the exit. */
  async kill(): Promise<void> {
    if (this.pid !== undefined && this.isRunning) {
      try {
        process.kill(this.#isGroupLeader ? -this.pid : this.pid, 'SIGKILL')
      } catch (error) {
        // The process may have exited since the check.
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
    await this.exited
  }
}
