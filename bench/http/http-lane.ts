/** Puts, gets and scans over one HTTP connection. */
import type { Entry, Lane, LaneObserver } from '../load/index.ts'
import type { HttpDialect } from './dialect.ts'
import { type CompletionHandler, HttpConnection, type HttpEndpoint } from './http-connection.ts'

export class HttpLane implements Lane, CompletionHandler {
  readonly #index: number
  readonly #connection: HttpConnection
  readonly #dialect: HttpDialect
  readonly #observer: LaneObserver
  #operation: 'put' | 'get' | 'scan' = 'get'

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
    this.#operation = 'put'
    this.#dialect.writePut(this.#connection.begin(), this.#connection.host, key, value)
    this.#connection.send()
  }

  get(key: string): void {
    this.#operation = 'get'
    this.#dialect.writeGet(this.#connection.begin(), this.#connection.host, key)
    this.#connection.send()
  }

  scan(start: string, end: string, limit: number): void {
    this.#operation = 'scan'
    this.#dialect.writeScan(this.#connection.begin(), this.#connection.host, start, end, limit)
    this.#connection.send()
  }

  abandon(): void {
    this.#connection.abandon()
  }

  answered(status: number, body: Buffer): void {
    if (this.#operation === 'put') this.#dialect.readPut(this.#index, status, body, this.#observer)
    else if (this.#operation === 'get') this.#dialect.readGet(this.#index, status, body, this.#observer)
    else if (status === 200) this.#scanned(body)
    else this.#observer.failed(this.#index, `HTTP_${status}`, 'none')
  }

  #scanned(body: Buffer): void {
    let entries: Entry[]
    try {
      entries = this.#dialect.readScan(body)
    } catch {
      // Not JSON, or not a page.
      this.#observer.failed(this.#index, 'MALFORMED_RESPONSE', 'none')
      return
    }
    this.#observer.scanDone?.(this.#index, entries)
  }

  lost(code: string, sent: boolean): void {
    this.#observer.failed(this.#index, code, this.#operation === 'put' && sent ? 'unknown' : 'none')
  }
}
