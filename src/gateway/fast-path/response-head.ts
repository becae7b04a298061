/**
 * Writes the heads of responses with the same headers that Node's server adds. Values are not checked here:
 * `Exchange.header` does that.
 */
import { STATUS_CODES } from 'node:http'
import type { Clock } from '../../base/index.ts'

export class ResponseHeads {
  readonly #clock: Clock
  readonly #statusLines: string[] = []
  /** The cached trailing headers and their cache key. */
  #ending = ''
  #second = 0
  #keepAliveMs: number | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** `headers` holds names and values in turn. `keepAliveMs` is undefined for the last response of a connection. */
  write(status: number, headers: readonly string[], keepAliveMs: number | undefined): string {
    this.#statusLines[status] ??= `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'unknown'}\r\n`
    let head = this.#statusLines[status]
    for (let i = 0; i < headers.length; i += 2) head += `${headers[i]}: ${headers[i + 1]}\r\n`
    return head + this.#endingFor(keepAliveMs)
  }

  #endingFor(keepAliveMs: number | undefined): string {
    const second = Math.floor(this.#clock.wallMs() / 1000)
    if (second === this.#second && keepAliveMs === this.#keepAliveMs && this.#ending !== '') return this.#ending
    const connection =
      keepAliveMs === undefined ? 'close' : `keep-alive\r\nKeep-Alive: timeout=${Math.floor(keepAliveMs / 1000)}`
    this.#second = second
    this.#keepAliveMs = keepAliveMs
    // `join` produces a flat string in V8.
    this.#ending = ['Date: ', new Date(second * 1000).toUTCString(), '\r\nConnection: ', connection, '\r\n\r\n'].join(
      '',
    )
    return this.#ending
  }
}
