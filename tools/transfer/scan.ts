/** The paginated, resumable range scan that every CLI command uses. */
import type { Key } from '../../shard-map/index.ts'
import { LIMITS } from '../../src/base/index.ts'
import type { EntryDocument } from '../../src/gateway/documents/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { type HttpClient, parseResponse, percentEncode, type Session } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { ALL_KEYS, boundsOf, keyAfter, keyOf } from './keys.ts'
import type { PageSize } from './page-size.ts'

export interface ScanOptions {
  readonly span?: KeySpan
  /** Resumes a forward scan after this key. */
  readonly after?: Key | undefined
  /** Further query parameters, already encoded, such as `keys_only=true`. */
  readonly parameters?: readonly string[]
  /** The maximum number of items over all pages. */
  readonly limit?: number
  /** Adapts the page length to the size of the values. By default, pages have the maximum length. */
  readonly pageSize?: PageSize
  /** Reads through this client instead of the session's. */
  readonly client?: HttpClient
  /** Replaces the default retry policy, `withRetries`. */
  readonly retry?: <Result>(request: (untilMs?: number) => Promise<Result>) => Promise<Result>
}

export interface ScanPage {
  readonly items: readonly EntryDocument[]
  /** The gateway's cursor, or null at the end of the range. */
  readonly next: string | null
  /** The unparsed response body. */
  readonly text: string
  readonly tookMs: number
}

export async function* scanPages(session: Session, options: ScanOptions): AsyncGenerator<ScanPage> {
  const { span = ALL_KEYS, after, parameters = [], pageSize, client = session.client } = options
  const { retry = (request) => withRetries(session, request) } = options
  const { clock } = session.context
  const start = after === undefined ? span.start : keyAfter(after)
  if (start === undefined) return
  const range = [...parameters, ...boundsOf({ start, end: span.end })]
  let remaining = options.limit ?? Number.POSITIVE_INFINITY
  let cursor: string | null = null
  do {
    const query = [...range, `limit=${Math.min(remaining, pageSize?.keys ?? LIMITS.scanPageItemsMax)}`]
    if (cursor !== null) query.push(`cursor=${percentEncode(Buffer.from(cursor, 'utf8'))}`)
    const request = { method: 'GET', path: `/kv?${query.join('&')}`, headers: { Accept: 'application/json' } } as const
    const sentMs = clock.nowMs()
    const text = (await retry((untilMs) => client.send({ ...request, untilMs }))).body.toString('utf8')
    const { items, next } = parseResponse<Pick<ScanPage, 'items' | 'next'>>(text)
    pageSize?.learn(items)
    yield { items, next, text, tookMs: clock.nowMs() - sentMs }
    remaining -= items.length
    cursor = next
  } while (cursor !== null && remaining > 0)
}

/** Returns whether the span contains a key that satisfies `matches`. */
export async function hasKey(session: Session, span: KeySpan, matches: (key: Key) => boolean): Promise<boolean> {
  for await (const { items } of scanPages(session, { span, parameters: ['keys_only=true'] }))
    if (items.some((item) => matches(keyOf(item)))) return true
  return false
}
