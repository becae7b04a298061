/**
 * The interface between an exchange and the source of its request: Node's HTTP server, the fast path, or an application
 * that has mounted the gateway.
 */
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { Grant } from '../middleware/access.ts'
import type { BodySink } from './body.ts'

/** Bodies up to this size are sent as latin1 text in the same write as the head. */
export const JOINED_BYTES_MAX = 12 * 1024

/** A string has only ASCII, and at most `JOINED_BYTES_MAX` characters. */
export type ResponseBody = Uint8Array | string

/** Describes a request that is one call of `POST /calls`. */
export interface CallOrigin {
  /** The grant of the enclosing request. */
  readonly grant: Grant | undefined
  readonly isRenewal: boolean
  readonly isRepeatable: boolean
  /** The response may have its keys and values in an `Attachment`. */
  readonly acceptsBytes: boolean
}

export interface ConnectionAdapter {
  readonly call?: CallOrigin
  readonly method: string
  /** The request target as it arrived. */
  readonly url: string
  /** By lower-case name. */
  readonly headers: Readonly<IncomingHttpHeaders>
  /** Undefined for a mounted gateway. */
  readonly socket: Socket | undefined
  /** Set if the request may have a body that no header announces. */
  readonly hasBody?: boolean
  /** The client sent `Expect: 100-continue`. */
  readonly expectsContinue: boolean
  /** The whole request has arrived. */
  readonly isComplete: boolean
  /** The client has disconnected. */
  readonly isAbandoned: boolean
  /** The complete body, if it arrived with the head. */
  readonly body?: Buffer
  /** Hands the body to `sink`, possibly before this returns. `declaredBytes` is undefined for a chunked body. */
  readBody(declaredBytes: number | undefined, sink: BodySink): void
  /** Sends a complete response. `headers` alternates names and values. `isLast` closes the connection afterwards. */
  send(status: number, headers: string[], body: ResponseBody | undefined, isLast: boolean): void
  /** Begins a response of unknown length, with status 200. */
  stream(headers: string[], isLast: boolean): ResponseStream
  /** Calls `run` when the client leaves before the response, and possibly after it. One listener. */
  whenClosed(run: () => void): void
  /** Called instead of a response, or of the end of a stream, if the client has left. */
  abandon?(): void
}

export interface ResponseStream {
  /** Returns false to signal backpressure. */
  write(chunk: string | Uint8Array): boolean
  /** Resolves to true once writable, or to false if the client disconnected or the stream was aborted. */
  drained(): Promise<boolean>
  end(): void
  /** Disconnects the client. */
  abort(): void
}
