/**
 * Group commit: runs consecutive commands of one instance in a single optimistic transaction. No outcome is returned
 * before the read set is validated and the writes are committed, because it may depend on a stale read or on an earlier
 * command's uncommitted write.
 */
import type { Key } from '../../shard-map/index.ts'
import { type Clock, LIMITS, latin1ToBytes, present, type Random } from '../base/index.ts'
import { Attempt, type Client, toTxn } from '../client/index.ts'
import type { KvReceipt, ReceiptConflict } from '../machine/index.ts'
import { type CommandOutcome, decodeOutcome, encodeOutcome, FlotillaError } from '../protocol/index.ts'
import type { CommitRequest, StoreRouter } from '../router/index.ts'
import type { Command } from './command.ts'
import { Evaluator } from './evaluate.ts'
import { TimedReader } from './timed-reader.ts'

export interface ExecutorContext {
  readonly router: StoreRouter
  /** A client over `router`. */
  readonly client: Client
  readonly clock: Clock
  readonly random: Random
}

/** A group ends after this much evaluation, which bounds the delay of its first command and of the store loop. */
const EVALUATION_MS_MAX = 25
/** A group also ends once its results have this size, because receipts are part of its log entry. */
const RESULT_CHARS_MAX = 256 * 1024

const KEY_REUSED: CommandOutcome = {
  kind: 'failure',
  code: 'IDEMPOTENCY_KEY_REUSED',
  message: 'the idempotency key was recently used for another command',
}

interface Evaluated {
  readonly command: Command
  readonly outcome: CommandOutcome
}

export class Group {
  readonly #context: ExecutorContext
  readonly #instance: Key
  readonly #candidates: readonly Command[]
  readonly #deadlineMs: number
  readonly #reader: TimedReader
  readonly #tx: Attempt
  readonly #evaluated: Evaluated[] = []
  /** The first command with each idempotency key. */
  readonly #originals = new Map<string, Evaluated>()

  /** `candidates` must not grow: a command that arrived after a read must not be answered from that read. */
  constructor(context: ExecutorContext, instance: Key, candidates: readonly Command[]) {
    this.#context = context
    this.#instance = instance
    this.#candidates = candidates
    this.#deadlineMs = Math.max(...candidates.map(({ deadlineMs }) => deadlineMs))
    this.#reader = new TimedReader(context.client, context.clock)
    this.#tx = new Attempt(this.#reader, () => ({ timeout: this.#timeoutMs }))
  }

  /** The commands that the commit covers. */
  get members(): Command[] {
    return this.#evaluated.map(({ command }) => command)
  }

