/**
 * Runs the transactions of the list-append and bank workloads. Most have an idempotency key and are retried through any
 * gateway until they get a response. Some are retried after committing.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../base/index.ts'
import { LIST_PREFIXES, planListTransaction } from './list-transactions.ts'
import type {
  DrawContext,
  OperationKind,
  OwnCommits,
  PlannedCommit,
  PlannedOperation,
  SentCommit,
} from './planned-operation.ts'
import { ACCOUNTS, planTransfer } from './transfers.ts'

/** Split keys that make transactions span shards. */
export const TRANSACTION_CUTS: readonly Key[] = [...ACCOUNTS, ...LIST_PREFIXES]

/** The number of committed transactions kept for retries. */
const RETAINED_MAX = 3
/** Errors that prove that an attempt failed validation. */
const CONFLICTS: ReadonlySet<string> = new Set(['TRANSACTION_CONFLICT', 'PRECONDITION_FAILED'])

export class SentCommits implements OwnCommits {
  readonly #completed: SentCommit[] = []
  #open: SentCommit | undefined

  pickRetry(random: SeededRandom): ReturnType<OwnCommits['pickRetry']> {
    if (this.#open !== undefined) return random.chance(700) ? { sent: this.#open, isAnswered: false } : undefined
    const sent = random.chance(60) ? random.pick(this.#completed) : undefined
    return sent === undefined ? undefined : { sent, isAnswered: true }
  }

  /** Only one is tracked. The outcome of an earlier one stays unknown. */
  open(sent: SentCommit): void {
    this.#open = sent
  }

  closed(sent: SentCommit, hasResponse: boolean): void {
    if (this.#open === sent) this.#open = undefined
    if (!hasResponse || this.#completed.includes(sent)) return
    this.#completed.push(sent)
    if (this.#completed.length > RETAINED_MAX) this.#completed.shift()
  }
}

export const TRANSACTION: OperationKind = {
  weight: 22,
  draw(context): PlannedOperation {
    const again = context.commits.pickRetry(context.random)
    if (again !== undefined) return repeat(context, again.sent, again.isAnswered)
    const planned = context.random.chance(700) ? planListTransaction(context) : planTransfer(context)
    return commit(context, planned)
  },
}

function commit({ commits, random, newValue }: DrawContext, planned: PlannedCommit): PlannedOperation {
  const name = random.chance(700) ? newValue() : undefined
  let request: SentCommit['request'] | undefined
  return {
    kind: 'transaction',
    text: `${planned.text}${name === undefined ? '' : ` as ${name}`}`,
    keys: planned.keys,
    async perform(router, timeoutMs) {
      const halfMs = Math.floor(timeoutMs / 2)
      request = await planned.read(router, halfMs)
      // About half return before their intents are resolved.
      return router.commit(request, {
        timeoutMs: halfMs,
        idempotencyKey: name,
        revisions: planned.text.length % 2 === 0,
      })
    },
    recordOutcome(recorder, span, end) {
      if (request === undefined) return
      const isNothing = end.kind === 'error' && end.error.outcome === 'none'
      const outcome = end.kind === 'response' ? 'committed' : isNothing ? 'aborted' : 'unknown'
      planned.recordOutcome(recorder, span, outcome)
      // Read-only transactions have no deduplication record.
      if (name === undefined || isNothing || request.operations.length === 0) return
      const sent = { planned, request, name, calledMs: span.calledMs }
      if (outcome === 'unknown') commits.open(sent)
      else commits.closed(sent, true)
    },
  }
}

function repeat({ client, commits }: DrawContext, sent: SentCommit, hasResponse: boolean): PlannedOperation {
  const { planned, request, name, calledMs } = sent
  return {
    kind: 'repeated-transaction',
    text: `again ${planned.text} as ${name}`,
    keys: planned.keys,
    perform: (router, timeoutMs) => router.commit(request, { timeoutMs, idempotencyKey: name }),
    recordOutcome(recorder, { returnedMs }, end) {
      const isConflict = end.kind === 'error' && end.error.outcome === 'none' && CONFLICTS.has(end.error.code)
      if (hasResponse) {
        if (isConflict)
          recorder.violations.push(
            `${client} at ${returnedMs} ms: transaction ${name} was committed, and its repetition refused with ${end.error.code} (${end.error.message}): ${planned.text}`,
          )
        return
      }
      if (end.kind === 'response') {
        planned.recordOutcome(recorder, { calledMs, returnedMs }, 'committed')
        commits.closed(sent, true)
      } else if (isConflict) commits.closed(sent, false)
    },
  }
}
