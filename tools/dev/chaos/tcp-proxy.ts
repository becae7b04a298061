/**
 * A fault-injecting TCP proxy between a store and the broker. It can stall or delay a direction, drop selected
 * messages, and reset or refuse connections. It never alters or reorders forwarded bytes, and needs no privileges.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

const NEWLINE = 0x0a
const END_BYTES = 2

export type Direction = 'toBroker' | 'toStore'

/** The active faults. Changes apply to open connections. */
export interface ProxyFaults {
  /** Directions whose data is buffered instead of forwarded. */
  readonly stalled: ReadonlySet<Direction>
  readonly delayMs: number
  /** Connections are refused. */
  readonly refuses: boolean
  /** Whether a message published to this subject is lost. */
  readonly isLost: (subject: string) => boolean
}

export const NO_FAULTS: ProxyFaults = { stalled: new Set(), delayMs: 0, refuses: false, isLost: () => false }

const HELD_BYTES_MAX = 1024 * 1024

export class TcpProxy {
  readonly #target: { readonly host: string; readonly port: number }
  readonly #server: Server
  readonly #connections = new Set<Connection>()
  conduct: ProxyFaults = NO_FAULTS

  private constructor(target: URL) {
    this.#target = { host: target.hostname, port: Number(target.port) }
    this.#server = createServer((fromStore) => this.#accept(fromStore))
  }

