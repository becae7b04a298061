/** A command that waits in an instance's queue, or belongs to the group that is being evaluated. */
import type { AnyMachine } from '../client/index.ts'
import type { CommandOutcome, ErrorValue, ExecuteRequest, Reply } from '../protocol/index.ts'

/** The part of a store's call that the executor needs. */
export interface Caller {
  readonly deadlineMs: number
  answer(reply: Reply): void
}

export class Command {
  readonly request: ExecuteRequest
  readonly machine: AnyMachine
  readonly deadlineMs: number
  /** True while its group is running, and may therefore commit. */
  isRunning = false
  /**
   * Set after an increment has failed its group's commit. The next run reads the incremented keys, so that only the
   * responsible command is rejected.
   */
  checksIncrements = false
  /** Replaces the evaluation after a shard has rejected the command's writes, so that the failure gets a receipt. */
  verdict: CommandOutcome | undefined
  #caller: Caller | undefined

  constructor(request: ExecuteRequest, machine: AnyMachine, caller: Caller) {
    this.request = request
    this.machine = machine
    this.deadlineMs = caller.deadlineMs
    this.#caller = caller
  }

  get isAnswered(): boolean {
    return this.#caller === undefined
  }

  conclude(outcome: CommandOutcome): void {
    this.#answer({ kind: 'execute', outcome })
  }

  /** Fails this attempt only. Routing hints are dropped, because they may describe another shard. */
  fail({ code, message, outcome, retryable, hint, reason }: ErrorValue): void {
    const details = { ...(hint === undefined ? {} : { hint }), ...(reason === undefined ? {} : { reason }) }
    this.#answer({ kind: 'error', error: { code, message, outcome, retryable, ...details } })
  }

  #answer(reply: Reply): void {
    const caller = this.#caller
    this.#caller = undefined
    caller?.answer(reply)
  }
}
