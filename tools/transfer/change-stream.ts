/** The client of the gateway's change stream. It does not retry. */
import { sleep } from '../../src/base/index.ts'
import { type Change, decodeChanges, type KeySpan } from '../../src/protocol/index.ts'
import { type PositionConsistency, type StreamPosition, tokenReaches } from '../../src/router/index.ts'
import { CliError, EXIT, parseResponse, type Session } from '../cli/index.ts'
import { isUserKey, keyToBase64 } from './keys.ts'

const STALLED_PAUSE_MS = 50
/** A page makes no progress if its shard has just split. Many in a row mean that the cluster lacks the goal. */
const STALLED_PAGES_MAX = 10

export class ChangeStream {
  readonly #session: Session
  readonly #span: KeySpan
  readonly #signal: AbortSignal | undefined

  constructor(session: Session, span: KeySpan, signal?: AbortSignal) {
    this.#session = session
    this.#span = span
    this.#signal = signal
  }

  /** Rejects with WATCH_COMPACTED if the cluster is evidently behind the reader's position `from`. */
  async position(consistency: PositionConsistency, from?: string): Promise<StreamPosition> {
    const current = parseResponse<StreamPosition>(String(await this.#post('/changes/position', { consistency })))
    if (consistency !== 'stale' && from !== undefined && !tokenReaches(this.#span, current.position, from))
      throw new CliError(EXIT.failed, 'WATCH_COMPACTED', 'the cluster has lower revisions than it had before')
    return current
  }

  /** Yields the changes of user keys after `from` and up to `to`, with the position after each page. */
  async *pages(from: string, to: string, keysOnly = false): AsyncGenerator<{ position: string; changes: Change[] }> {
    let stalled = 0
    for (let at = from; !tokenReaches(this.#span, at, to);) {
      const body = await this.#post('/changes', { from: at, to, keysOnly })
      const end = body.indexOf('\n')
      const position = body.toString('latin1', 0, end)
      const changes = decodeChanges(body.subarray(end + 1))
      stalled = position === at ? stalled + 1 : 0
      if (changes === undefined || !tokenReaches(this.#span, position, at) || stalled > STALLED_PAGES_MAX)
        throw new CliError(EXIT.unavailable, 'UNAVAILABLE', 'the gateway did not return the requested changes')
      if (stalled > 0) await sleep(this.#session.context.clock, STALLED_PAUSE_MS)
      at = position
      yield { position, changes: changes.filter(({ key }) => isUserKey(key)) }
    }
  }

  async #post(path: string, fields: object): Promise<Buffer> {
    const { start, end } = this.#span
    const range = { start: keyToBase64(start), end: end && keyToBase64(end), keyEncoding: 'base64' }
    const { body } = await this.#session.client.send({
      method: 'POST',
      path,
      headers: { 'Content-Type': 'application/json' },
      body: Buffer.from(JSON.stringify({ ...range, ...fields })),
      isIdempotent: true,
      ...(this.#signal && { signal: this.#signal }),
    })
    return body
  }
}