  /** `targetUrl` is the broker, and `host` is the listen address. */
  static async open(targetUrl: string, host = '127.0.0.1'): Promise<TcpProxy> {
    const proxy = new TcpProxy(new URL(targetUrl))
    proxy.#server.listen(0, host)
    await once(proxy.#server, 'listening')
    return proxy
  }

  get url(): string {
    const { address, port } = this.#server.address() as AddressInfo
    return `nats://${address}:${port}`
  }

  get lostMessages(): number {
    return [...this.#connections].reduce((sum, { filter }) => sum + filter.lost, this.#lostBefore)
  }

  #lostBefore = 0

  behave(change: Partial<ProxyFaults>): void {
    this.conduct = { ...this.conduct, ...change }
    for (const connection of this.#connections) connection.update()
  }

  /** Closes all connections abruptly. */
  breakConnections(): void {
    for (const connection of this.#connections) connection.end()
  }

  close(): void {
    this.breakConnections()
    this.#server.close()
  }

  #accept(fromStore: Socket): void {
    if (this.conduct.refuses) {
      fromStore.on('error', ignoreBreak)
      fromStore.resetAndDestroy()
      return
    }
    const connection: Connection = new Connection(this, fromStore, connect(this.#target), () => {
      this.#lostBefore += connection.filter.lost
      this.#connections.delete(connection)
    })
    this.#connections.add(connection)
  }
}

/**
 * Drops messages to selected subjects from a client's NATS stream, to partition two stores that share a broker.
 * Everything else passes unchanged. It parses only `PUB <subject> [reply] <size>` and `HPUB`, whose last field is the
 * payload size.
 */
export class PublishFilter {
  readonly #isLost: (subject: string) => boolean
  /** An incomplete protocol line. */
  #line: Buffer = Buffer.alloc(0)
  /** Bytes of the payload that are still to come. */
  #payloadBytes = 0
  #isLosing = false
  lost = 0

  constructor(isLost: (subject: string) => boolean) {
    this.#isLost = isLost
  }

  /** Returns the bytes to forward, in as few chunks as possible. */
  pass(bytes: Buffer): Buffer[] {
    const passed: Buffer[] = []
    let at = 0
    /** The start of the current run of forwarded bytes. */
    let keptFrom = 0
    const leaveOut = (until: number): void => {
      if (keptFrom < at) passed.push(bytes.subarray(keptFrom, at))
      keptFrom = until
    }
    while (at < bytes.length) {
      if (this.#payloadBytes > 0) {
        const until = Math.min(bytes.length, at + this.#payloadBytes)
        this.#payloadBytes -= until - at
        if (this.#isLosing) leaveOut(until)
        at = until
        continue
      }
      const end = bytes.indexOf(NEWLINE, at)
      if (end < 0) {
        // Buffer the line until it is complete.
        this.#line = Buffer.concat([this.#line, bytes.subarray(at)])
        leaveOut(bytes.length)
        break
      }
      const until = end + 1
      if (this.#line.length > 0) {
        const line = Buffer.concat([this.#line, bytes.subarray(at, until)])
        this.#line = Buffer.alloc(0)
        leaveOut(until)
        if (this.#reads(line)) passed.push(line)
      } else if (!this.#reads(bytes.subarray(at, until))) {
        leaveOut(until)
      }
      at = until
    }
    if (keptFrom < at) passed.push(bytes.subarray(keptFrom, at))
    return passed
  }

  /** Returns whether to forward the line. */
  #reads(line: Buffer): boolean {
    // P or H: only publications have a payload.
    if (line[0] !== 0x50 && line[0] !== 0x48) return true
    const [verb, subject = '', ...sizes] = line.toString('latin1').trim().split(' ')
    if (verb !== 'PUB' && verb !== 'HPUB') return true
    this.#payloadBytes = Number(sizes.at(-1)) + END_BYTES
    this.#isLosing = this.#isLost(subject)
    if (this.#isLosing) this.lost++
    return !this.#isLosing
  }
}

class Connection {
  readonly filter: PublishFilter
  readonly #store: Socket
  readonly #broker: Socket
  readonly #pipes: readonly Pipe[]
  readonly #onEnd: () => void
  #isOver = false

  constructor(proxy: TcpProxy, store: Socket, broker: Socket, onEnd: () => void) {
    this.#store = store
    this.#broker = broker
    this.#onEnd = onEnd
    this.filter = new PublishFilter((subject) => proxy.conduct.isLost(subject))
    this.#pipes = [
      new Pipe(proxy, 'toBroker', store, broker, (bytes) => this.filter.pass(bytes)),
      new Pipe(proxy, 'toStore', broker, store, (bytes) => [bytes]),
    ]
    for (const socket of [store, broker]) {
      socket.setNoDelay(true)
      socket.on('error', ignoreBreak)
      socket.on('close', () => this.end())
    }
  }

  update(): void {
    for (const pipe of this.#pipes) pipe.pump()
  }

  end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#store.destroy()
    this.#broker.destroy()
    for (const pipe of this.#pipes) pipe.end()
    this.#onEnd()
  }
}

/** One direction of one connection. */
class Pipe {
  readonly #proxy: TcpProxy
  readonly #direction: Direction
  readonly #from: Socket
  readonly #to: Socket
  readonly #held: { readonly bytes: Buffer; readonly dueMs: number }[] = []
  #heldBytes = 0
  #timer: NodeJS.Timeout | undefined

  constructor(
    proxy: TcpProxy,
    direction: Direction,
    from: Socket,
    to: Socket,
    transform: (bytes: Buffer) => readonly Buffer[],
  ) {
    this.#proxy = proxy
    this.#direction = direction
    this.#from = from
    this.#to = to
    from.on('data', (bytes: Buffer) => {
      for (const piece of transform(bytes)) this.#take(piece)
      this.pump()
    })
    to.on('drain', () => this.pump())
  }

  /** Forwards the data that is due, and applies backpressure. */
  pump(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#proxy.conduct.stalled.has(this.#direction)) {
      if (this.#heldBytes > HELD_BYTES_MAX) this.#from.pause()
      return
    }
    const nowMs = performance.now()
    for (let first = this.#held[0]; first !== undefined && first.dueMs <= nowMs; first = this.#held[0]) {
      this.#held.shift()
      this.#heldBytes -= first.bytes.length
      this.#to.write(first.bytes)
    }
    const next = this.#held[0]
    if (next !== undefined) this.#timer = setTimeout(() => this.pump(), Math.max(0, next.dueMs - nowMs))
    if (this.#heldBytes > HELD_BYTES_MAX || this.#to.writableNeedDrain) this.#from.pause()
    else this.#from.resume()
  }

  end(): void {
    clearTimeout(this.#timer)
  }

  #take(bytes: Buffer): void {
    this.#held.push({ bytes, dueMs: performance.now() + this.#proxy.conduct.delayMs })
    this.#heldBytes += bytes.length
  }
}

/** Socket errors are expected under injected faults. */
function ignoreBreak(): void {}
