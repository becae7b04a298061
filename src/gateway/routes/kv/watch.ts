/**
 * `GET /watch`: changes to a key or range as server-sent events, with backpressure. Each event id is a resume token.
 */

import { type Key, keySuccessor } from '../../../../shard-map/index.ts'
import { draining, type ErrorValue, errorValue, FlotillaError } from '../../../protocol/index.ts'
import type { Watch, WatchEvent, WatchRequest } from '../../../router/index.ts'
import { jsonKey, jsonValue } from '../../encoding/json-bytes.ts'
import { objectPieces, SLICE_BYTES } from '../../encoding/pieces.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { problemOf } from '../../http/problem.ts'
import { RETRY_MS } from '../../limits.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { bounds, flag, timeout } from './parameters.ts'
import { warnOfPlus } from './plus-sign.ts'
import { isEmptyRange, rangeOf } from './range.ts'
import * as schemas from './schemas.ts'

const STREAM_TYPE = 'text/event-stream'
/** Events gathered before they are written: enough to make writes rare. */
const CHUNK_CHARS = 64 * 1024
/** The token must fit in a request header that passes through proxies. */
const TOKEN_CHARS_MAX = 4 * 1024
const NO_EVENTS: readonly WatchEvent[] = []

export const watchRoute: RouteDefinition = {
  method: 'GET',
  path: '/watch',
  handler: watchKeys,
  access: 'token',
  tag: 'data',
  checksKeys: true,
  operationId: 'watchKeys',
  summary: 'Watch keys for changes, as server-sent events',
  parameters: [
    { in: 'query', name: 'key', description: 'Only this key, percent-encoded' },
    ...bounds,
    { in: 'query', name: 'from', description: 'Resume after the event with this id; the range must be the same' },
    {
      in: 'query',
      name: 'initial',
      description: 'Send the existing keys first, followed by `synced`',
      schema: flag,
    },
    { in: 'query', name: 'previous', description: 'Include the previous value with each change', schema: flag },
    { in: 'query', name: 'keys_only', description: 'Omit values', schema: flag },
    { in: 'header', name: 'Last-Event-ID', description: 'Equivalent to `from`, and takes precedence' },
    timeout,
  ],
  responses: [
    {
      status: 200,
      description:
        'Events: `put` and `delete` for changes; `progress` once the watch is established and at least every 10 s while idle; `synced`; `restart`; and a final `failed` with a problem document',
      content: [{ type: 'text/event-stream', schema: schemas.watchEvent }],
    },
    { status: 410, description: 'The history after `from` is no longer available' },
  ],
}

export async function watchKeys(exchange: Exchange): Promise<void> {
  const request = requestOf(exchange)
  warnOfPlus(exchange)
  exchange.grant?.requireRange(request.start, request.end)
  const { router, drains, limits, shares, isDraining } = exchange.services
  // The request may have waited for its token's confirmation while draining closed the open watches.
  if (isDraining()) throw new FlotillaError(draining())
  const tokenName = exchange.grant?.name
  const keysOnly = keysOnlyOf(exchange, request)
  if (!shares.watches.admits(tokenName, limits.watchesMax))
    throw rejection('OVERLOADED', shares.watches.describe(limits.watchesMax, 'watches'), 'Use another gateway.')
  const watch = router.watch(request, {
    timeoutMs: exchange.remainingMs,
    signal: exchange.signal,
    memory: exchange.memory,
  })
  // The last token of a quiet watch can be older than the history that survives a restart.
  const finish = (): void => watch.finish()
  drains.add(finish)
  shares.watches.add(tokenName, 1)
  try {
    // An error before the first event gets a normal error response. No variable here may retain those events.
    await watch.next().then((first) => {
      if (first === undefined) throw rejection('DRAINING', 'the gateway is stopping')
      exchange.startStream(STREAM_TYPE)
      return exchange.isHead ? exchange.endStream() : stream(exchange, watch, first, keysOnly)
    })
  } catch (error) {
    await exchange.failStream(error, failedEvent)
  } finally {
    drains.delete(finish)
    shares.watches.add(tokenName, -1)
    watch.close()
  }
}

function requestOf(exchange: Exchange): WatchRequest {
  const { query } = exchange
  const key = query.bound('key')
  const isRange = query.has('prefix') || query.has('start') || query.has('end')
  if (key !== undefined && isRange) throw invalidArgument('key cannot be combined with prefix, start or end')
  if (key === '') throw invalidArgument('key must not be empty')
  const range: { readonly start: Key; readonly end: Key | undefined } =
    key === undefined ? rangeOf(query) : { start: key, end: keySuccessor(key) }
  if (isEmptyRange(range)) throw invalidArgument('start must be less than end')
  const lastId = exchange.requestHeaders['last-event-id']
  // Some clients send an empty Last-Event-ID on their first request.
  const from = lastId === undefined || lastId === '' ? query.text('from') : lastId
  return { ...range, from, initial: query.boolean('initial'), previous: query.boolean('previous') }
}

