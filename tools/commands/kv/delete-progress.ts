/** Reports the progress of `flotilla delete-range` on standard error, one line per request. */
import type { KeySpan } from '../../../src/protocol/index.ts'
import { CliError, type Session, write } from '../../cli/index.ts'
import { RemainingTime } from '../../cli/remaining-time.ts'
import { estimateKeys } from '../../cli/shard-ranges.ts'

export class DeleteProgress {
  readonly #session: Session
  readonly #span: KeySpan
  readonly #startedMs: number
  readonly #remaining = new RemainingTime()
  #expected: Promise<number | undefined> | undefined

  constructor(session: Session, span: KeySpan) {
    this.#session = session
    this.#span = span
    this.#startedMs = session.context.clock.nowMs()
  }

  async show(deleted: number): Promise<void> {
    const { context, format } = this.#session
    if (format !== 'table') return
    this.#expected ??= estimateKeys(this.#session, this.#span).catch((error: unknown) => {
      // The estimate needs the placement driver, but the delete does not.
      if (!(error instanceof CliError)) throw error
      return undefined
    })
    const expected = await this.#expected
    const nowMs = context.clock.nowMs()
    const rate = Math.round((1000 * deleted) / Math.max(1, nowMs - this.#startedMs))
    const left = expected === undefined ? '' : this.#remaining.describe(expected - deleted, nowMs)
    await write(context.stderr, `deleted ${deleted} keys so far (${rate} keys/s${left})\n`)
  }
}
