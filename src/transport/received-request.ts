/** An incoming request. It records the sender's session, so that no other instance receives the response. */
import type { IncomingRequest, PeerAddress } from './transport.ts'

export interface Responder {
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
  #responder: Responder | undefined

  constructor(
    responder: Responder,
    from: PeerAddress,
    incarnation: string,
    session: number,
    id: number,
    timeoutMs: number,
    body: Uint8Array,
  ) {
    this.#responder = responder
    this.from = from
    this.incarnation = incarnation
    this.#session = session
    this.#id = id
    this.timeoutMs = timeoutMs
    this.body = body
  }

  hasRoom(bytes: number, callerBytesMax: number, totalBytesMax: number): boolean {
    return this.#responder?.hasRoom(this.from, bytes, callerBytesMax, totalBytesMax) ?? true
  }

  reply(body: Uint8Array): void {
    const responder = this.#responder
    if (responder === undefined) return
    this.#responder = undefined
    responder.answer(this.from, this.#session, this.#id, body)
  }
}
