/** Turns an exchange's output into the `Response` that its Hono handler returns. */
import type { ResponseBody, ResponseStream } from './connection-adapter.ts'

/** A stream applies backpressure once this much is queued, like a socket. */
const QUEUE = new ByteLengthQueuingStrategy({ highWaterMark: 16 * 1024 })
/** The conventional status of a request whose client has left. */
const CLIENT_CLOSED = 499

export class ResponseBuilder {
  /** Resolves when the status and headers are known. Never rejects. */
  readonly response: Promise<Response>
  readonly #disconnected: () => void
  #resolve: (response: Response) => void = () => {}
  #stream: BodyStream | undefined

  /** `disconnected` is called if the reader cancels a stream, or must be disconnected because it has stalled. */
  constructor(disconnected: () => void) {
    this.#disconnected = disconnected
    this.response = new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  send(status: number, headers: readonly string[], body: ResponseBody | undefined): void {
    // An error after a stream has begun can only be signalled by breaking it off.
    if (this.#stream !== undefined) this.#disconnected()
    else this.#respond(status, headers, body === undefined ? null : completeStream(body))
  }

  stream(headers: readonly string[]): ResponseStream {
    this.#stream = new BodyStream(this.#disconnected)
    this.#respond(200, headers, this.#stream.readable)
    return this.#stream
  }

  /** Completes the Hono handler of a request that gets no response. */
  abandon(): void {
    this.#respond(CLIENT_CLOSED, [], null)
  }

  /** Fails the stream, if there is one, so that its reader cannot mistake it for complete. */
  breakOff(): void {
    this.#stream?.fail()
  }

  #respond(status: number, headers: readonly string[], body: ReadableStream<Uint8Array> | null): void {
    // Not appended afterwards: `@hono/node-server` replaces `Response` with one that has a default content type.
    const fields = new Headers()
    for (let i = 0; i < headers.length; i += 2) fields.append(headers[i] as string, headers[i + 1] as string)
    this.#resolve(new Response(body, { status, headers: fields }))
  }
}

/** An already closed stream avoids a copy, and the timer with which `@hono/node-server` waits for the end of a body. */
function completeStream(body: ResponseBody): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start(controller) {
      controller.enqueue(typeof body === 'string' ? Buffer.from(body, 'latin1') : body)
      controller.close()
    },
  })
}

class BodyStream implements ResponseStream {
  readonly readable: ReadableStream<Uint8Array>
  readonly #disconnected: () => void
  /** Undefined once the stream has ended. */
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined
  #wake: (() => void) | undefined

  constructor(disconnected: () => void) {
    this.#disconnected = disconnected
    this.readable = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller
        },
        pull: () => this.#wake?.(),
        cancel: () => {
          this.#finish()
          disconnected()
        },
      },
      QUEUE,
    )
  }

  write(chunk: string | Uint8Array): boolean {
    if (chunk.length > 0) this.#controller?.enqueue(Buffer.from(chunk))
    return this.#hasRoom
  }

  async drained(): Promise<boolean> {
    if (this.#controller !== undefined && !this.#hasRoom)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    return this.#controller !== undefined
  }

  abort(): void {
    this.#disconnected()
    this.#finish()
  }

  end(): void {
    this.#controller?.close()
    this.#finish()
  }

  fail(): void {
    this.#controller?.error(new Error('the gateway broke off the response'))
    this.#finish()
  }

  get #hasRoom(): boolean {
    return (this.#controller?.desiredSize ?? 0) > 0
  }

  #finish(): void {
    this.#controller = undefined
    this.#wake?.()
  }
}
