/**
 * `GET /watch`: changes to a key or range as server-sent events, with backpressure. Each event id is a resume token.
 */

import { type Key, keySuccessor } from '../../../../shard-map/index.ts'
import { isEmptyRange } from '../../../base/index.ts'
import { draining, type ErrorValue, errorValue, FlotillaError } from '../../../protocol/index.ts'
import type { Watch, WatchEvent, WatchRequest } from '../../../router/index.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { problemOf } from '../../http/problem.ts'
import type { ScheduledWriter } from '../../http/write-scheduler.ts'
import { RETRY_MS } from '../../limits.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { bounds, flag, timeout } from './parameters.ts'
import { warnOfPlus } from './plus-sign.ts'
import { rangeOf } from './range.ts'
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
    tokenCharsMax: TOKEN_CHARS_MAX,
  })
  // The last token of a quiet watch can be older than the history that survives a restart.
  const finish = (): void => watch.finish()
  drains.add(finish)
  shares.watches.add(tokenName, 1)
  let isCounted = true
  const release = (): void => {
    if (isCounted) shares.watches.add(tokenName, -1)
    isCounted = false
  }
  // The stream notices a disconnect only in its next turn to write, which a reconnecting client can overtake.
  exchange.signal.addEventListener('abort', release)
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
    release()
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
    new WatchStream(exchange, watch, first, keysOnly, resolve, reject).schedule()
  })
}

/** Writes the events of one watch. Most watches are idle, so nothing is allocated until an event arrives. */
class WatchStream implements ScheduledWriter {
  readonly #exchange: Exchange
  readonly #watch: Watch
  readonly #keysOnly: boolean
  readonly #ended: () => void
  readonly #failed: (error: unknown) => void
  #events: readonly WatchEvent[]
  /** How many of them were written. */
  #written = 0
  /** The unwritten part of a large event. */
  #chunks: Iterator<string | Uint8Array> | undefined
  #text = `retry: ${RETRY_MS}\n\n`
  /** Set under backpressure, and once the stream is over. */
  #isStopped = false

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
    watch.listen(() => this.schedule())
  }

  schedule(): void {
    if (!this.#isStopped) this.#exchange.services.watchWrites.schedule(this)
  }

  writeOnce(): boolean {
    if (this.#isStopped) return false
    try {
      const chunk = this.#nextChunk()
      if (chunk === undefined) return false
      if (this.#exchange.writeNow(chunk)) return true
      this.#exchange.drained().then(() => {
        this.#isStopped = false
        this.schedule()
      }, this.#failed)
    } catch (error) {
      this.#failed(error)
    }
    this.#isStopped = true
    return false
  }

  /** Undefined when there is nothing to write. */
  #nextChunk(): string | Uint8Array | undefined {
    for (;;) {
      this.#gather()
      const text = this.#text
      this.#text = ''
      if (text !== '') return text
      const chunk = this.#chunks?.next()
      if (chunk === undefined) {
        if (!this.#poll()) return undefined
      } else if (chunk.done === true) {
        this.#chunks = undefined
        this.#text = '\n\n'
      } else return chunk.value
    }
  }

  /** Adds events to the text, up to the data of a large one. JSON has no line breaks, so one data line carries it. */
  #gather(): void {
    const { changeEncoder, shares } = this.#exchange.services
    while (this.#chunks === undefined && this.#text.length < CHUNK_CHARS) {
      const event = this.#events[this.#written]
      if (event === undefined) return
      this.#written++
      const { type, token, key, revision, expired } = event
      const value = this.#keysOnly ? undefined : event.value
      const previous = this.#keysOnly ? undefined : event.previous
      const isShared = shares.watches.total > 1
      const data =
        key === undefined ? '{}' : changeEncoder.encode({ key, revision, value, previous, expired }, isShared)
      this.#text += `id: ${token}\nevent: ${type}\ndata: `
      if (typeof data === 'string') this.#text += `${data}\n\n`
      else this.#chunks = data
    }
  }

  /** Releases the written events and takes the next ones. Returns false if there are none. */
  #poll(): boolean {
    this.#written = 0
    this.#events = NO_EVENTS
    const events = this.#watch.poll()
    if (events !== undefined) {
      this.#events = events
      return events.length > 0
    }
    this.#isStopped = true
    this.#exchange.endStream()
    this.#ended()
    return false
  }
}

/** Clients that ignore the `failed` event reconnect and get the same error as a normal response. */
function failedEvent(error: ErrorValue, requestId: string): string {
  const known = error.code === 'ABORTED' ? errorValue('UNAVAILABLE', error.message) : error
  return `event: failed\ndata: ${JSON.stringify(problemOf(known, requestId))}\n\n`
}
