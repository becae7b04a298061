/**
 * The routes of key ranges: `GET /kv` as one JSON page, a stream of lines or a count, and `DELETE /kv`.
 */

import { z } from 'zod'
import { type Key, keyPrefixEnd } from '../../../../shard-map/index.ts'
import { isEmptyRange, type KeyRange, LIMITS } from '../../../base/index.ts'
import { bytesOfItems, type Consistency, commonSpan, type ErrorValue } from '../../../protocol/index.ts'
import type { CallOptions, DeleteRangeResponse, ScanRequest, ScanResponse } from '../../../router/index.ts'
import { decodeCursor, encodeCursor } from '../../encoding/cursor.ts'
import type { Fields } from '../../encoding/document.ts'
import { itemPieces, jsonItem } from '../../encoding/json-bytes.ts'
import { jsonText } from '../../encoding/json-text.ts'
import { inChunks, listPieces, STREAMED_FROM_BYTES } from '../../encoding/pieces.ts'
import { boundField } from '../../encoding/values.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import { type Deleter, deleterOf } from '../../http/caller.ts'
import type { Exchange } from '../../http/exchange.ts'
import { sendChunks, writeChunks } from '../../http/large-response.ts'
import { problemOf } from '../../http/problem.ts'
import type { Query } from '../../http/query.ts'
import { preferredType } from '../../http/request-headers.ts'
import type { ParameterDefinition, ResponseDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import { ATTACHED_TYPE, Attachment } from './attachment.ts'
import { rejectConditions } from './conditions.ts'
import { idempotencyKeyOf } from './idempotency.ts'
import { lookUpKeys, lookupParameters } from './look-up.ts'
import { bounds, consistency, flag, idempotencyKey, JSON_TYPE, keyReused, timeout } from './parameters.ts'
import { rejectAmbiguousDelete, warnOfPlus } from './plus-sign.ts'
import * as schemas from './schemas.ts'

const LINES_TYPE = 'application/x-ndjson'

/** The longest that a request with `partial=true` keeps working before it returns a cursor. */
const PARTIAL_MS_MAX = 1_000
/** The longest that empty pages delay the head of a stream. */
const HEAD_DELAY_MS_MAX = 1_000

interface LineStream {
  readonly line: OpenLine
  /** Present if the first page was empty. */
  headTimer?: { cancel(): void }
}

interface Listing {
  readonly range: KeyRange
  readonly reverse: boolean
  readonly keysOnly: boolean
  readonly limit: number | undefined
  readonly consistency: Consistency
  /** The snapshot to read from, if any. */
  readonly snapshot: string | undefined
  /** Differs between queries; cursors are bound to it. */
  readonly identity: string
}

const partial: ParameterDefinition = {
  in: 'query',
  name: 'partial',
  description: 'End a count or range delete after about a second, and return the cursor `next` if keys remain',
  schema: flag,
}
const cursor: ParameterDefinition = {
  in: 'query',
  name: 'cursor',
  description: '`next` from the previous response to the same query',
}
const snapshotLost: ResponseDefinition = {
  status: 410,
  description: 'The snapshot was closed or idle for a minute, or a store restarted',
}

export function rangeRoutes(): RouteDefinition[] {
  return [
    {
      method: 'GET',
      path: '/kv',
      handler: listKeys,
      access: 'token',
      tag: 'data',
      checksKeys: true,
      operationId: 'listKeys',
      summary: 'List keys and values in key order, paginated or as a stream of lines',
      parameters: [
        ...bounds,
        {
          in: 'query',
          name: 'limit',
          description: `The maximum number of keys; by default ${LIMITS.scanPageItemsDefault} for a page and unlimited for a stream`,
          schema: z.int().min(1).max(LIMITS.scanPageItemsMax),
        },
        { in: 'query', name: 'reverse', description: 'List in descending order', schema: flag },
        { in: 'query', name: 'keys_only', description: 'Omit values', schema: flag },
        { in: 'query', name: 'count', description: 'Return `{ count, next }` instead of the keys', schema: flag },
        partial,
        cursor,
        consistency,
        { in: 'query', name: 'snapshot', description: 'The id of a snapshot to read from' },
        ...lookupParameters,
        timeout,
      ],
      responses: [
        snapshotLost,
        {
          status: 200,
          description: 'A page or a stream of lines; a failed stream ends with an error line or is broken off',
          headers: ['Flotilla-Staleness-Ms', 'Flotilla-Warning'],
          content: [
            { type: JSON_TYPE, schema: z.union([schemas.page, schemas.countAnswer]) },
            { type: LINES_TYPE, schema: schemas.streamLine },
            { type: ATTACHED_TYPE },
          ],
        },
      ],
    },
    {
      method: 'DELETE',
      path: '/kv',
      handler: deleteKeys,
      access: 'token',
      tag: 'data',
      checksKeys: true,
      operationId: 'deleteKeys',
      summary: 'Delete a range; requires at least one bound; not atomic across shards',
      parameters: [
        ...bounds,
        {
          in: 'query',
          name: 'limit',
          description: 'The most keys to delete, in ascending order and over all parts; requires Idempotency-Key',
          schema: z.int().min(1).max(LIMITS.rangeDeleteLimitMax),
        },
        partial,
        cursor,
        idempotencyKey,
        timeout,
      ],
      responses: [
        {
          status: 200,
          description: 'The number of deleted keys',
          content: [{ type: JSON_TYPE, schema: schemas.rangeDeleteAnswer }],
        },
        keyReused,
      ],
    },
  ]
}

export async function listKeys(exchange: Exchange): Promise<void> {
  if (exchange.query.has('targets') || exchange.query.has('guard'))
    return await lookUpKeys(exchange, rangeOf(exchange.query))
  if (exchange.query.boolean('count')) return await countKeys(exchange)
  if (exchange.query.has('partial')) throw invalidArgument('partial requires count=true')
  const listing = listingOf(exchange.query)
  warnOfPlus(exchange)
  const isScopedSnapshot = listing.snapshot !== undefined && exchange.grant?.isScoped === true
  const readable = isScopedSnapshot ? await withinSnapshot(exchange, listing.snapshot, listing.range) : listing.range
  if (!isEmptyRange(readable)) exchange.grant?.requireRange(readable.start, readable.end)
  exchange.routingKey = listing.range.start
  const remaining = resume(listing, exchange.query)
  if (preferredType(exchange.requestHeaders.accept, [JSON_TYPE, LINES_TYPE]) === LINES_TYPE) {
    await streamLines(exchange, listing, remaining)
  } else await sendPage(exchange, listing, remaining)
}

/** A scan of a snapshot returns only keys of the snapshot's range, so a token needs to cover only the intersection. */
async function withinSnapshot(exchange: Exchange, id: string, range: KeyRange): Promise<KeyRange> {
  const { remainingMs: timeoutMs, signal, services } = exchange
  return commonSpan(await services.router.findSnapshot(id, { timeoutMs, signal }), range) ?? range
}

async function countKeys(exchange: Exchange): Promise<void> {
  const { query, signal } = exchange
  for (const name of ['limit', 'reverse', 'snapshot'])
    if (query.has(name)) throw invalidArgument(`count and ${name} cannot be used together`)
  const range = rangeOf(query)
  const consistency = query.consistency()
  warnOfPlus(exchange)
  if (!isEmptyRange(range)) exchange.grant?.requireRange(range.start, range.end)
  const identity = JSON.stringify([range.start, range.end ?? null, 'count'])
  const shouldContinue = pacingOf(exchange)
  let next: Key | undefined = resume({ range, reverse: false, identity }, query).start
  let count = 0
  do {
    const options = { timeoutMs: exchange.remainingMs, trace: exchange.span?.context, witness: exchange, signal }
    const page = await exchange.services.router.count({ start: next, end: range.end, consistency }, options)
    count += page.count
    next = page.next
  } while (next !== undefined && shouldContinue?.() !== false)
  exchange.sendJson(200, { count, next: next === undefined ? null : encodeCursor(identity, next) })
}

/**
 * Returns the check between the steps of a count or range delete. Each step renews the deadline, so that a request does
 * not fail because of its size. Returns undefined if the caller has set a deadline for the whole range.
 */
function pacingOf(exchange: Exchange): (() => boolean) | undefined {
  const isPartial = exchange.query.boolean('partial')
  if (!isPartial && exchange.requestHeaders['flotilla-timeout-ms'] !== undefined) return undefined
  const { clock } = exchange.services
  const stepMs = exchange.remainingMs
  const untilMs = clock.nowMs() + Math.min(PARTIAL_MS_MAX, stepMs / 10)
  return () => {
    // After a pause of this process, the caller may have given up and written the next keys again.
    if (exchange.remainingMs === 0) throw rejection('TIMEOUT', 'a step did not complete before its deadline')
    exchange.deadlineMs = clock.nowMs() + stepMs
    return !isPartial || clock.nowMs() < untilMs
  }
}

export async function deleteKeys(exchange: Exchange): Promise<void> {
  const idempotencyKey = idempotencyKeyOf(exchange)
  rejectConditions(exchange, 'a range delete')
  const { query } = exchange
  requireBound(query)
  const { start, end } = rangeOf(query)
  const limit = query.count('limit', LIMITS.rangeDeleteLimitMax)
  const spaced = warnOfPlus(exchange)
  if (spaced !== undefined) {
    const other = rangeOf(spaced)
    await rejectAmbiguousDelete(exchange, other.start, other.end)
  }
  const identity = JSON.stringify([start, end ?? null, 'delete', ...(limit === undefined ? [] : [limit])])
  // With a limit, a cursor begins with the number of keys that were deleted before it.
  const countChars = limit === undefined ? 0 : String(limit).length
  const from = resume({ range: { start, end }, reverse: false, identity }, query, countChars).start
  const cursor = query.text('cursor')
  const deletedBefore = cursor === undefined ? 0 : Number(decodeCursor(identity, cursor).slice(0, countChars))
  const shouldContinue = pacingOf(exchange)
  let response: DeleteRangeResponse = { deleted: 0 }
  if (!isEmptyRange({ start, end })) {
    exchange.grant?.requireRange(start, end)
    exchange.mayHaveWritten = true
    const { remainingMs: timeoutMs, signal } = exchange
    const options = { timeoutMs, trace: exchange.span?.context, witness: exchange, signal, idempotencyKey }
    const caller = deleterOf(exchange, identity, idempotencyKey)
    response = await audited(exchange, caller, () =>
      exchange.services.router.deleteRange(
        start,
        end,
        exchange.callOptions({
          ...options,
          from,
          limit,
          deletedBefore,
          shouldContinue,
          caller,
        }),
      ),
    )
  }
  const { deleted } = response
  const count = limit === undefined ? '' : String(deletedBefore + deleted).padStart(countChars, '0')
  const next = response.next === undefined ? null : encodeCursor(identity, count + response.next)
  exchange.sendJson(200, query.boolean('partial') ? { deleted, next } : { deleted })
}

/** An empty bound is usually an unset variable, and would widen the range. */
function requireBound(query: Query): void {
  const hint = 'To delete everything, delete from start=%00.'
  const [prefix, start, end] = [query.bound('prefix'), query.bound('start'), query.bound('end')]
  if (!prefix && !start && !end) throw invalidArgument('a range delete needs prefix, start or end', hint)
  // `flotilla delete-range --end` sends an empty start, without a prefix.
  if (prefix === '' || end === '' || (start === '' && prefix !== undefined))
    throw invalidArgument('the bounds of a range delete must not be empty', hint)
}

/** The event omits the bounds, because keys are never logged. */
async function audited(
  exchange: Exchange,
  caller: Deleter,
  deleteRange: () => Promise<DeleteRangeResponse>,
): Promise<DeleteRangeResponse> {
  const { clock, events } = exchange.services
  const data = { startedAt: new Date(clock.wallMs()).toISOString(), ...caller }
  try {
    const response = await deleteRange()
    if (response.deleted > 0) events.emit({ type: 'range_deleted', data: { keys: response.deleted, ...data } })
    return response
  } catch (error) {
    events.emit({ type: 'range_deleted', data })
    throw error
  }
}

function listingOf(query: Query): Listing {
  const range = rangeOf(query)
  const reverse = query.boolean('reverse')
  const keysOnly = query.boolean('keys_only')
  const snapshot = query.text('snapshot')
  if (snapshot !== undefined && query.has('consistency'))
    throw invalidArgument('snapshot and consistency cannot be used together')
  return {
    range,
    reverse,
    keysOnly,
    limit: query.count('limit', LIMITS.scanPageItemsMax),
    consistency: query.consistency(),
    snapshot,
    identity: JSON.stringify([range.start, range.end ?? null, reverse, keysOnly, ...(snapshot ? [snapshot] : [])]),
  }
}

/** The intersection of everything the query names. */
export function rangeOf(query: Query): KeyRange {
  return rangeBetween(query.bound('prefix'), query.bound('start'), query.bound('end'))
}

/** Like `rangeOf`, for the fields of a body. */
export function rangeOfFields(fields: Fields): KeyRange {
  return rangeBetween(boundField(fields, 'prefix'), boundField(fields, 'start'), boundField(fields, 'end'))
}

export function rangeBetween(prefix: Key = '', from: Key = '', to?: Key): KeyRange {
  // An empty upper bound would be below every key; as in URLs generally, an empty parameter is one that is not set.
  let end = to || undefined
  const afterPrefix = keyPrefixEnd(prefix)
  if (afterPrefix !== undefined && (end === undefined || afterPrefix < end)) end = afterPrefix
  return { start: prefix > from ? prefix : from, end }
}

/** The remainder of the range after the cursor. */
function resume(
  { range, reverse, identity }: Pick<Listing, 'range' | 'reverse' | 'identity'>,
  query: Query,
  skippedChars = 0,
): KeyRange {
  const cursor = query.text('cursor')
  if (cursor === undefined) return range
  const position = decodeCursor(identity, cursor).slice(skippedChars)
  const isInside = position >= range.start && (range.end === undefined || position <= range.end)
  if (!isInside) throw invalidArgument('the cursor is outside the queried range')
  return remainderFrom(range, position, reverse)
}

async function sendPage(exchange: Exchange, listing: Listing, range: KeyRange): Promise<void> {
  if (isEmptyRange(range)) {
    exchange.sendJson(200, { items: [], next: null })
    return
  }
  const itemsMax = listing.limit ?? LIMITS.scanPageItemsDefault
  const page = await readPage(exchange, listing, scanRequest(listing, range, itemsMax), {
    timeoutMs: exchange.remainingMs,
    trace: exchange.span?.context,
    witness: exchange,
    memory: exchange.memory,
    signal: exchange.signal,
  })
  stalenessHeader(exchange, listing, page)
  const next = page.next === undefined ? null : encodeCursor(listing.identity, page.next)
  const { items } = page
  if (exchange.adapter.call?.acceptsBytes === true) {
    const attachment = new Attachment()
    const attached = items.map(({ key, value, revision, expiresInSeconds }) => ({
      key: attachment.add(key),
      value: listing.keysOnly ? undefined : attachment.add(value),
      revision,
      expiresIn: expiresInSeconds,
    }))
    await attachment.send(exchange, { items: attached, next, atomic: page.isAtomic })
    return
  }
  if (bytesOfItems(items) <= STREAMED_FROM_BYTES) {
    exchange.sendJson(200, { items: items.map((item) => jsonItem(item, listing.keysOnly)), next })
    return
  }
  const tail = `],"next":${JSON.stringify(next)}}\n`
  const pieces = listPieces('{"items":[', items, (item) => itemPieces(item, listing.keysOnly), tail)
  await sendChunks(exchange, JSON_TYPE, inChunks(pieces))
}

async function readPage(
  { services: { router } }: Exchange,
  { snapshot }: Listing,
  request: ScanRequest,
  options: CallOptions,
): Promise<ScanResponse> {
  if (snapshot === undefined) return await router.scan(request, options)
  return await (await router.findSnapshot(snapshot, options)).scan(request, options)
}

/** Streams the range page by page, with backpressure. */
async function streamLines(exchange: Exchange, listing: Listing, range: KeyRange): Promise<void> {
  const line = new OpenLine()
  const stream: LineStream = { line }
  let rest = range
  let left = listing.limit ?? Number.POSITIVE_INFINITY
  try {
    while (left > 0 && !isEmptyRange(rest)) {
      const request = scanRequest(listing, rest, Math.min(left, LIMITS.scanPageItemsMax))
      const page = await streamPage(exchange, listing, request, stream)
      exchange.memory.pool.shrinkTo(exchange.memory, 0)
      if (exchange.isHead || page.next === undefined) break
      left -= page.count
      rest = remainderFrom(rest, page.next, listing.reverse)
    }
    exchange.startStream(LINES_TYPE)
    if (line.withheld !== '') await exchange.write(line.withheld)
    exchange.endStream()
  } catch (error) {
    await exchange.failStream(error, (failure, requestId) => line.withheld + errorLine(failure, requestId))
  } finally {
    stream.headTimer?.cancel()
  }
}

function remainderFrom(range: KeyRange, position: Key, reverse: boolean): KeyRange {
  return reverse ? { start: range.start, end: position } : { start: position, end: range.end }
}

/** The result omits the items, so that they are not retained while the next page waits for memory. */
async function streamPage(
  exchange: Exchange,
  listing: Listing,
  request: ScanRequest,
  stream: LineStream,
): Promise<{ readonly count: number; readonly next: Key | undefined }> {
  const { signal, memory } = exchange
  const { clock, limits } = exchange.services
  const isFirst = exchange.phase === 'working' && stream.headTimer === undefined
  const timeoutMs = isFirst ? exchange.remainingMs : limits.requestTimeoutMs
  const page = await readPage(exchange, listing, request, { timeoutMs, signal, memory })
  const sendHead = (): void => {
    if (exchange.phase !== 'working') return
    stalenessHeader(exchange, listing, page)
    exchange.startStream(LINES_TYPE)
  }
  // The head waits briefly for the first line, because an empty body that is cut would be a complete result.
  if (page.items.length > 0 || page.next === undefined || exchange.isHead) sendHead()
  else if (isFirst) stream.headTimer = clock.after(Math.min(HEAD_DELAY_MS_MAX, exchange.remainingMs / 2), sendHead)
  const lines = listPieces('', page.items, (item) => itemPieces(item, listing.keysOnly), '\n', '\n')
  if (page.items.length > 0 && !exchange.isHead) await writeChunks(exchange, stream.line.chunks(inChunks(lines)))
  return { count: page.items.length, next: page.next }
}

function errorLine(error: ErrorValue, requestId: string): string {
  return jsonText({ error: problemOf(error, requestId) })
}

function scanRequest(listing: Listing, range: KeyRange, itemsMax: number): ScanRequest {
  const { reverse, keysOnly, consistency } = listing
  return { start: range.start, end: range.end, reverse, keysOnly, itemsMax, consistency, withTtls: true }
}

function stalenessHeader(exchange: Exchange, listing: Listing, page: ScanResponse): void {
  if (listing.consistency === 'stale') exchange.header('Flotilla-Staleness-Ms', String(Math.ceil(page.stalenessMs)))
}

/**
 * Ends each write of a finite NDJSON stream in mid-line. Over HTTP/1.0, which nginx uses for upstreams by default, a
 * broken connection looks like the end of the body, so only an incomplete line shows that a stream was cut.
 */
class OpenLine {
  /** The end of the last line. It must precede whatever ends the stream. */
  withheld = '';

  /** A line parses without its line break, so the closing brace is withheld too. */
  *chunks(chunks: Iterable<string>): Generator<string> {
    for (const chunk of chunks) {
      const text = this.withheld + chunk
      this.withheld = ['}\n', '}'].find((end) => text.endsWith(end)) ?? ''
      if (text !== this.withheld) yield text.slice(0, text.length - this.withheld.length)
    }
  }
}
