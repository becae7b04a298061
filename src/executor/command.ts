/** A command that waits in an instance's queue, or belongs to the group that is being evaluated. */
import type { CommandOutcome, ErrorValue, ExecuteRequest, Reply } from '../protocol/index.ts'
import { canonicalFingerprint } from './fingerprint.ts'
import { type MachineHost, toPlainError, type Verdict } from './machine-host.ts'

/** The approximate memory of a queued command, without its text. */
const OVERHEAD_BYTES = 1024

/** The part of a store's call that the executor needs. */
export interface Caller {
  readonly deadlineMs: number
  answer(reply: Reply): void
}

export class Command {
  readonly request: ExecuteRequest
  readonly host: MachineHost
  readonly deadlineMs: number
  /** True while its group is running, and may therefore commit. */
  isRunning = false
  /**
   * Set after an increment has failed its group's commit. The next run reads the incremented keys, so that only the
   * responsible command is rejected.
   */
  checksIncrements = false
  /** Replaces the evaluation of a command that ended its thread or has unacceptable writes, so it gets a receipt. */
  verdict: Verdict | undefined
  #canonical: number | undefined
  #caller: Caller | undefined

  constructor(request: ExecuteRequest, host: MachineHost, caller: Caller) {
    this.request = request
    this.host = host
    this.deadlineMs = caller.deadlineMs
    this.#caller = caller
  }

  get isAnswered(): boolean {
    return this.#caller === undefined
  }

  get bytes(): number {
    return OVERHEAD_BYTES + this.request.key.length + this.request.command.length
  }

  get canonicalFingerprint(): number {
    this.#canonical ??= canonicalFingerprint(this.request)
    return this.#canonical
  }

  complete(outcome: CommandOutcome): void {
    this.#answer({ kind: 'execute', outcome })
  }

  /** Fails this attempt only. */
  fail(error: ErrorValue): void {
    this.#answer({ kind: 'error', error: toPlainError(error) })
  }

  #answer(reply: Reply): void {
    const caller = this.#caller
    this.#caller = undefined
    caller?.answer(reply)
  }
}
