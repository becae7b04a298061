/**
 * The port between an exchange and its connection: what was asked, and how the response leaves. Adapters: `node-carrier.ts` for Node's HTTP server, which can do
 * everything, and `fast-path/` for ordinary data requests.
 */
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '../base/index.ts'
import type { BodySink } from './body.ts'

/** Up to this size a body is written as text of one byte a character, in one piece with the head; bytes would be a second piece. */
export const JOINED_BYTES_MAX = 12 * 1024

/** A string has only ASCII, and at most `JOINED_BYTES_MAX` characters. */
export type ResponseBody = Uint8Array | string

export interface Carrier {
  readonly method: string
  /** The request target as it arrived. */
  readonly url: string
  /** By lower-case name. */
  readonly headers: Readonly<IncomingHttpHeaders>
  readonly socket: Socket
  /** The client sends its body only when it is asked to. */
  readonly expectsContinue: boolean
  /** The whole request has arrived. */
  readonly isComplete: boolean
  /** Nobody will read the response. */
  readonly isAbandoned: boolean
  /** The whole body, where it came with the head. */
  readonly body?: Buffer
  /** Hands the body to `sink`, possibly before this returns. */
  readBody(declaredBytes: number | undefined, sink: BodySink): void
  /** Sends a whole response. `headers` holds names and values in turn; `isLast` closes the connection behind it. */
  send(status: number, headers: string[], body: ResponseBody | undefined, isLast: boolean): void
  /** Begins a response of unknown length. */
  stream(status: number, headers: string[], isLast: boolean): ResponseStream
  /** Calls `run` when the client leaves before the response, and possibly after it. One listener. */
  whenClosed(run: () => void): void
}

export interface ResponseStream {
  readonly status: number
  /** False when the client has to take what was written before there is more. */
  write(text: string): boolean
  /** True when there is room again; false when the client is gone, or was cut off after reading nothing for `stallMsMax`. */
  drained(clock: Clock, stallMsMax: number): Promise<boolean>
  end(): void
}
