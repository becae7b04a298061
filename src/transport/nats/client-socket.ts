/**
 * The socket under the `nats` client, with a fast path for messages. The client reads through an async generator,
 * allocates about ten objects per message and awaits each write, which costs more than processing the message. After
 * authentication, complete messages therefore go directly from the socket to their subscriber, and publishes go
 * directly to the socket. The client's parser handles everything else.
 */
import { NodeTransport } from 'nats/lib/src/node_transport.js'
import type { OpenSocket } from './open-socket.ts'

type ClientOptions = Parameters<NodeTransport['connect']>[1]
type ClientServer = Parameters<NodeTransport['connect']>[0]

/** The part of the client's protocol parser that is used here. */
export interface ClientParser {
  readonly state: number
  parse(bytes: Uint8Array): void
}

export interface SocketOptions extends ClientOptions {
  readonly opened?: OpenSocket
}

/** The parser's `state` at the start of a protocol line. */
const BEFORE_LINE = 0
/** The size of the write buffer. A larger message gets a buffer of its own. */
const PAGE_BYTES = 64 * 1024
/** The overhead of a PUB command. */
const COMMAND_BYTES = 32
/** `MSG s 1 0` and its line break. */
const LINE_BYTES_MIN = 11
/** `MSG `, read as a number. */
const MSG_WORD = 0x4d534720
const SPACE = 0x20
const CR = 0x0d
const LF = 0x0a
const ZERO = 0x30
/** Schedules a microtask without the async resource that `queueMicrotask` allocates. */
const SETTLED = Promise.resolve()

export class ClientSocket extends NodeTransport {
  #isOurs = false
  /** Data that the client has not read yet. */
  readonly #unread: Uint8Array[] = []
  /** Set while the client has read everything and waits for more. */
  #resumeReader: ((result: IteratorResult<Uint8Array>) => void) | undefined
  #parser: ClientParser | undefined
  readonly #subscribers = new Map<number, (bytes: Uint8Array) => void>()
  #page = Buffer.alloc(0)
  /** The unsent range of the buffer. */
  #start = 0
  #end = 0
  readonly #flushLater = (): void => this.#flush()

  override async connect(server: ClientServer, options: SocketOptions): Promise<void> {
    const { opened } = options
    if (opened === undefined) return await super.connect(server, options)
    this.#isOurs = true
    this.options = options
    this.socket = opened.socket
    this.#unread.push(opened.greeting)
    this.connected = true
    this.setupHandlers()
    opened.socket.removeAllListeners('data')
    opened.socket.on('data', (bytes: Buffer) => this.#receive(bytes))
    opened.socket.resume()
  }

  override [Symbol.asyncIterator](): AsyncIterableIterator<Uint8Array> {
    if (!this.#isOurs) return super[Symbol.asyncIterator]()
    const reader: AsyncIterableIterator<Uint8Array> = { next: () => this.#next(), [Symbol.asyncIterator]: () => reader }
    return reader
  }

  /**
   * Destroys the socket. The default implementation waits for pending writes, which never finish on a dead connection.
   */
  override disconnect(): void {
    if (this.#isOurs) this.socket?.destroy()
    else super.disconnect()
  }

  /** Sends the client's own protocol commands. */
  override send(bytes: Uint8Array): void {
    if (!this.#isOurs) {
      super.send(bytes)
      return
    }
    this.#flush()
    if (!this.done) this.socket.write(bytes)
  }

  /** Enables the fast path after authentication. */
  bypassClient(parser: ClientParser): void {
    this.#parser = parser
  }

  /** `subscription` is the client's subscription id. */
  subscribe(subscription: number, deliver: (bytes: Uint8Array) => void): void {
    this.#subscribers.set(subscription, deliver)
  }

  /** Buffers a message until the end of the turn. Returns false if the connection is closed. */
  publish(subject: string, payload: Uint8Array): boolean {
    if (this.done || this.socket.destroyed) return false
    const needed = subject.length * 3 + COMMAND_BYTES + payload.length
    if (this.#page.length - this.#end < needed) {
      this.#flush()
      this.#page = Buffer.allocUnsafeSlow(Math.max(PAGE_BYTES, needed))
      this.#start = 0
      this.#end = 0
    }
    if (this.#start === this.#end) void SETTLED.then(this.#flushLater)
    const page = this.#page
    let end = writeText(page, this.#end, 'PUB ')
    end = writeText(page, end, subject)
    page[end++] = SPACE
    end = writeText(page, end, String(payload.length))
    page[end++] = CR
    page[end++] = LF
    page.set(payload, end)
    end += payload.length
    page[end++] = CR
    page[end++] = LF
    this.#end = end
    return true
  }

  #flush(): void {
    if (this.#start === this.#end) return
    const bytes = this.#page.subarray(this.#start, this.#end)
    this.#start = this.#end
    if (!this.done) this.socket.write(bytes)
    // Reuse the buffer if the kernel has accepted all of it. A new one costs a page fault per 4 KiB.
    if (this.done || this.socket.writableLength > 0) return
    this.#start = 0
    this.#end = 0
  }

  #next(): Promise<IteratorResult<Uint8Array>> {
    const value = this.#unread.shift()
    if (value !== undefined) return Promise.resolve({ value, done: false })
    return new Promise((resolve) => {
      this.#resumeReader = resolve
    })
  }

  #receive(bytes: Buffer): void {
    const resume = this.#resumeReader
    if (resume === undefined) {
      this.#unread.push(bytes)
    } else if (this.#parser === undefined) {
      this.#resumeReader = undefined
      resume({ value: bytes, done: false })
    } else {
      this.#read(bytes, this.#parser)
    }
  }

  #read(bytes: Buffer, parser: ClientParser): void {
    const read = parser.state === BEFORE_LINE ? this.#deliverWhole(bytes) : 0
    if (read === bytes.length || this.done) return
    try {
      parser.parse(read === 0 ? bytes : bytes.subarray(read))
    } catch (error) {
      // The stream cannot be resynchronised after a protocol error.
      this.socket.destroy(error as Error)
    }
  }

  /** Delivers the leading complete messages that belong to fast-path subscribers. Returns the bytes consumed. */
  #deliverWhole(bytes: Buffer): number {
    let read = 0
    // MSG <subject> <subscription> <size> CRLF <payload> CRLF
    while (bytes.length - read > LINE_BYTES_MIN && bytes.readUInt32BE(read) === MSG_WORD) {
      let at = read + 4
      while (at < bytes.length && bytes[at] !== SPACE) at++
      let subscription = 0
      for (at++; isDigit(bytes[at]); at++) subscription = subscription * 10 + (bytes[at] as number) - ZERO
      if (bytes[at] !== SPACE) return read
      let size = 0
      for (at++; isDigit(bytes[at]); at++) size = size * 10 + (bytes[at] as number) - ZERO
      // A message with a reply subject has an extra field.
      if (bytes[at] !== CR) return read
      const payload = at + 2
      const end = payload + size
      const deliver = this.#subscribers.get(subscription)
      if (deliver === undefined || end + 2 > bytes.length) return read
      deliver(bytes.subarray(payload, end))
      if (this.done) return bytes.length
      read = end + 2
    }
    return read
  }
}

/** Writes UTF-8 and returns the end offset. For short ASCII strings, this loop is faster than a runtime call. */
function writeText(page: Buffer, at: number, text: string): number {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code > 0x7f) return at + page.write(text, at)
    page[at + i] = code
  }
  return at + text.length
}

function isDigit(byte: number | undefined): boolean {
  return byte !== undefined && byte >= ZERO && byte <= ZERO + 9
}
