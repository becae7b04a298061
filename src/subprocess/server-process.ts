/** A named child process whose recent output is kept for error messages. */
import { Subprocess, type SubprocessOptions } from './subprocess.ts'

const LINES_MAX = 20_000
const STOP_GRACE_MS = 10_000

export class ServerProcess extends Subprocess {
  readonly name: string
  readonly lines: string[]
  readonly #startedMs = performance.now()

  constructor(
    name: string,
    command: readonly string[],
    options: Pick<SubprocessOptions, 'cwd' | 'env' | 'user' | 'isGroupLeader'> = {},
  ) {
    const lines: string[] = []
    super(command, {
      ...options,
      onLine(line) {
        if (lines.push(line) > LINES_MAX) lines.shift()
      },
      onError: (error) => lines.push(`cannot be started: ${error.message}`),
    })
    this.name = name
    this.lines = lines
  }

  /** Sends SIGTERM, then SIGKILL after 10 s. Also works on a paused process. */
  async stop(): Promise<void> {
    this.signal('SIGTERM')
    // A paused process handles the signal only after it resumes.
    this.signal('SIGCONT')
    const timer = setTimeout(() => this.signal('SIGKILL'), STOP_GRACE_MS)
    await this.exited
    clearTimeout(timer)
  }

  /** The name and state of the process, followed by its last lines. */
  output(linesMax = 60): string {
    const shown = this.lines.slice(-linesMax).map((line) => `    ${line}`)
    return [`  ${this.name} (pid ${this.pid ?? 'none'}, ${this.#describe()}):`, ...shown].join('\n')
  }

  #describe(): string {
    if (this.exit !== undefined) return `exited with ${this.exit.signal ?? `code ${this.exit.code}`}`
    return this.isRunning ? `running for ${Math.round(performance.now() - this.#startedMs)} ms` : 'not running'
  }
}