  /** Answers the commands that reach a conclusion. Rejects if the commit fails, leaving its members unanswered. */
  async run(): Promise<void> {
    const evaluator = new Evaluator(this.#tx, this.#reader, this.#context.clock)
    await this.#evaluate(evaluator).finally(() => evaluator.close())
    this.#tx.end()
    if (this.#evaluated.length === 0) return
    const conflicts = await this.#commit()
    if (conflicts !== undefined) this.#answerRetries(conflicts)
    else for (const { command, outcome } of this.#evaluated) command.conclude(outcome)
  }

  /** Commits even shortly after the callers' deadline, so that the retry of a slow command finds its receipt. */
  get #timeoutMs(): number {
    return Math.min(LIMITS.requestTimeoutMsMax, Math.max(1_000, this.#deadlineMs - this.#context.clock.nowMs()))
  }

  async #evaluate(evaluator: Evaluator): Promise<void> {
    const { clock } = this.#context
    const startedMs = this.#reader.activeMs
    const firstDeadlineMs = Math.min(...this.#candidates.map(({ deadlineMs }) => deadlineMs))
    const commitByMs = (clock.nowMs() + firstDeadlineMs) / 2
    let resultChars = 0
    for (const command of this.#candidates) {
      if (command.isAnswered) continue
      command.isRunning = true
      const outcome = this.#asDuplicate(command) ?? (await this.#evaluateOne(evaluator, command))
      if (outcome instanceof FlotillaError) {
        command.isRunning = false
        // A command that does not fit stays queued and starts the next group.
        if (outcome.code !== 'BATCH_TOO_LARGE') command.fail(outcome)
        return
      }
      const evaluated = { command, outcome }
      this.#evaluated.push(evaluated)
      const key = command.request.once?.key
      if (key !== undefined && !this.#originals.has(key)) this.#originals.set(key, evaluated)
      if (outcome.kind === 'result') resultChars += outcome.json.length
      const isLong = this.#reader.activeMs - startedMs > EVALUATION_MS_MAX || clock.nowMs() > commitByMs
      if (isLong || resultChars > RESULT_CHARS_MAX) return
    }
  }

  #asDuplicate({ request: { once } }: Command): CommandOutcome | undefined {
    const original = once && this.#originals.get(once.key)
    if (original === undefined) return undefined
    return original.command.request.once?.fingerprint === once?.fingerprint ? original.outcome : KEY_REUSED
  }

  /** Returns an error if the command has no outcome in this group. */
  async #evaluateOne(evaluator: Evaluator, command: Command): Promise<CommandOutcome | FlotillaError> {
    // Receipts are stored by the shard of the instance key, so that key must be part of the transaction.
    if (command.request.once !== undefined && this.#originals.size === 0) {
      const failed = await this.#tx.include(latin1ToBytes(this.#instance)).catch(asFlotillaError)
      if (failed !== undefined) return failed
    }
    if (command.verdict !== undefined) return command.verdict
    this.#tx.savepoint()
    const outcome = await evaluator.run(command)
    // The reads stay in the read set, because a rejection depends on them.
    if (outcome instanceof FlotillaError || outcome.kind !== 'result') this.#tx.rollback()
    if (!(outcome instanceof FlotillaError)) return outcome
    const { code, message } = outcome
    const isFinal = code === 'PERMISSION_DENIED' || (code === 'BATCH_TOO_LARGE' && this.#evaluated.length === 0)
    return isFinal ? { kind: 'failure', code, message } : outcome
  }

  /** Returns the receipts' conflicts if they prevented the commit. */
  async #commit(): Promise<readonly (ReceiptConflict | undefined)[] | undefined> {
    const { router } = this.#context
    const transaction = toCommitRequest(this.#tx)
    const timeoutMs = this.#timeoutMs
    if (this.#originals.size > 0) {
      const items = [...this.#originals.values()].map(receiptOf)
      return await router.commitReceipts(transaction, { instance: this.#instance, items }, { timeoutMs })
    }
    if (this.#tx.needsCommit) await router.commit(transaction, { timeoutMs, revisions: false })
    return undefined
  }

  /** Nothing was committed. Commands that had run before receive their stored outcome, and the others run again. */
  #answerRetries(conflicts: readonly (ReceiptConflict | undefined)[]): void {
    const byKey = new Map([...this.#originals.keys()].map((key, position) => [key, conflicts[position]]))
    for (const { command } of this.#evaluated) {
      const { once } = command.request
      const conflict = once && byKey.get(once.key)
      if (once === undefined || conflict === undefined) continue
      if (conflict.kind === 'late') {
        if (once.askedMs === this.#originals.get(once.key)?.command.request.once?.askedMs) command.conclude(conflict)
      } else if (conflict.fingerprint !== once.fingerprint) command.conclude(KEY_REUSED)
      else command.conclude(present(decodeOutcome(conflict.outcome), 'a stored outcome in a supported format'))
    }
  }
}

function toCommitRequest(tx: Attempt): CommitRequest {
  const { conditions, whenTrue } = toTxn(tx.toRequest())
  return {
    checks: conditions.filter((condition) => condition.kind === 'revision'),
    ranges: conditions.filter((condition) => condition.kind === 'range'),
    operations: whenTrue.filter((operation) => operation.kind !== 'get'),
  }
}

function receiptOf({ command, outcome }: Evaluated): KvReceipt {
  const { key, fingerprint, askedMs } = present(command.request.once, 'the idempotency key of a command')
  return { key, fingerprint, askedMs, outcome: encodeOutcome(outcome) }
}

/** Routers reject only with `FlotillaError`. Anything else is a bug and is rethrown. */
export function asFlotillaError(error: unknown): FlotillaError {
  if (error instanceof FlotillaError) return error
  throw error
}
