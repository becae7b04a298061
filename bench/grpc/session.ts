/**
 * Unary gRPC calls on one cleartext HTTP/2 connection (RFC 9113). It uses a raw socket, like the HTTP/1.1 generator,
 * because `node:http2` needs several times as much CPU per call, which would be taken from the measured servers.
 */
import { connect, type Socket } from 'node:net'
import type { HttpEndpoint } from '../http/index.ts'
import { RequestHeaderEncoder, StatusDecoder } from './hpack.ts'
import { Message } from './protobuf.ts'

/** Receives exactly one callback per call, never from within `call`. */
export interface CallHandler {
  /** The server sent one complete message and status 0. */
  responded(response: Message): void
  /** `code` is `GRPC_` and the status number, or a transport error. The call may have taken effect. */
  failed(code: string): void
}

interface Stream {
  readonly id: number
  readonly handler: CallHandler
  readonly received: Buffer[]
  unsent: Buffer
  /** The send window relative to the initial window, which the server can change at any time. */
  credit: number
}

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const
const FLAG = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const
const SETTING_INITIAL_WINDOW = 4
const ERROR_CANCEL = 8
const FRAME_HEAD_BYTES = 9
const FRAME_BYTES_MAX = 16_384
const MESSAGE_HEAD_BYTES = 5
const DEFAULT_WINDOW_BYTES = 65_535
const RECEIVE_WINDOW_BYTES = 2 ** 30
const STREAM_ID_MAX = 2 ** 31 - 1
const EMPTY = Buffer.alloc(0)

export class GrpcSession {
  readonly socket: Socket
  readonly #headers: RequestHeaderEncoder
  readonly #statuses = new StatusDecoder()
  readonly #streams = new Map<number, Stream>()
  /** Streams that wait for flow-control credit. */
  readonly #blocked = new Set<Stream>()
  #output: Buffer[] = []
  #input: Buffer = EMPTY
  #nextId = 1
  #sendWindow = DEFAULT_WINDOW_BYTES
  #initialStreamWindow = DEFAULT_WINDOW_BYTES
  #unacknowledgedBytes = 0

  constructor({ host, port }: HttpEndpoint) {
    this.#headers = new RequestHeaderEncoder(`${host.includes(':') ? `[${host}]` : host}:${port}`)
    this.socket = connect({ host, port, noDelay: true })
    this.socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    this.socket.on('error', (error: NodeJS.ErrnoException) => this.close(error.code))
    this.socket.on('close', () => this.close())
    this.socket.write(PREFACE)
    this.#send(FRAME.settings, 0, 0, Buffer.from([0, SETTING_INITIAL_WINDOW, ...uint32(RECEIVE_WINDOW_BYTES)]))
    this.#send(FRAME.windowUpdate, 0, 0, uint32(RECEIVE_WINDOW_BYTES))
  }

  get isUsable(): boolean {
    return !this.socket.destroyed && this.#nextId <= STREAM_ID_MAX
  }

