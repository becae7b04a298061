/**
 * What the `nats` client speaks over: a socket that we opened. The client reads it through an asynchronous generator, makes some ten objects for each message, and waits for
 * a promise behind each write; between stores that costs more than the messages do. So once the server has let us in, a message that came whole goes from the socket
 * straight to its subscriber, and ours go straight to the socket. All else stays the client's: its parser gets what is not a whole message for one of our subscribers.
 */
import { NodeTransport } from 'nats/lib/src/node_transport.js'
import type { OpenSocket } from './open-socket.ts'

type ClientOptions = Parameters<NodeTransport['connect']>[1]
type ClientServer = Parameters<NodeTransport['connect']>[0]

/** The client's reader of the protocol, as far as we know it. */
export interface ClientParser {
  readonly state: number
  parse(bytes: Uint8Array): void
}

export interface SocketOptions extends ClientOptions {
  readonly opened?: OpenSocket
}

/** The parser's `state` where it expects a new line of the protocol. */
const BEFORE_LINE = 0
/** Messages that leave together are written into one page; a larger one gets its own. */
const PAGE_BYTES = 64 * 1024
/** Beside the subject and the payload. */
const COMMAND_BYTES = 32
/** `MSG s 1 0` and its line break. */
const LINE_BYTES_MIN = 11
/** `MSG `, read as a number. */
const MSG_WORD = 0x4d534720
const SPACE = 0x20
const CR = 0x0d
const LF = 0x0a
const ZERO = 0x30
/** Its `then` is a microtask without the async resource that `queueMicrotask` makes. */
const SETTLED = Promise.resolve()

export class ClientSocket extends NodeTransport {
  #isOurs = false
  /** What the client's reader has not asked for yet. */
  readonly #unread: Uint8Array[] = []
  /** Set while the client's reader waits; then it has read all that came. */
  #resumeReader: ((result: IteratorResult<Uint8Array>) => void) | undefined
  #parser: ClientParser | undefined
  readonly #subscribers = new Map<number, (bytes: Uint8Array) => void>()
  #page = Buffer.alloc(0)
  /** What of the page has not left. */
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

  /** For a connection on which nothing comes any more. The client's own way waits until all is written, which may be never. */
  override disconnect(): void {
    if (this.#isOurs) this.socket?.destroy()
    else super.disconnect()
  }

  /** What the client itself has to say. */
  override send(bytes: Uint8Array): void {
    if (!this.#isOurs) {
      super.send(bytes)
      return
    }
    this.#flush()
    if (!this.done) this.socket.write(bytes)
  }

  /** The server has let us in: from now on messages need not go through the client. */
  bypassClient(parser: ClientParser): void {
    this.#parser = parser
  }

  /** `subscription` is the client's number for it. */
  subscribe(subscription: number, deliver: (bytes: Uint8Array) => void): void {
    this.#subscribers.set(subscription, deliver)
  }

  /** Leaves with all others of this turn. False when the connection has ended. */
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
    // The system has taken everything, so the page is free again: a new one would cost a page fault for every 4 KiB.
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
      // What comes is not the protocol, and nothing behind it can be understood.
      this.socket.destroy(error as Error)
    }
  }

  /** Delivers the whole messages that `bytes` begins with, as far as they are for our subscribers. Answers how many bytes they took. */
  #deliverWhole(bytes: Buffer): number {
    let read = 0
    // MSG <subject> <subscription> <size>, a line break, the payload, and another one.
    while (bytes.length - read > LINE_BYTES_MIN && bytes.readUInt32BE(read) === MSG_WORD) {
      let at = read + 4
      while (at < bytes.length && bytes[at] !== SPACE) at++
      let subscription = 0
      for (at++; isDigit(bytes[at]); at++) subscription = subscription * 10 + (bytes[at] as number) - ZERO
      if (bytes[at] !== SPACE) return read
      let size = 0
      for (at++; isDigit(bytes[at]); at++) size = size * 10 + (bytes[at] as number) - ZERO
      // Where an answer is wanted there is one word more.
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

/** Writes UTF-8 and returns where it ends. A few ASCII characters are copied faster here than by a call into the runtime. */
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
