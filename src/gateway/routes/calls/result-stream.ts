import { isBulk, Reservation, type Timer } from '../../../base/index.ts'
import {
  encodeResults,
  LINGER_MS,
  RESULTS_TYPE,
  STATUS_PARTIAL,
  type WireResult,
} from '../../../protocol/calls/index.ts'
import type { Exchange } from '../../http/exchange.ts'

/** A frame, the results of one write, ends once its bodies have this size. */
const FRAME_BYTES = 256 * 1024

export class ResultStream {
  readonly exchange: Exchange
  /** By position. A call is removed when it completes. */
  readonly calls: (Exchange | undefined)[] = []
  /** The request body, which the calls refer to, and the results that are not yet written. */
  readonly #memory: Reservation
  readonly #holdMs: number
  #small: WireResult[] = []
  /** Written after the small results. The pieces of a streamed body stay in order, because each waits for a flush. */
  #large: WireResult[] = []
  #whenFlushed: ((isOpen: boolean) => void)[] = []
  #running = 0
  #isScheduled = false
  #isBlocked = false
  #progressMs: number
  #holdTimer: Timer | undefined

  constructor(exchange: Exchange, requestBytes: number, holdMs: number | undefined) {
    this.exchange = exchange
    this.#memory = new Reservation(exchange.memory.pool)
    this.#memory.tokenName = exchange.memory.tokenName
    this.#memory.pool.charge(this.#memory, requestBytes)
    this.#holdMs = holdMs ?? LINGER_MS
    this.#progressMs = exchange.services.clock.nowMs()
    if (holdMs !== undefined) this.#checkHold()
    exchange.whenResponded = () => this.#close()
    exchange.adapter.whenClosed(() => exchange.abandon())
  }

  add(call: Exchange): void {
    this.calls.push(call)
    this.#running++
  }

  push(result: WireResult): void {
    if (result.status !== STATUS_PARTIAL) {
      this.calls[result.position] = undefined
      this.#running--
    }
    if (this.exchange.phase === 'done') return
    const bytes = result.body.length
    this.#memory.pool.charge(this.#memory, bytes)
    if (isBulk(bytes)) this.#large.push(result)
    else this.#small.push(result)
    if (this.#running === 0) this.#flush()
    else this.#schedule()
  }

  /** Resolves once the queued results are written, or with false if the client has gone. */
  flushed(): Promise<boolean> {
    if (this.exchange.phase === 'done') return Promise.resolve(false)
    this.#schedule()
    return new Promise((resolve) => this.#whenFlushed.push(resolve))
  }

  get #isEmpty(): boolean {
    return this.#small.length === 0 && this.#large.length === 0
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.exchange.services.clock.soon(() => {
      this.#isScheduled = false
      this.#flush()
    })
  }

  #flush(): void {
    const { exchange } = this
    if (exchange.isAbandoned) exchange.abandon()
    if (exchange.phase === 'done' || this.#isBlocked) return
    this.#progressMs = exchange.services.clock.nowMs()
    if (this.#running > 0 && this.#holdTimer === undefined) this.#checkHold()
    if (!this.#isEmpty) this.#write(this.#takeFrame())
    if (this.#isBlocked) return
    if (!this.#isEmpty) this.#schedule()
    else if (this.#running === 0) exchange.endStream()
    else for (const resolve of this.#whenFlushed.splice(0)) resolve(true)
  }

  #write(frame: Uint8Array): void {
    const { exchange } = this
    // A large frame is always streamed, so that it is accounted for until the client has read it.
    const isLast = this.#running === 0 && this.#isEmpty && frame.length <= FRAME_BYTES
    if (isLast && exchange.phase !== 'streaming') {
      exchange.sendBytes(200, RESULTS_TYPE, frame)
      return
    }
    const { socket } = exchange.adapter
    socket?.cork()
    exchange.startStream(RESULTS_TYPE)
    const hasRoom = exchange.writeNow(frame)
    if (isLast) exchange.endStream()
    socket?.uncork()
    if (hasRoom || isLast) return
    this.#isBlocked = true
    const resume = (): void => {
      this.#isBlocked = false
      this.#schedule()
    }
    exchange.drained().then(resume, () => exchange.abandon())
  }

  #takeFrame(): Uint8Array {
    let bytes = 0
    const take = (queue: WireResult[]): WireResult[] => {
      let count = 0
      while (count < queue.length && bytes < FRAME_BYTES) bytes += (queue[count++] as WireResult).body.length
      return queue.splice(0, count)
    }
    const frame = encodeResults(take(this.#small).concat(take(this.#large)))
    this.#memory.pool.shrinkTo(this.#memory, this.#memory.bytes - bytes)
    return frame
  }

  /** Interrupting the stalled calls ends the response, which frees the connection and flushes a buffering proxy. */
  #checkHold(): void {
    const { clock } = this.exchange.services
    const leftMs = this.#progressMs + this.#holdMs - clock.nowMs()
    if (leftMs > 0) this.#holdTimer = clock.after(leftMs, () => this.#checkHold())
    else for (const call of this.calls) if (call?.phase === 'working' && call.adapter.call?.isRepeatable) call.abandon()
  }

  #close(): void {
    this.#holdTimer?.cancel()
    this.#small = []
    this.#large = []
    this.#memory.pool.close(this.#memory)
    for (const resolve of this.#whenFlushed.splice(0)) resolve(false)
    if (this.#running > 0) for (const call of this.calls) call?.cancel()
  }
}
