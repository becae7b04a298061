/**
 * Charges responses that do not fit in the socket buffers to the memory budget, and disconnects their clients if other
 * requests need that memory. One packet can carry a thousand pipelined requests from a client that never reads.
 */
import type { Socket } from 'node:net'
import { type Clock, isBulk, type MemoryPool, Reservation } from '../../base/index.ts'
import { CONTENDED_STALL_MS } from '../limits.ts'
import type { GatewayLimits } from '../options.ts'
import type { ResponseStream } from './connection-adapter.ts'

/** Even in an exhausted pool, a stream gets this long, because every large write briefly blocks it. */
const STREAM_GRACE_MS = 250

/** The required part of a response. It emits `close` once flushed. */
interface UnreadResponse {
  readonly writableLength: number
  readonly destroyed: boolean
  once(event: 'close', run: () => void): unknown
}

interface Backlog {
  readonly bytes: number
  readonly sinceMs: number
}

export class UnreadResponses {
  readonly #limits: Pick<GatewayLimits, 'stallMsMax'>
  /** Oldest first, with their bytes. */
  readonly #waiting = new Map<UnreadResponse, Backlog & { readonly socket: Socket }>()
  /** The streams that wait for their clients, oldest first. */
  readonly #streams = new Map<ResponseStream, Backlog>()
  readonly #onSocket = new WeakMap<Socket, Set<UnreadResponse>>()
  readonly #clock: Clock
  readonly #memory: Reservation

  /** `limits` may change while this runs. */
  constructor(limits: Pick<GatewayLimits, 'stallMsMax'>, clock: Clock, pool: MemoryPool) {
    this.#clock = clock
    this.#memory = new Reservation(pool)
    this.#limits = limits
  }

  /** Total unread bytes. */
  get bytes(): number {
    return this.#memory.bytes
  }

  /** Tracks a completed response. Cheap if it is already flushed. */
  note(response: UnreadResponse, socket: Socket): void {
    const bytes = response.writableLength
    // Smaller backlogs are affordable even at the connection limit.
    if (!isBulk(bytes) || response.destroyed || socket.destroyed) return
    this.#waiting.set(response, { bytes, socket, sinceMs: this.#clock.nowMs() })
    this.#memory.pool.charge(this.#memory, bytes)
    const others = this.#onSocket.get(socket) ?? this.#track(socket)
    // Node closes the connection after this long without progress.
    if (others.size === 0) socket.setTimeout(this.#limits.stallMsMax)
    others.add(response)
    response.once('close', () => this.#forget(response))
    this.makeRoom()
  }

  /** Waits until the client has read a stream's last `bytes`. Resolves to false if it is gone, or was disconnected. */
  async drain(stream: ResponseStream, bytes: number, stallMsMax: number): Promise<boolean> {
    this.#streams.set(stream, { bytes, sinceMs: this.#clock.nowMs() })
    this.#memory.pool.charge(this.#memory, bytes)
    const timer = this.#clock.after(stallMsMax, () => stream.abort())
    const isOpen = await stream.drained()
    timer.cancel()
    if (this.#streams.delete(stream)) this.#release(bytes)
    return isOpen
  }

  /** Node does not notify queued responses when their connection closes, so listen once per socket. */
  #track(socket: Socket): Set<UnreadResponse> {
    const responses = new Set<UnreadResponse>()
    this.#onSocket.set(socket, responses)
    socket.once('close', () => {
      for (const response of responses) this.#forget(response)
    })
    return responses
  }

  /** Disconnects the clients that have stalled longest, while memory is short. */
  makeRoom(): void {
    for (const [stream, backlog] of this.#streams) {
      if (!this.#mustYield(backlog, STREAM_GRACE_MS)) break
      this.#streams.delete(stream)
      this.#release(backlog.bytes)
      stream.abort()
    }
    for (const [response, backlog] of this.#waiting) {
      if (!this.#mustYield(backlog, 0)) break
      this.#forget(response)
      backlog.socket.destroy()
    }
  }

  #mustYield({ sinceMs }: Backlog, graceMs: number): boolean {
    const { pool } = this.#memory
    const stalledMs = this.#clock.nowMs() - sinceMs
    return pool.isExhausted ? stalledMs >= graceMs : pool.hasWaiters && stalledMs >= CONTENDED_STALL_MS
  }

  #release(bytes: number): void {
    this.#memory.pool.shrinkTo(this.#memory, this.#memory.bytes - bytes)
  }

  #forget(response: UnreadResponse): void {
    const unread = this.#waiting.get(response)
    if (unread === undefined) return
    const { bytes, socket } = unread
    this.#waiting.delete(response)
    this.#release(bytes)
    const others = this.#onSocket.get(socket)
    others?.delete(response)
    if (others === undefined || others.size > 0) return
    // If the connection is idle, Node has already set its keep-alive timeout.
    if (socket.timeout === this.#limits.stallMsMax) socket.setTimeout(0)
  }
}
