/** A child process of a test. Its process group never outlives the test. */
import { type Exit, ServerProcess } from '../../../src/subprocess/index.ts'
import { poll } from './poll.ts'

export type { Exit }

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

export class ManagedProcess extends ServerProcess {
  #wasEnded = false

  constructor(name: string, command: readonly string[], environment: NodeJS.ProcessEnv = {}) {
    super(name, command, { isGroupLeader: true, env: { ...process.env, NODE_TEST_CONTEXT: undefined, ...environment } })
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
}
