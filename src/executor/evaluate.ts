/** Runs the application's `apply` function for one command, within its time limit. */
import { type Clock, LIMITS, latin1ToBytes, utf8Decode } from '../base/index.ts'
import { PrefixedTx, type Tx, toJsonText } from '../client/index.ts'
import type { CommandOutcome, FlotillaError } from '../protocol/index.ts'
import type { Command } from './command.ts'
import { CommandTx } from './command-tx.ts'
import type { TimedReader } from './timed-reader.ts'

const MESSAGE_CHARS_MAX = 4096
const WATCHDOG_MS = 25

/** Evaluates the commands of one group, one at a time, with a single watchdog timer. */
export class Evaluator {
  readonly #group: Tx
  readonly #reader: TimedReader
  readonly #clock: Clock
  #timer: ReturnType<Clock['after']>
  #deadlineMs = 0
  #abandon: ((outcome: undefined) => void) | undefined

  constructor(group: Tx, reader: TimedReader, clock: Clock) {
    this.#group = group
    this.#reader = reader
    this.#clock = clock
    this.#timer = clock.after(WATCHDOG_MS, this.#check)
  }

  /** Returns an error instead of an outcome if the transaction denied or failed one of the command's operations. */
  async run(command: Command): Promise<CommandOutcome | FlotillaError> {
    const { machine, request } = command
    // Half of the caller's timeout leaves time to validate the reads and report the rejection.
    const limitMs = Math.min(machine.timeout ?? LIMITS.commandMsDefault, request.timeoutMs / 2)
    this.#deadlineMs = this.#reader.activeMs + limitMs
    const tx = new CommandTx(this.#group, request.prefixes, this.#isOverdue)
    const outcome = await new Promise<CommandOutcome | undefined>((resolve) => {
      this.#abandon = resolve
      void apply(command, tx).then(resolve)
    })
    tx.end()
    if (tx.failure !== undefined) return tx.failure
    if (outcome !== undefined && !this.#isOverdue()) return outcome
    return rejection(`the command did not finish within ${Math.round(limitMs)} ms`)
  }

  close(): void {
    this.#timer.cancel()
  }

  readonly #isOverdue = (): boolean => this.#reader.activeMs > this.#deadlineMs

  readonly #check = (): void => {
    this.#timer = this.#clock.after(WATCHDOG_MS, this.#check)
    if (this.#isOverdue()) this.#abandon?.(undefined)
  }
}

/** Never rejects. The command is parsed for each run, because an earlier run may have modified it. */
async function apply({ machine, request, checksIncrements }: Command, tx: CommandTx): Promise<CommandOutcome> {
  const { key, namespaceBytes, command } = request
  try {
    const instance = utf8Decode(latin1ToBytes(key.slice(namespaceBytes)))
    if (instance === undefined) return rejection('the instance key must be valid UTF-8')
    const scoped = namespaceBytes === 0 ? tx : new PrefixedTx(tx, latin1ToBytes(key.slice(0, namespaceBytes)))
    const result = await machine.apply(scoped, instance, JSON.parse(command) as never)
    if (checksIncrements) await tx.getMany(tx.incremented)
    return { kind: 'result', json: toJsonText(result ?? null, 'the result') }
  } catch (error) {
    return rejection(messageOf(error))
  }
}

function rejection(message: string): CommandOutcome {
  return { kind: 'failure', code: 'COMMAND_REJECTED', message: message.slice(0, MESSAGE_CHARS_MAX).toWellFormed() }
}

function messageOf(thrown: unknown): string {
  try {
    return String(thrown instanceof Error ? thrown.message : thrown)
  } catch {
    // Applications can throw values that have no string form.
    return 'the command failed'
  }
}
