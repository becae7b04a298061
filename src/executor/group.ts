/**
 * Group commit: runs several commands of one instance in a single optimistic transaction. No outcome is returned
 * before the read set is validated and the writes are committed, because it may depend on a stale read or on an earlier
 * command's uncommitted write.
 */
import type { Key } from '../../shard-map/index.ts'
import { type Clock, type MemoryPool, present, type Random } from '../base/index.ts'
import type { Client } from '../client/index.ts'
import type { KvReceipt, ReceiptConflict } from '../machine/index.ts'
import { type CommandOutcome, decodeOutcome, encodeOutcome, FlotillaError } from '../protocol/index.ts'
import type { StoreRouter } from '../router/index.ts'
import { type Command, commitTimeoutMs, failLate, hasSimilarDeadline } from './command.ts'
import { GroupMemory, type MemoryEstimate, outOfMemory } from './group-memory.ts'
import { asFlotillaError, type Evaluation, type Verdict } from './machine-host.ts'
import type { MachineStats } from './machine-stats.ts'

export interface ExecutorContext {
  readonly router: StoreRouter
  /** A client over `router`. */
  readonly client: Client
  readonly clock: Clock
  readonly random: Random
  /** The memory of running groups. */
  readonly pool: MemoryPool
  readonly stats: MachineStats
}

/** Bounds the text that is copied to the machine's host for one group. */
const COMMAND_BYTES_MAX = 2 * 1024 * 1024

export const KEY_REUSED: CommandOutcome = {
  kind: 'failure',
  code: 'IDEMPOTENCY_KEY_REUSED',
  message: 'the idempotency key was recently used for another command',
}

interface Evaluated {
  readonly command: Command
  readonly verdict: Verdict
}

export class Group {
  readonly memory: GroupMemory
  readonly #context: ExecutorContext
  readonly #instance: Key
  /** Fixed before the first read: a command that arrived after a read must not be answered from that read. */
  readonly #candidates: Command[] = []
  readonly #deadlineMs: number
  #evaluated: Evaluated[] = []
  /** Later commands with the idempotency key of a candidate. They share its outcome instead of running. */
  readonly #duplicates = new Map<string | undefined, Command[]>()