  call(path: string, request: Buffer, handler: CallHandler): void {
    const unsent = Buffer.allocUnsafe(MESSAGE_HEAD_BYTES + request.length)
    // The first byte is the compression flag, which stays 0.
    unsent.writeUIntBE(request.length, 0, MESSAGE_HEAD_BYTES)
    unsent.set(request, MESSAGE_HEAD_BYTES)
    const stream: Stream = { id: this.#nextId, handler, received: [], unsent, credit: 0 }
    this.#nextId += 2
    this.#streams.set(stream.id, stream)
    this.#send(FRAME.headers, FLAG.endHeaders, stream.id, this.#headers.encode(path))
    if (!this.#sendBody(stream)) this.#blocked.add(stream)
  }

  /** Cancels the handler's call, and synchronously fails it with `TIMEOUT`. */
  abandon(handler: CallHandler): void {
    const stream = [...this.#streams.values()].find((candidate) => candidate.handler === handler)
    if (stream === undefined) return
    this.#send(FRAME.reset, 0, stream.id, uint32(ERROR_CANCEL))
    this.#remove(stream.id)?.handler.failed('TIMEOUT')
  }

  /** Fails all pending calls with `code`. */
  close(code = 'CONNECTION_CLOSED'): void {
    this.socket.destroy()
    for (const id of this.#streams.keys()) this.#remove(id)?.handler.failed(code)
  }

  #remove(id: number): Stream | undefined {
    const stream = this.#streams.get(id)
    this.#streams.delete(id)
    if (stream !== undefined) this.#blocked.delete(stream)
    return stream
  }

  /** Sends as much as the windows allow, and returns whether the body is complete. */
  #sendBody(stream: Stream): boolean {
    for (;;) {
      const { unsent, credit, id } = stream
      const bytes = Math.min(unsent.length, FRAME_BYTES_MAX, this.#sendWindow, this.#initialStreamWindow + credit)
      if (bytes <= 0) return false
      this.#sendWindow -= bytes
      stream.credit -= bytes
      if (bytes === unsent.length) {
        this.#send(FRAME.data, FLAG.endStream, id, unsent)
        return true
      }
      this.#send(FRAME.data, 0, id, unsent.subarray(0, bytes))
      stream.unsent = unsent.subarray(bytes)
    }
  }

  /** All frames of one tick share a write. */
  #send(type: number, flags: number, id: number, payload: Buffer): void {
    if (this.#output.length === 0) process.nextTick(this.#flush)
    const head = Buffer.allocUnsafe(FRAME_HEAD_BYTES)
    head.writeUIntBE(payload.length, 0, 3)
    head[3] = type
    head[4] = flags
    head.writeUInt32BE(id, 5)
    this.#output.push(head, payload)
  }

  readonly #flush = (): void => {
    if (!this.socket.destroyed) this.socket.write(Buffer.concat(this.#output))
    this.#output = []
  }

  #receive(chunk: Buffer): void {
    const input = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk])
    let offset = 0
    try {
      while (offset + FRAME_HEAD_BYTES <= input.length) {
        const length = input.readUIntBE(offset, 3)
        if (length > FRAME_BYTES_MAX) throw new RangeError('oversized HTTP/2 frame')
        const end = offset + FRAME_HEAD_BYTES + length
        if (end > input.length) break
        const id = input.readUInt32BE(offset + 5)
        this.#onFrame(input.readUInt8(offset + 3), input.readUInt8(offset + 4), id, input.subarray(end - length, end))
        offset = end
      }
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      this.close('MALFORMED_RESPONSE')
    }
    this.#input = input.subarray(offset)
    for (const stream of this.#blocked) if (this.#sendBody(stream)) this.#blocked.delete(stream)
  }

  #onFrame(type: number, flags: number, id: number, payload: Buffer): void {
    if (type === FRAME.data || type === FRAME.headers) this.#onResponseFrame(type, flags, id, payload)
    else if (type === FRAME.windowUpdate) this.#onCredit(id, payload.readUInt32BE(0))
    else if (type === FRAME.ping && flags !== FLAG.ack) this.#send(FRAME.ping, FLAG.ack, 0, payload)
    else if (type === FRAME.settings && flags !== FLAG.ack) this.#onSettings(payload)
    else if (type === FRAME.reset) this.#remove(id)?.handler.failed('STREAM_RESET')
    else if (type === FRAME.goAway) this.close()
  }

  #onResponseFrame(type: number, flags: number, id: number, payload: Buffer): void {
    const isContinued = type === FRAME.headers && (flags & FLAG.endHeaders) === 0
    if (isContinued || (flags & (FLAG.padded | FLAG.priority)) !== 0) throw new RangeError('unsupported HTTP/2 flags')
    const status = type === FRAME.headers ? this.#statuses.decode(payload) : undefined
    if (type === FRAME.data) this.#onData(id, payload)
    const stream = (flags & FLAG.endStream) === 0 ? undefined : this.#remove(id)
    if (stream !== undefined) complete(stream, status)
  }

  #onData(id: number, payload: Buffer): void {
    this.#streams.get(id)?.received.push(payload)
    this.#unacknowledgedBytes += payload.length
    if (this.#unacknowledgedBytes < RECEIVE_WINDOW_BYTES / 1024) return
    this.#send(FRAME.windowUpdate, 0, 0, uint32(this.#unacknowledgedBytes))
    this.#unacknowledgedBytes = 0
  }

  #onCredit(id: number, bytes: number): void {
    const stream = this.#streams.get(id)
    if (id === 0) this.#sendWindow += bytes
    else if (stream !== undefined) stream.credit += bytes
  }

  #onSettings(payload: Buffer): void {
    for (let at = 0; at < payload.length; at += 6)
      if (payload.readUInt16BE(at) === SETTING_INITIAL_WINDOW) this.#initialStreamWindow = payload.readUInt32BE(at + 2)
    this.#send(FRAME.settings, FLAG.ack, 0, EMPTY)
  }
}

function complete({ received, handler }: Stream, status: string | undefined): void {
  const body = received.length === 1 ? (received[0] as Buffer) : Buffer.concat(received)
  const length = body.length - MESSAGE_HEAD_BYTES
  const isWhole = length >= 0 && body.readUIntBE(0, MESSAGE_HEAD_BYTES) === length
  if (status === '0' && isWhole) handler.responded(new Message(body, MESSAGE_HEAD_BYTES))
  else handler.failed(status === undefined || status === '0' ? 'MALFORMED_RESPONSE' : `GRPC_${status}`)
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(value)
  return bytes
}
