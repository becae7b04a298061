/** An incoming request. It records the sender's session, so that no other instance receives the response. */
import type { IncomingRequest, PeerAddress } from './transport.ts'

export interface Answerer {
  answer(to: PeerAddress, session: number, id: number, body: Uint8Array): void
  hasRoom(to: PeerAddress, bytes: number, callerBytesMax: number, totalBytesMax: number): boolean
}

export class ReceivedRequest implements IncomingRequest {
  readonly from: PeerAddress
  readonly incarnation: string
  readonly body: Uint8Array
  readonly timeoutMs: number
  readonly #session: number
  readonly #id: number
  #answerer: Answerer | undefined

  constructor(
    answerer: Answerer,
    from: PeerAddress,
    incarnation: string,
    session: number,
    id: number,
    timeoutMs: number,
    body: Uint8Array,
  ) {
    this.#answerer = answerer
    this.from = from
    this.incarnation = incarnation
    this.#session = session
    this.#id = id
    this.timeoutMs = timeoutMs
    this.body = body
  }

  hasRoom(bytes: number, callerBytesMax: number, totalBytesMax: number): boolean {
    return this.#answerer?.hasRoom(this.from, bytes, callerBytesMax, totalBytesMax) ?? true
  }

  reply(body: Uint8Array): void {
    const answerer = this.#answerer
    if (answerer === undefined) return
    this.#answerer = undefined
    answerer.answer(this.from, this.#session, this.#id, body)
  }
}
