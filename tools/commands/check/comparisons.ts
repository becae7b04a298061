/** The client of the admin API's replica comparisons, for one run of `flotilla check consistency`. */
import { sleep } from '../../../src/base/index.ts'
import type { ComparisonDocument, DifferencesDocument, KeySpan } from '../../../src/protocol/index.ts'
import { CliError, parseResponse, percentEncode, printable, type Session, write } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'

export type Difference = DifferencesDocument['differences'][number]

const ATTEMPTS_MAX = 4
const RETRY_DELAY_MS = 500

/** Sends a GET, or an idempotent POST if there is a body. Retries transient failures. */
export function requestJson<Document>(session: Session, path: string, body?: object): Promise<Document> {
  const json = body && { headers: { 'Content-Type': 'application/json' }, body: Buffer.from(JSON.stringify(body)) }
  const send = async (untilMs: number | undefined): Promise<Document> => {
    const method = body === undefined ? 'GET' : 'POST'
    const response = await session.client.send({ method, path, ...json, isIdempotent: true, untilMs })
    return parseResponse<Document>(response.body.toString('utf8'))
  }
  return withRetries(session, send, {
    failed: (error) => void write(session.context.stderr, `retrying: ${printable(error.message)}\n`),
  })
}

export class Comparisons {
  readonly #session: Session
  /** Stores that have used up their attempts once. Waiting for them again would delay every shard. */
  readonly #givenUp = new Set<string>()

  constructor(session: Session) {
    this.#session = session
  }

  /**
   * Compares the shard's replicas, and calls `use` while their differences can be read. That call is repeated with a new
   * comparison if the pinned replicas are lost.
   */
  async run<Result>(shard: number, use: (comparison: ComparisonDocument) => Result | Promise<Result>): Promise<Result> {
    const session = this.#session
    for (let attempt = 1; ; attempt++) {
      const isLast = attempt === ATTEMPTS_MAX
      const path = `/admin/shards/${shard}/comparisons`
      let comparison = await requestJson<ComparisonDocument>(session, path, { hold: true })
      try {
        while (comparison.state === 'running') comparison = await requestJson(session, pathOf(comparison))
        if (this.#isFinal(comparison, isLast)) return await use(comparison)
      } catch (error) {
        if (isLast || !(error instanceof CliError) || error.code !== 'SNAPSHOT_LOST') throw error
      } finally {
        await this.#release(comparison)
      }
      await sleep(session.context.clock, attempt * RETRY_DELAY_MS)
    }
  }

  /** Yields pages of the differing records, of the whole shard by default. */
  async *differences(comparison: ComparisonDocument, span?: KeySpan): AsyncGenerator<readonly Difference[]> {
    const bounds = Object.entries({ start: span?.start, end: span?.end }).flatMap(([name, key]) =>
      key ? [`${name}=${percentEncode(Buffer.from(key, 'latin1'))}`] : [],
    )
    for (let parameters = bounds; ;) {
      const query = parameters.length === 0 ? '' : `?${parameters.join('&')}`
      const page = await requestJson<DifferencesDocument>(this.#session, `${pathOf(comparison)}/differences${query}`)
      yield page.differences
      if (page.next === null) return
      parameters = [...bounds, `cursor=${encodeURIComponent(page.next)}`]
    }
  }

  #isFinal({ state, skipped }: ComparisonDocument, isLastAttempt: boolean): boolean {
    if (skipped.length === 0) return state !== 'incomplete' || isLastAttempt
    if (isLastAttempt) for (const { store } of skipped) this.#givenUp.add(store)
    return skipped.every(({ store }) => this.#givenUp.has(store))
  }

  async #release(comparison: ComparisonDocument): Promise<void> {
    if (comparison.state === 'equal') return
    await this.#session.client.send({ method: 'DELETE', path: pathOf(comparison) }).catch((error: unknown) => {
      // The stores release an unread comparison by themselves.
      if (!(error instanceof CliError)) throw error
    })
  }
}

function pathOf({ id }: ComparisonDocument): string {
  return `/admin/comparisons/${encodeURIComponent(id)}`
}

/** Returns why the comparison does not cover every replica, or undefined if it does. */
export function gapIn({ shard, state, skipped }: ComparisonDocument): string | undefined {
  if (skipped.length === 0) return state === 'incomplete' ? `shard ${shard} could not be compared` : undefined
  const stores = skipped.map(({ store, reason }) => `${store} (${reason})`)
  return `shard ${shard} could not be compared on ${stores.join(', ')}`
}
