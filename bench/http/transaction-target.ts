/** A transaction target over HTTP, with one connection per lane, spread round-robin over the endpoints. */
import type { TransactionLane, TransactionObserver, TransactionTarget } from '../load/index.ts'
import type { HttpEndpoint } from './http-connection.ts'
import { READ_BYTES } from './http-target.ts'
import type { TransactionDialect } from './transaction-dialect.ts'
import { HttpTransactionLane } from './transaction-lane.ts'

export class HttpTransactionTarget implements TransactionTarget {
  readonly #dialect: TransactionDialect
  readonly #endpoints: readonly HttpEndpoint[]
  #lanes: readonly HttpTransactionLane[] = []

  constructor(dialect: TransactionDialect, endpoints: readonly HttpEndpoint[]) {
    this.#dialect = dialect
    this.#endpoints = endpoints
  }

  async open(lanes: number, observer: TransactionObserver): Promise<readonly TransactionLane[]> {
    const readBuffer = Buffer.allocUnsafe(READ_BYTES)
    this.#lanes = Array.from({ length: lanes }, (_, index) => {
      const endpoint = this.#endpoints[index % this.#endpoints.length] as HttpEndpoint
      return new HttpTransactionLane(index, endpoint, this.#dialect, observer, readBuffer)
    })
    try {
      await Promise.all(this.#lanes.map((lane) => lane.open()))
    } catch (error) {
      // Close the lanes that did connect.
      await this.close()
      throw error
    }
    return this.#lanes
  }

  async close(): Promise<void> {
    for (const lane of this.#lanes) lane.close()
    this.#lanes = []
  }
}