  /** Takes the commands with similar deadlines from a prefix of `queued` whose machines run on one host. */
  constructor(context: ExecutorContext, instance: Key, queued: readonly Command[], estimate?: MemoryEstimate) {
    this.#context = context
    this.#instance = instance
    const nowMs = context.clock.nowMs()
    let bytes = 0
    for (const command of queued) {
      if (command.host !== queued[0]?.host || bytes > COMMAND_BYTES_MAX) break
      if (
        command.hasResponse ||
        !hasSimilarDeadline(nowMs, command, this.#candidates[0]) ||
        this.#addDuplicate(command)
      )
        continue
      this.#candidates.push(command)
      bytes += command.bytes
    }
    this.#deadlineMs = Math.max(0, ...this.#candidates.map(({ deadlineMs }) => deadlineMs))
    this.memory = new GroupMemory(context.pool, bytes, estimate)
  }

  /** The commands that the commit covers. */
  get covered(): Command[] {
    return this.#evaluated.flatMap(({ command }) => this.#attemptsOf(command))
  }

  /** Answers the commands that reach a conclusion. Rejects if the commit fails, leaving its commands unanswered. */
  async run(): Promise<void> {
    try {
      const evaluation = await this.#evaluate()
      if (evaluation === undefined || this.#evaluated.length === 0) return
      if (failLate(this.#evaluated, this.#context.clock.nowMs())) return
      const keyed = this.#evaluated.filter(({ command }) => command.request.once !== undefined)
      const conflicts = await this.#commit(evaluation, keyed.map(receiptOf))
      if (conflicts === undefined) for (const evaluated of this.#evaluated) this.#respond(evaluated)
      else for (const [position, { command }] of keyed.entries()) this.#handleRetry(command, conflicts[position])
    } finally {
      this.memory.release()
    }
  }

  get #timeoutMs(): number {
    return commitTimeoutMs(this.#candidates, this.#context.clock.nowMs())
  }

  #addDuplicate(command: Command): boolean {
    const key = command.request.once?.key
    const duplicates = this.#duplicates.get(key)
    if (duplicates !== undefined) duplicates.push(command)
    else if (key !== undefined) this.#duplicates.set(key, [])
    return duplicates !== undefined
  }

  #attemptsOf(command: Command): Command[] {
    return [command, ...(this.#duplicates.get(command.request.once?.key) ?? [])]
  }

  #setRunning(commands: readonly Command[], isRunning: boolean): void {
    for (const command of commands) for (const attempt of this.#attemptsOf(command)) attempt.isRunning = isRunning
  }

  async #evaluate(): Promise<Evaluation | undefined> {
    const { clock, client } = this.#context
    if (!(await this.memory.reserve(this.#deadlineMs))) for (const each of this.#candidates) each.fail(outOfMemory())
    // A command that expired during the wait was reported as having no effect.
    const commands = this.#candidates.filter(({ hasResponse }) => !hasResponse)
    const [first] = commands
    if (first?.host === undefined) return undefined
    this.#setRunning(commands, true)
    const task = {
      instance: this.#instance,
      commands: commands.map(({ request, checksIncrements, verdict }) => ({ request, checksIncrements, verdict })),
      durationMsMax: (Math.min(...commands.map(({ deadlineMs }) => deadlineMs)) - clock.nowMs()) / 2,
      outputBytesMax: this.memory.outputBytesMax,
    }
    const reads = this.memory.reads(client, () => this.#timeoutMs)
    const result = await first.host.evaluate(task, reads).catch(asFlotillaError)
    if (result instanceof FlotillaError) for (const command of commands) command.fail(result)
    else if (result.kind === 'evaluated') return this.#accept(commands, result)
    else if (result.culprit !== undefined)
      this.#recordVerdict(commands[result.culprit.position], result.culprit.verdict)
    this.#setRunning(commands, false)
    return undefined
  }

  /** The next group commits the verdict, unless the caller has already given up. */
  #recordVerdict(command: Command | undefined, verdict: Verdict): void {
    if (command?.hasResponse === true) this.#context.stats.record(command.request.machine, verdict)
    else if (command !== undefined) command.verdict = verdict
  }

  #accept(commands: readonly Command[], evaluation: Evaluation): Evaluation {
    const { verdicts, error, outputBytes } = evaluation
    this.memory.evaluated(outputBytes)
    this.#evaluated = verdicts.map((verdict, i) => ({ command: present(commands[i], 'a command'), verdict }))
    this.#setRunning(commands.slice(verdicts.length), false)
    // A command that does not fit stays queued and starts the next group.
    const fits = error?.code !== 'BATCH_TOO_LARGE' && !this.memory.isShort
    if (error !== undefined && fits) commands[verdicts.length]?.fail(error)
    return evaluation
  }

  /** Returns the receipts' conflicts if they prevented the commit. */
  async #commit(
    { transaction, needsCommit }: Evaluation,
    items: readonly KvReceipt[],
  ): Promise<readonly (ReceiptConflict | undefined)[] | undefined> {
    const { router } = this.#context
    const timeoutMs = this.#timeoutMs
    const receipts = { instance: this.#instance, items }
    if (items.length > 0) return (await router.commitReceipts(transaction, receipts, { timeoutMs })).conflicts
    if (needsCommit) await router.commit(transaction, { timeoutMs, revisions: false })
    return undefined
  }

  #respond({ command, verdict }: Evaluated): void {
    this.#context.stats.record(command.request.machine, verdict)
    command.complete(verdict)
    for (const duplicate of this.#duplicates.get(command.request.once?.key) ?? [])
      duplicate.complete(duplicate.canonicalFingerprint === command.canonicalFingerprint ? verdict : KEY_REUSED)
  }

  /** Nothing was committed. A command that had run before receives its stored outcome, and any other runs again. */
  #handleRetry(original: Command, conflict: ReceiptConflict | undefined): void {
    if (conflict === undefined) return
    for (const command of this.#attemptsOf(original)) {
      const { once } = command.request
      if (conflict.kind === 'late') {
        if (once?.askedMs === original.request.once?.askedMs) command.complete(conflict)
        continue
      }
      const stored = present(decodeOutcome(conflict.outcome), 'a stored outcome in a supported format')
      const isSame = conflict.fingerprint === once?.fingerprint || stored.canonical === command.canonicalFingerprint
      command.complete(isSame ? stored.outcome : KEY_REUSED)
    }
  }
}

function receiptOf({ command, verdict }: Evaluated): KvReceipt {
  const { key, fingerprint, askedMs } = present(command.request.once, 'the idempotency key of a command')
  return { key, fingerprint, askedMs, outcome: encodeOutcome(verdict, command.canonicalFingerprint) }
}
