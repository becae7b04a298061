/** Runs the application's `apply` function for one command, within its limits of time and memory. */
import { type Clock, LIMITS, latin1ToBytes, utf8Decode } from '../base/index.ts'
import {
  type AnyMachine,
  type Attempt,
  TX_SCOPE,
  type Tx,
  type TxView,
  toJsonText,
  txScopeOf,
} from '../client/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import { type CommandLimits, CommandTx } from './command-tx.ts'
import { outOfMemory } from './group-memory.ts'
import type { CommandTask, Verdict } from './machine-host.ts'
import { overdue, rejectionOf } from './rejection.ts'
import type { TimedReader } from './timed-reader.ts'

const WATCHDOG_MS = 25
/** A longer gap between two checks is a pause of the thread, for which the command may not be responsible. */
const GAP_MS_MAX = 100
/** Further pauses count as `GAP_MS_MAX` each, so that a loop of long computations still ends. */
const FREE_PAUSES = 2

/** Wraps the start of a command, so that a host can attribute the resulting work to it. */
export type CommandScope = (command: CommandTask, limitMs: number, start: () => Promise<Verdict>) => Promise<Verdict>

interface EvaluatorOptions {
  readonly tx: Attempt
  readonly reader: TimedReader
  readonly clock: Clock
  readonly outputBytesMax: number
  readonly scope: CommandScope | undefined
}

/** Evaluates the commands of one group, one at a time, with a single watchdog timer. */
export class Evaluator implements CommandLimits {
  resultChars = 0
  /** The peak size of the group's writes and results. */
  outputBytes = 0
  readonly #options: EvaluatorOptions
  #timer: ReturnType<Clock['after']>
  #checkedMs = 0
  #leftMs = 0
  #pauses = 0
  #abandon: ((verdict: undefined) => void) | undefined

  constructor(options: EvaluatorOptions) {
    this.#options = options
    this.#timer = options.clock.after(WATCHDOG_MS, this.#check)
  }

  /** Returns an error instead of a verdict if the transaction denied or failed one of the command's operations. */
  async run(machine: AnyMachine, command: CommandTask): Promise<Verdict | FlotillaError> {
    const { tx: group, reader, scope } = this.#options
    const { timeoutMs, prefixes } = command.request
    // Half of the caller's timeout leaves time to validate the reads and report the rejection. The lower bound keeps a
    // retry that is sent just before its deadline from being rejected for good.
    const limitMs = Math.min(machine.timeout ?? LIMITS.commandMsDefault, Math.max(GAP_MS_MAX, timeoutMs / 2))
    this.#checkedMs = reader.activeMs
    this.#leftMs = limitMs
    this.#pauses = 0
    group.savepoint()
    const tx = new CommandTx(group, prefixes, this)
    const finished = await new Promise<Verdict | undefined>((resolve) => {
      this.#abandon = resolve
      void (scope?.(command, limitMs, () => apply(machine, command, tx)) ?? apply(machine, command, tx)).then(resolve)
    })
    tx.end()
    const verdict = finished === undefined || this.isOverdue() ? overdue(limitMs) : finished
    this.resultChars += charsOf(verdict)
    const result = tx.failure ?? (this.exceedsMemory() ? outOfMemory() : verdict)
    // The reads stay in the read set, because a rejection depends on them.
    if (result instanceof FlotillaError || result.kind !== 'result') group.rollback()
    return result
  }

  close(): void {
    this.#timer.cancel()
  }

  isOverdue(): boolean {
    const nowMs = this.#options.reader.activeMs
    const gapMs = nowMs - this.#checkedMs
    this.#checkedMs = nowMs
    if (gapMs <= GAP_MS_MAX || ++this.#pauses > FREE_PAUSES) this.#leftMs -= Math.min(gapMs, GAP_MS_MAX)
    return this.#leftMs < 0
  }

  exceedsMemory(): boolean {
    const { tx, outputBytesMax } = this.#options
    this.outputBytes = Math.max(this.outputBytes, tx.bufferedBytes + this.resultChars)
    return this.outputBytes > outputBytesMax
  }

  readonly #check = (): void => {
    this.#timer = this.#options.clock.after(WATCHDOG_MS, this.#check)
    if (this.isOverdue()) this.#abandon?.(undefined)
  }
}

/**
 * The transaction that a machine receives. Its promises are marked as handled, because a machine that starts two reads
 * and throws at the first would otherwise end the process with the second. Awaiting them still throws.
 */
class HandledTx implements Tx {
  readonly #tx: Tx

  constructor(tx: Tx) {
    this.#tx = tx
  }

  get [TX_SCOPE](): ReturnType<typeof txScopeOf> {
    return txScopeOf(this.#tx)
  }

  get(...call: Parameters<Tx['get']>): ReturnType<Tx['get']> {
    return handled(this.#tx.get(...call))
  }

  getMany(...call: Parameters<Tx['getMany']>): ReturnType<Tx['getMany']> {
    return handled(this.#tx.getMany(...call))
  }

  scan(...call: Parameters<Tx['scan']>): ReturnType<Tx['scan']> {
    return handledSteps(this.#tx.scan(...call))
  }

  put(...call: Parameters<Tx['put']>): void {
    this.#tx.put(...call)
  }

  increment(...call: Parameters<Tx['increment']>): void {
    this.#tx.increment(...call)
  }

  del(...call: Parameters<Tx['del']>): void {
    this.#tx.del(...call)
  }

  readonly json: Tx['json'] = (schema) => handledView(this.#tx.json(schema))

  text(): TxView<string> {
    return handledView(this.#tx.text())
  }

  namespace(...call: Parameters<Tx['namespace']>): Tx {
    return new HandledTx(this.#tx.namespace(...call))
  }
}

function handledView<Value, Input>(view: TxView<Value, Input>): TxView<Value, Input> {
  return {
    ...view,
    get: (key) => handled(view.get(key)),
    getMany: (keys) => handled(view.getMany(keys)),
    scan: (options) => handledSteps(view.scan(options)),
    namespace: (prefix) => handledView(view.namespace(prefix)),
  }
}

function handledSteps<Item>(iterator: AsyncIterableIterator<Item>): AsyncIterableIterator<Item> {
  const next = iterator.next.bind(iterator)
  iterator.next = () => handled(next())
  return iterator
}

function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignore)
  return promise
}

function ignore(): void {}

/** Never rejects. The command is parsed for each run, because an earlier run may have modified it. */
async function apply(machine: AnyMachine, { request, checksIncrements }: CommandTask, tx: CommandTx): Promise<Verdict> {
  const { key, namespaceBytes, command } = request
  try {
    const instance = utf8Decode(latin1ToBytes(key.slice(namespaceBytes)))
    if (instance === undefined) return rejectionOf('the instance key must be valid UTF-8')
    const scoped = namespaceBytes === 0 ? tx : tx.namespace(latin1ToBytes(key.slice(0, namespaceBytes)))
    const result = await machine.apply(new HandledTx(scoped), instance, JSON.parse(command) as never)
    if (checksIncrements) await tx.getMany(Array.from(tx.incremented, (name) => latin1ToBytes(name)))
    return { kind: 'result', json: toJsonText(result ?? null, 'the result') }
  } catch (error) {
    return rejectionOf(error)
  }
}

function charsOf(verdict: Verdict): number {
  if (verdict.kind === 'result') return verdict.json.length
  return verdict.kind === 'failure' ? verdict.message.length + (verdict.detailsJson?.length ?? 0) : 0
}