/** Omitting values saves most of the bandwidth of a stream. */
function keysOnlyOf({ query }: Exchange, { previous }: WatchRequest): boolean {
  const keysOnly = query.boolean('keys_only')
  if (keysOnly && previous) throw invalidArgument('keys_only and previous cannot be used together')
  return keysOnly
}

/** Resolves when the watch has ended and everything was written. */
function stream(exchange: Exchange, watch: Watch, first: readonly WatchEvent[], keysOnly: boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    new WatchStream(exchange, watch, first, keysOnly, resolve, reject).goOn()
  })
}

/** Writes the events of one watch. Most watches are idle, so nothing is allocated until an event arrives. */
class WatchStream {
  readonly #exchange: Exchange
  readonly #watch: Watch
  readonly #keysOnly: boolean
  readonly #ended: () => void
  readonly #failed: (error: unknown) => void
  #events: readonly WatchEvent[]
  /** How many of them were written. */
  #written = 0
  /** The unwritten part of a large event. */
  #pieces: Iterator<string> | undefined
  #text = `retry: ${RETRY_MS}\n\n`
  #isFull = false

  constructor(
    exchange: Exchange,
    watch: Watch,
    first: readonly WatchEvent[],
    keysOnly: boolean,
    ended: () => void,
    failed: (error: unknown) => void,
  ) {
    this.#exchange = exchange
    this.#watch = watch
    this.#events = first
    this.#keysOnly = keysOnly
    this.#ended = ended
    this.#failed = failed
    watch.listen(() => this.goOn())
  }

  /** Writes pending events until there is backpressure. */
  goOn(): void {
    if (this.#isFull) return
    try {
      while (this.#gather()) {
        const text = this.#text
        this.#text = ''
        if (this.#exchange.writeNow(text)) continue
        this.#isFull = true
        this.#exchange.drained().then(() => {
          this.#isFull = false
          this.goOn()
        }, this.#failed)
        return
      }
    } catch (error) {
      this.#failed(error)
    }
  }

  /** False when there is nothing to write. */
  #gather(): boolean {
    while (this.#text.length < CHUNK_CHARS) {
      if (this.#append()) continue
      this.#written = 0
      this.#events = NO_EVENTS
      if (this.#text !== '') return true
      const events = this.#watch.poll()
      if (events === undefined) {
        this.#exchange.endStream()
        this.#ended()
      }
      if (events === undefined || events.length === 0) return false
      this.#events = events
    }
    return true
  }

  /** Adds the next event or piece to the text. Returns false if there is none. */
  #append(): boolean {
    const piece = this.#pieces?.next()
    if (piece !== undefined) {
      this.#text += piece.done === true ? '\n\n' : piece.value
      if (piece.done === true) this.#pieces = undefined
      return true
    }
    const event = this.#events[this.#written]
    if (event === undefined) return false
    this.#written++
    this.#text += headOf(event)
    const { key, value, revision, previous, expired } = event
    if (key === undefined) this.#text += '{}\n\n'
    else if (this.#keysOnly || (value?.length ?? 0) + (previous?.length ?? 0) <= SLICE_BYTES)
      this.#text += `${dataOf(event, this.#keysOnly)}\n\n`
    else
      this.#pieces = objectPieces({
        ...jsonKey(key),
        value,
        revision,
        previous: previous && { value: previous },
        expired,
      })
    return true
  }
}

function headOf({ type, token }: WatchEvent): string {
  if (token.length > TOKEN_CHARS_MAX) {
    const cure = 'Watch fewer keys at once, or use the client over NATS.'
    const message = 'the watch covers more shards than one event id can name'
    throw new FlotillaError(errorValue('INVALID_ARGUMENT', message, { reason: 'too-many-shards', hint: cure }))
  }
  return `id: ${token}\nevent: ${type}\ndata: `
}

/** JSON has no line breaks of its own, so one data line carries it. */
function dataOf({ key = '', revision, value, previous, expired }: WatchEvent, keysOnly: boolean): string {
  const named = jsonKey(key)
  const encoded = value === undefined || keysOnly ? undefined : jsonValue(value)
  return JSON.stringify({
    key: named.key,
    keyEncoding: named.keyEncoding,
    value: encoded?.value,
    encoding: encoded?.encoding,
    revision,
    previous: previous === undefined || keysOnly ? undefined : jsonValue(previous),
    expired,
  })
}

/** Clients that ignore the `failed` event reconnect and get the same error as a normal response. */
function failedEvent(error: ErrorValue, requestId: string): string {
  const known = error.code === 'ABORTED' ? errorValue('UNAVAILABLE', error.message) : error
  return `event: failed\ndata: ${JSON.stringify(problemOf(known, requestId))}\n\n`
}
