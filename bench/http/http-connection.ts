/** A minimal HTTP connection with one request in flight. It reconnects after a failure. */
import { connect, type Socket } from 'node:net'
import { assert } from '../../src/base/index.ts'
import { OperatingError } from '../operating-error.ts'
import { RequestBuffer } from './request-buffer.ts'
import { type ResponseHandler, ResponseParser } from './response-parser.ts'

export interface HttpEndpoint {
  readonly host: string
  readonly port: number
}

const REQUEST_BYTES_FIRST = 1024

/** Exactly one call for each request that was sent, never from within `send`. */
export interface CompletionHandler {
  /** `body` is only valid during the call. */
  answered(status: number, body: Buffer): void
  /** The request failed without a response. If `sent`, the server may have received it. */
  lost(code: string, sent: boolean): void
}

export class HttpConnection implements ResponseHandler {
  /** The value of the Host header. */
  readonly host: string
  readonly #index: number
  readonly #endpoint: HttpEndpoint
  readonly #handler: CompletionHandler
  readonly #request = new RequestBuffer(REQUEST_BYTES_FIRST)
  readonly #readBuffer: Buffer
  #socket: Socket | undefined
  #parser: ResponseParser
  #connected = false
  #pending = false
  #sent = false
  /** Resolves or rejects the first `connect`. */
  #onFirstConnect: ((error: Error | undefined) => void) | undefined

  /** `index` is the lane number. Lanes can share `readBuffer`, because each read is consumed synchronously. */
  constructor(index: number, endpoint: HttpEndpoint, handler: CompletionHandler, readBuffer: Buffer) {
    this.#index = index
    this.#endpoint = endpoint
    this.host = endpoint.host.includes(':')
      ? `[${endpoint.host}]:${endpoint.port}`
      : `${endpoint.host}:${endpoint.port}`
    this.#handler = handler
    this.#readBuffer = readBuffer
    this.#parser = new ResponseParser(this)
  }

  /** Makes the first connection, or rejects with the socket error. Later failures affect single operations. */
  open(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onFirstConnect = (error) => (error === undefined ? resolve() : reject(error))
      this.#connect()
    })
  }

  close(): void {
    assert(!this.#pending, `lane ${this.#index} is closed with a request in flight`)
    this.#drop()
  }

  /** Returns the buffer to fill before calling `send`. */
  begin(): RequestBuffer {
    assert(!this.#pending, `lane ${this.#index} has a request in flight`)
    this.#pending = true
    this.#sent = false
    // A response can arrive before its request is fully written, while the socket still holds the buffer.
    this.#request.reset(this.#socket !== undefined && this.#socket.writableLength > 0)
    return this.#request
  }

  send(): void {
    if (this.#socket === undefined) {
      this.#connect()
    } else if (this.#connected) {
      this.#sent = true
      this.#socket.write(this.#request.view())
    }
    // If still connecting, the request is sent once connected.
  }

  /** Synchronously fails the pending request with `TIMEOUT`. */
  abandon(): void {
    if (this.#pending) this.#fail('TIMEOUT')
  }

  response(status: number, body: Buffer, reusable: boolean): void {
    if (!this.#pending) {
      // An unsolicited response means that the stream is out of sync.
      this.#drop()
      return
    }
    this.#pending = false
    if (!reusable) this.#drop()
    this.#handler.answered(status, body)
  }

  malformed(_reason: string): void {
    this.#fail('MALFORMED_RESPONSE')
  }

  #connect(): void {
    const socket = connect({
      host: this.#endpoint.host,
      port: this.#endpoint.port,
      noDelay: true,
      // Reading into one buffer of our own saves an allocation of 64 KiB per read.
      onread: {
        buffer: this.#readBuffer,
        callback: (length, buffer) => {
          if (this.#socket === socket) this.#parser.feed((buffer as Buffer).subarray(0, length))
          return true
        },
      },
    })
    this.#socket = socket
    this.#connected = false
    this.#parser = new ResponseParser(this)
    socket.on('connect', () => this.#onConnect(socket))
    socket.on('end', () => this.#onEnd(socket))
    socket.on('error', (error: NodeJS.ErrnoException) => this.#onLoss(socket, error.code ?? 'SOCKET_ERROR', error))
    socket.on('close', () => this.#onLoss(socket, 'CONNECTION_CLOSED', undefined))
  }

  #onConnect(socket: Socket): void {
    if (this.#socket !== socket) return
    this.#connected = true
    this.#onFirstConnect?.(undefined)
    this.#onFirstConnect = undefined
    if (this.#pending) this.send()
  }

  #onEnd(socket: Socket): void {
    // A body without a length ends here; `response` then drops the connection itself.
    if (this.#socket === socket) this.#parser.end()
  }

  #onLoss(socket: Socket, code: string, error: Error | undefined): void {
    if (this.#socket !== socket) return
    this.#onFirstConnect?.(error ?? new OperatingError(`the connection to ${this.host} closed before it was open`))
    this.#onFirstConnect = undefined
    if (this.#pending) this.#fail(code)
    else this.#drop()
  }

  #fail(code: string): void {
    const wasPending = this.#pending
    this.#pending = false
    this.#drop()
    if (wasPending) this.#handler.lost(code, this.#sent)
  }

  #drop(): void {
    const socket = this.#socket
    this.#socket = undefined
    this.#connected = false
    socket?.destroy()
  }
}
