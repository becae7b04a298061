/** Evaluates groups on the current thread: each in one optimistic transaction, with a savepoint per command. */
import { type Clock, latin1ToBytes, present } from '../base/index.ts'
import { Attempt, toTxn } from '../client/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { CommitRequest } from '../router/index.ts'
import { type CommandScope, Evaluator } from './evaluate.ts'
import {
  asFlotillaError,
  type Evaluation,
  type GroupReads,
  type GroupTask,
  type MachineHost,
  toPlainError,
  type Verdict,
} from './machine-host.ts'
import type { MachineTable } from './machine-table.ts'
import { TimedReader } from './timed-reader.ts'

/** A group ends after this much evaluation, which bounds the delay of its first command and of the store loop. */
const EVALUATION_MS_MAX = 25
/** A group also ends once its results have this size, because receipts are part of its log entry. */
const RESULT_CHARS_MAX = 256 * 1024

export class LocalHost implements MachineHost {
  readonly names: readonly string[]
  readonly #machines: MachineTable
  readonly #clock: Clock

  constructor(machines: MachineTable, clock: Clock) {
    this.names = [...machines.keys()]
    this.#machines = machines
    this.#clock = clock
  }

  async evaluate(task: GroupTask, reads: GroupReads, scope?: CommandScope): Promise<Evaluation> {
    const clock = this.#clock
    const reader = new TimedReader(reads, clock)
    const tx = new Attempt(reader, () => ({}))
    const evaluator = new Evaluator({ tx, reader, clock, scope, outputBytesMax: task.outputBytesMax })
    const startedMs = clock.nowMs()
    const verdicts: Verdict[] = []
    // Receipts are stored by the shard of the instance key, so that key must be part of the transaction.
    const needsInstance = task.commands.some(({ request }) => request.once !== undefined)
    let error = needsInstance ? await tx.include(latin1ToBytes(task.instance)).catch(asFlotillaError) : undefined
    for (const command of error === undefined ? task.commands : []) {
      const machine = present(this.#machines.get(command.request.machine), 'the machine of a command')
      const verdict = command.verdict ?? finalise(await evaluator.run(machine, command), verdicts.length === 0)
      if (verdict instanceof FlotillaError) {
        error = verdict
        break
      }
      verdicts.push(verdict)
      const isLong = reader.activeMs - startedMs > EVALUATION_MS_MAX || clock.nowMs() - startedMs > task.durationMsMax
      if (isLong || evaluator.resultChars > RESULT_CHARS_MAX) break
    }
    evaluator.close()
    tx.end()
    return {
      kind: 'evaluated',
      verdicts,
      error: error && toPlainError(error),
      transaction: toCommitRequest(tx),
      needsCommit: tx.needsCommit,
      outputBytes: evaluator.outputBytes,
    }
  }
}

/** Turns an error into a verdict if the command would meet it in any group. */
function finalise(result: Verdict | FlotillaError, isFirst: boolean): Verdict | FlotillaError {
  if (!(result instanceof FlotillaError)) return result
  const { code, message } = result
  const isFinal = code === 'PERMISSION_DENIED' || (code === 'BATCH_TOO_LARGE' && isFirst)
  return isFinal ? { kind: 'failure', code, message } : result
}

function toCommitRequest(tx: Attempt): CommitRequest {
  const { conditions, whenTrue } = toTxn(tx.toRequest())
  return {
    checks: conditions.filter((condition) => condition.kind === 'revision'),
    ranges: conditions.filter((condition) => condition.kind === 'range'),
    operations: whenTrue.filter((operation) => operation.kind !== 'get'),
  }
}
