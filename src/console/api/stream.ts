/**
 * Server-sent events over fetch, with automatic reconnection. EventSource is unsuitable because it cannot send a token.
 */
import type { World } from '../world.ts'
import { type Client, Failure } from './client.ts'

export interface StreamedMessage {
  readonly id: string
  readonly type: string
  readonly data: string
}

/** Splits incoming text into complete messages, buffering the remainder. */
export class MessageSplitter {
  #rest = ''

  take(text: string): StreamedMessage[] {
    const blocks = (this.#rest + text).replaceAll('\r\n', '\n').split('\n\n')
    this.#rest = blocks.pop() ?? ''
    return blocks.map(parseBlock).filter((message) => message !== undefined)
  }
}

function parseBlock(block: string): StreamedMessage | undefined {
  let id = ''
  let type = 'message'
  const data: string[] = []
  for (const line of block.split('\n')) {
    const colon = line.indexOf(':')
    if (colon <= 0) continue
    const value = line.slice(colon + 1).replace(/^ /, '')
    switch (line.slice(0, colon)) {
      case 'id':
        id = value
        break
      case 'event':
        type = value
        break
      case 'data':
        data.push(value)
        break
      default:
    }
  }
  return data.length === 0 ? undefined : { id, type, data: data.join('\n') }
}

export type StreamState = 'connecting' | 'live' | 'lost'

export interface Follower {
  take(messages: readonly StreamedMessage[]): void
  /** With `refusal`, the stream is lost for good. */
  state(state: StreamState, refusal?: Failure): void
}

const RETRY_MS = 2_000

/** Streams until the returned function is called. Retries after any failure, unless the token may not read the stream. */
export function follow(client: Client, world: World, path: string, follower: Follower): () => void {
  const over = new AbortController()
  let cancelRetry: (() => void) | undefined
  let lastId = ''
  let refusal: Failure | undefined
  const read = async (): Promise<void> => {
    const splitter = new MessageSplitter()
    const decoder = new TextDecoder()
    const headers: Record<string, string> = { Accept: 'text/event-stream' }
    if (lastId !== '') headers['Last-Event-ID'] = lastId
    const response = await client.send(path, { headers, signal: over.signal })
    follower.state('live')
    const reader = response.body?.getReader()
    for (;;) {
      const part = await reader?.read()
      if (part === undefined || part.done) return
      const messages = splitter.take(decoder.decode(part.value, { stream: true }))
      lastId = messages.at(-1)?.id || lastId
      if (messages.length > 0) follower.take(messages)
    }
  }
  const attempt = (): void => {
    read()
      .catch((error: unknown) => {
        if (!(error instanceof Failure) && !(error instanceof DOMException) && !(error instanceof TypeError))
          throw error
        // The resume position has been compacted or did not fit in an id, so continue from the present.
        if (error instanceof Failure && (error.status === 410 || error.status === 400)) lastId = ''
        if (error instanceof Failure && (error.status === 401 || error.status === 403)) refusal = error
      })
      .finally(() => {
        if (over.signal.aborted) return
        follower.state('lost', refusal)
        if (refusal === undefined) cancelRetry = world.after(RETRY_MS, attempt)
      })
  }
  follower.state('connecting')
  attempt()
  return () => {
    over.abort()
    cancelRetry?.()
  }
}
