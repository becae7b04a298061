/**
 * Server-sent events with a bounded queue and keep-alive comments. A slow reader is told how many messages it missed.
 * Streams end when the gateway drains.
 */

import { RETRY_MS } from '../limits.ts'
import type { Exchange } from './exchange.ts'

export interface StreamMessage {
  /** The resume position. Undefined for messages that cannot be replayed. */
  readonly id: string | undefined
  /** The `event:` field. */
  readonly type: string
  readonly data: unknown
}

const WAITING_MAX = 2_000
const POLL_MS = 250
const KEEP_ALIVE_MS = 10_000

/**
 * Streams until the client disconnects or the gateway drains. `follow` is called after `first` is written, and returns
 * an unsubscribe function. The caller must retain messages that arrive in between.
 */
export async function streamMessages(
  exchange: Exchange,
  follow: (push: (message: StreamMessage) => void) => {
    readonly first: Promise<readonly StreamMessage[]>
    stop(): void
  },
): Promise<void> {
  const { clock } = exchange.services
  let waiting: StreamMessage[] = []
  let missed = 0
  let wake: () => void = () => {}
  const source = follow((message) => {
    if (waiting.length < WAITING_MAX) waiting.push(message)
    else missed++
    wake()
  })
  try {
    const first = await source.first
    exchange.startStream('text/event-stream')
    if (exchange.isHead) {
      exchange.endStream()
      return
    }
    await exchange.write(`retry: ${RETRY_MS}\n\n${first.map(formatMessage).join('')}`)
    const known = new Set(first.map((message) => message.id))
    waiting = waiting.filter((message) => message.id === undefined || !known.has(message.id))
    let spokenMs = clock.nowMs()
    while (!exchange.isAbandoned && !exchange.services.isDraining()) {
      if (waiting.length > 0 || missed > 0) {
        const messages = waiting
        waiting = []
        const gap = missed
        missed = 0
        const note = gap === 0 ? '' : `event: missed\ndata: ${JSON.stringify({ count: gap })}\n\n`
        await exchange.write(messages.map(formatMessage).join('') + note)
        spokenMs = clock.nowMs()
      } else if (clock.nowMs() - spokenMs > KEEP_ALIVE_MS) {
        await exchange.write(': still here\n\n')
        spokenMs = clock.nowMs()
      } else {
        await new Promise<void>((resolve) => {
          const timer = clock.after(POLL_MS, resolve)
          wake = () => {
            timer.cancel()
            resolve()
          }
        })
      }
    }
    exchange.endStream()
  } finally {
    source.stop()
    if (exchange.isAbandoned) exchange.abandon()
  }
}

function formatMessage({ id, type, data }: StreamMessage): string {
  // JSON has no line breaks of its own, so one data line carries it.
  return `${id === undefined ? '' : `id: ${id}\n`}event: ${type}\ndata: ${JSON.stringify(data)}\n\n`
}
