/** A child process of a test. Its output is kept for failure reports, and its process group never outlives the test. */
import { type Exit, Subprocess } from '../../../src/subprocess/index.ts'
import { poll } from './poll.ts'

export type { Exit }

const LINES_MAX = 20_000

const running = new Set<ManagedProcess>()

export function killAll(): void {
  for (const child of running) void child.kill()
}

process.once('exit', killAll)
for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  // The test runner sends these on a timeout. Without a handler, the children would be orphaned.
  process.once(signal, () => {
    killAll()
    process.exit(1)
  })
}

export class ManagedProcess extends Subprocess {
  readonly name: string
  readonly lines: string[]
  readonly #startedMs = performance.now()
  #wasEnded = false

  constructor(name: string, command: readonly string[], environment: NodeJS.ProcessEnv = {}) {
    const lines: string[] = []
    super(command, {
      isGroupLeader: true,
      env: { ...process.env, NODE_TEST_CONTEXT: undefined, ...environment },
      onLine(line) {
        if (lines.push(line) > LINES_MAX) lines.shift()
      },
      onError: (error) => lines.push(`cannot be started: ${error.message}`),
    })
    this.name = name
    this.lines = lines
    running.add(this)
    void this.exited.then(() => running.delete(this))
  }

  /** Whether the test has terminated or killed it. */
  get wasEnded(): boolean {
    return this.#wasEnded
  }

  override signal(signal: NodeJS.Signals): void {
    this.#wasEnded ||= this.isRunning && signal !== 'SIGSTOP' && signal !== 'SIGCONT'
    super.signal(signal)
  }

  override kill(): Promise<void> {
    this.#wasEnded ||= this.isRunning
    return super.kill()
  }

  /** Waits for the exit, and fails after `deadlineMs`. */
  async ended(deadlineMs: number): Promise<Exit> {
    await poll(`the exit of ${this.name}`, deadlineMs, () => this.exit !== undefined)
    return await this.exited
  }

  output(linesMax = 60): string {
    const shown = this.lines.slice(-linesMax).map((line) => `    ${line}`)
    return [`  ${this.name} (pid ${this.pid ?? 'none'}, ${this.#describe()}):`, ...shown].join('\n')
  }

  #describe(): string {
    if (this.exit !== undefined) return `exited with ${this.exit.signal ?? `code ${this.exit.code}`}`
    return `running for ${Math.round(performance.now() - this.#startedMs)} ms`
  }
}
