/**
 * Bounds the memory held by responses that do not fit in the socket buffers. One packet can carry a thousand pipelined
 * requests from a client that never reads. Streams apply their own backpressure.
 */
import type { Socket } from 'node:net'

/** Smaller backlogs are affordable even at the connection limit. */
const SMALL_BYTES = 16 * 1024

/** The required part of a response. It emits `close` once flushed. */
interface Answer {
  readonly writableLength: number
  readonly destroyed: boolean
  once(event: 'close', run: () => void): unknown
}

export interface UnreadLimits {
  /** How long a reader may stall. */
  readonly stallMsMax: number
  /** The limit across all connections. */
  readonly unreadBytesMax: number
}

export class UnreadResponses {
  readonly #limits: UnreadLimits
  /** Oldest first, with their bytes. */
  readonly #waiting = new Map<Answer, { readonly bytes: number; readonly socket: Socket }>()
  readonly #onSocket = new Map<Socket, Set<Answer>>()
  readonly #watched = new WeakSet<Socket>()
  #bytes = 0

  /** `limits` may change while this runs. */
  constructor(limits: UnreadLimits) {
    this.#limits = limits
  }

  /** Total unread bytes. */
  get bytes(): number {
    return this.#bytes
  }

  /** Tracks a completed response. Cheap if it is already flushed. */
  note(answer: Answer, socket: Socket): void {
    const bytes = answer.writableLength
    if (bytes < SMALL_BYTES || answer.destroyed || socket.destroyed) return
    this.#waiting.set(answer, { bytes, socket })
    this.#bytes += bytes
    let others = this.#onSocket.get(socket)
    if (others === undefined) {
      others = new Set()
      this.#onSocket.set(socket, others)
      // Node closes the connection after this long without progress.
      socket.setTimeout(this.#limits.stallMsMax)
    }
    others.add(answer)
    answer.once('close', () => this.#forget(answer))
    this.#watch(socket)
    if (this.#bytes > this.#limits.unreadBytesMax) this.#makeRoom()
  }

  /** Node does not notify queued responses when their connection closes, so listen once per socket. */
  #watch(socket: Socket): void {
    if (this.#watched.has(socket)) return
    this.#watched.add(socket)
    socket.once('close', () => {
      for (const answer of this.#onSocket.get(socket) ?? []) this.#forget(answer)
    })
  }

  /** Closes the connections with the oldest unread responses. */
  #makeRoom(): void {
    for (const [answer, { socket }] of this.#waiting) {
      if (this.#bytes <= this.#limits.unreadBytesMax) return
      this.#forget(answer)
      socket.destroy()
    }
  }

  #forget(answer: Answer): void {
    const unread = this.#waiting.get(answer)
    if (unread === undefined) return
    const { bytes, socket } = unread
    this.#waiting.delete(answer)
    this.#bytes -= bytes
    const others = this.#onSocket.get(socket)
    others?.delete(answer)
    if (others === undefined || others.size > 0) return
    this.#onSocket.delete(socket)
    // If the connection is idle, Node has already set its keep-alive timeout.
    if (socket.timeout === this.#limits.stallMsMax) socket.setTimeout(0)
  }
}
