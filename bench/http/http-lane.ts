/** Puts and gets over one HTTP connection. */
import type { Lane, LaneObserver } from '../load/index.ts'
import type { HttpDialect } from './dialect.ts'
import { type AnswerHandler, HttpConnection, type HttpEndpoint } from './http-connection.ts'

export class HttpLane implements Lane, AnswerHandler {
  readonly #index: number
  readonly #connection: HttpConnection
  readonly #dialect: HttpDialect
  readonly #observer: LaneObserver
  #isPut = false

  constructor(index: number, endpoint: HttpEndpoint, dialect: HttpDialect, observer: LaneObserver, readBuffer: Buffer) {
    this.#index = index
    this.#connection = new HttpConnection(index, endpoint, this, readBuffer)
    this.#dialect = dialect
    this.#observer = observer
  }

  open(): Promise<void> {
    return this.#connection.open()
  }

  close(): void {
    this.#connection.close()
  }

  put(key: string, value: Buffer): void {
    this.#isPut = true
    this.#dialect.writePut(this.#connection.begin(), this.#connection.host, key, value)
    this.#connection.send()
  }

  get(key: string): void {
    this.#isPut = false
    this.#dialect.writeGet(this.#connection.begin(), this.#connection.host, key)
    this.#connection.send()
  }

  abandon(): void {
    this.#connection.abandon()
  }

  answered(status: number, body: Buffer): void {
    if (this.#isPut) this.#dialect.readPut(this.#index, status, body, this.#observer)
    else this.#dialect.readGet(this.#index, status, body, this.#observer)
  }

  lost(code: string, sent: boolean): void {
    this.#observer.failed(this.#index, code, this.#isPut && sent ? 'unknown' : 'none')
  }
}
