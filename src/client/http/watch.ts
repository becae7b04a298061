/** A watch over server-sent events. When a connection ends, it resumes after the last event, on any healthy gateway. */

import { sleep } from '../../base/index.ts'
import { FlotillaError, needsUpgrade } from '../../protocol/error-api/index.ts'
import { clientClosed } from '../arguments.ts'
import { throwIfAborted } from '../options.ts'
import type { WatchEvent } from '../types.ts'
import { bytesOf, type JsonItem } from './documents.ts'
import { problemError, responseError, transportError } from './requests.ts'
import {
  backoffMs,
  type HttpTransport,
  NoResponseError,
  type ServerEvent,
  StreamRejectedError,
  webTimers,
} from './transport/index.ts'

interface HttpWatch {
  readonly path: string
  readonly from: string | undefined
  /** Limits the wait for each connection's response, and for a gateway to admit a new watch. */
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
}

const FIRST_RETRY_MS = 200
const RETRY_MS = 1_000
/** An established watch survives an outage of at least about a minute. */
const ATTEMPTS_MAX = 60
/** A healthy watch receives an event at least every 10 s. */
const SILENCE_MS = 30_000

export async function* watchOverHttp(transport: HttpTransport, watch: HttpWatch): AsyncGenerator<WatchEvent> {
  const { path, timeoutMs, signal } = watch
  let lastEventId = watch.from
  let hasStarted = false
  const admissionDeadlineMs = webTimers.nowMs() + timeoutMs
  for (let attempts = 1, backoffs = 0; ;) {
    let failure: unknown
    try {
      for await (const message of transport.events({ path, lastEventId, timeoutMs, signal, silenceMs: SILENCE_MS })) {
        if (message.type === 'failed') throw problemError(JSON.parse(message.data))
        if (message.id === undefined) continue
        const event = eventOf(message)
        attempts = 0
        hasStarted = true
        lastEventId = message.id
        yield event
      }
    } catch (error) {
      // Handled below, where closing and aborting take precedence.
      failure = error
    }
    if (transport.closed.aborted) throw clientClosed()
    throwIfAborted(signal)
    const error = watchError(failure)
    if (error.reason === 'cluster-replaced') throw error
    if (error.retryable && isDeferral(error)) {
      const delayMs = hasStarted ? RETRY_MS : backoffMs(backoffs++)
      if (!hasStarted && webTimers.nowMs() + delayMs >= admissionDeadlineMs) throw error
      await sleep(webTimers, delayMs, signal, transport.closed)
      continue
    }
    // The transport has already tried every gateway if it could not open a stream.
    const wasOpen = !(failure instanceof NoResponseError || failure instanceof StreamRejectedError)
    const mayRetry = hasStarted ? attempts < ATTEMPTS_MAX : wasOpen && attempts < transport.endpoints.length
    // Once the address has worked, a response that is not Flotilla's is a proxy's error page, whatever its status.
    const isTransient = error.retryable || (hasStarted && !wasOpen && error.code === 'UNAVAILABLE')
    if (!isTransient || !mayRetry) throw error
    await sleep(webTimers, attempts++ === 0 ? FIRST_RETRY_MS : RETRY_MS, signal, transport.closed)
  }
}

/** The gateway is running, and will admit the watch later. */
function isDeferral({ code, reason }: FlotillaError): boolean {
  return code === 'OVERLOADED' || (code === 'NOT_READY' && !needsUpgrade(reason))
}

function watchError(cause: unknown): FlotillaError {
  if (cause instanceof FlotillaError) return cause
  if (cause instanceof NoResponseError) return transportError(cause)
  if (cause instanceof StreamRejectedError) return responseError(cause.response, false)
  const message = 'the event stream ended unexpectedly'
  return new FlotillaError({ code: 'UNAVAILABLE', message, outcome: 'none', retryable: true }, { cause })
}

interface JsonChange extends Partial<JsonItem> {
  readonly previous?: { readonly value: string; readonly encoding: string }
  readonly expired?: true
}

function eventOf({ id: token = '', type, data }: ServerEvent): WatchEvent {
  const { key, keyEncoding, value, encoding, revision = 0, previous, expired } = JSON.parse(data) as JsonChange
  if (key === undefined) return { type, token } as WatchEvent
  const change = {
    key: bytesOf(key, keyEncoding),
    revision,
    ...(previous === undefined ? {} : { previous: bytesOf(previous.value, previous.encoding) }),
    token,
  }
  if (type === 'put') return { type, value: bytesOf(value ?? '', encoding), ...change }
  return { type: 'delete', ...change, ...(expired === undefined ? {} : { expired }) }
}
