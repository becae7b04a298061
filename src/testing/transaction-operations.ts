/**
 * What simulated clients do with transactions: they read, decide by what they read, and commit. Most have a name, under which one without an answer is sent again through whatever gateway until it has one; and now
 * and then one that was answered, too. What a transaction is about is the affair of `list-transactions.ts` and `transfers.ts`.
 */
import type { Key } from '../../shard-map/index.ts'
import type { SeededRandom } from '../base/index.ts'
import { LIST_PLACES, planListTransaction } from './list-transactions.ts'
import type {
  DrawContext,
  OperationKind,
  OwnCommits,
  PlannedCommit,
  PlannedOperation,
  SentCommit,
} from './planned-operation.ts'
import { ACCOUNTS, planTransfer } from './transfers.ts'

/** Where shards can be cut so that transactions span them. */
export const TRANSACTION_CUTS: readonly Key[] = [...ACCOUNTS, ...LIST_PLACES]

/** Answered ones that may be sent again. */
const REMEMBERED_MAX = 3
/** They say for certain that this attempt met something else than was read. */
const CONFLICTS: ReadonlySet<string> = new Set(['TRANSACTION_CONFLICT', 'PRECONDITION_FAILED'])

export class SentCommits implements OwnCommits {
  readonly #answered: SentCommit[] = []
  #open: SentCommit | undefined

  again(random: SeededRandom): ReturnType<OwnCommits['again']> {
    if (this.#open !== undefined) return random.chance(700) ? { sent: this.#open, isAnswered: false } : undefined
    const sent = random.chance(60) ? random.pick(this.#answered) : undefined
    return sent === undefined ? undefined : { sent, isAnswered: true }
  }

  /** One at a time is remembered; what became of an earlier one stays unknown. */
  open(sent: SentCommit): void {
    this.#open = sent
  }

  closed(sent: SentCommit, isAnswered: boolean): void {
    if (this.#open === sent) this.#open = undefined
    if (!isAnswered || this.#answered.includes(sent)) return
    this.#answered.push(sent)
    if (this.#answered.length > REMEMBERED_MAX) this.#answered.shift()
  }
}

export const TRANSACTION: OperationKind = {
  weight: 22,
  draw(context): PlannedOperation {
    const again = context.commits.again(context.random)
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
      // About half of them are answered while their locks are still held.
      return router.commit(request, {
        timeoutMs: halfMs,
        idempotencyKey: name,
        revisions: planned.text.length % 2 === 0,
      })
    },
    ended(recorder, span, end) {
      if (request === undefined) return
      const isNothing = end.kind === 'error' && end.error.outcome === 'none'
      const outcome = end.kind === 'answer' ? 'committed' : isNothing ? 'aborted' : 'unknown'
      planned.ended(recorder, span, outcome)
      // Nobody remembers what only reads.
      if (name === undefined || isNothing || request.operations.length === 0) return
      const sent = { planned, request, name, calledMs: span.calledMs }
      if (outcome === 'unknown') commits.open(sent)
      else commits.closed(sent, true)
    },
  }
}

function repeat({ client, commits }: DrawContext, sent: SentCommit, isAnswered: boolean): PlannedOperation {
  const { planned, request, name, calledMs } = sent
  return {
    kind: 'repeated-transaction',
    text: `again ${planned.text} as ${name}`,
    keys: planned.keys,
    perform: (router, timeoutMs) => router.commit(request, { timeoutMs, idempotencyKey: name }),
    ended(recorder, { returnedMs }, end) {
      const isConflict = end.kind === 'error' && end.error.outcome === 'none' && CONFLICTS.has(end.error.code)
      if (isAnswered) {
        if (isConflict)
          recorder.complaints.push(
            `${client} at ${returnedMs} ms: transaction ${name} was committed, and its repetition refused with ${end.error.code} (${end.error.message}): ${planned.text}`,
          )
        return
      }
      if (end.kind === 'answer') {
        planned.ended(recorder, { calledMs, returnedMs }, 'committed')
        commits.closed(sent, true)
      } else if (isConflict) commits.closed(sent, false)
    },
  }
}
