/** Reports the progress of `flotilla delete-range` on standard error, one line per request. */
import { bytesToLatin1 } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { argumentBytes, CliError, type Session, write } from '../../cli/index.ts'
import { RemainingTime } from '../../cli/remaining-time.ts'
import { estimateKeys } from '../../cli/shard-ranges.ts'
import { spanOf } from '../../transfer/keys.ts'
import type { ScanFlags } from './scan.ts'

export class DeleteProgress {
  readonly #session: Session
  readonly #span: KeySpan
  readonly #startedMs: number
  readonly #remaining = new RemainingTime()
  #expected: Promise<number | undefined> | undefined

  constructor(session: Session, prefix: string | undefined, flags: ScanFlags) {
    this.#session = session
    this.#span = selectedSpan(prefix, flags)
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

function selectedSpan(prefix: string | undefined, flags: ScanFlags): KeySpan {
  const bytesOf = (name: string, text = ''): Uint8Array => argumentBytes(name, text, flags.keyBase64 === true)
  const { start, end } = spanOf(bytesOf('prefix', prefix))
  const from = bytesToLatin1(bytesOf('start', flags.start))
  const to = bytesToLatin1(bytesOf('end', flags.end))
  return { start: from > start ? from : start, end: to !== '' && (end === undefined || to < end) ? to : end }
}
