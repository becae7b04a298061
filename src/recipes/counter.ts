import type { Bytes, Client, RequestOptions } from '../client/index.ts'
import { FlotillaError } from '../protocol/index.ts'

/**
 * An atomic counter, updated by compare-and-swap and stored as decimal text.
 * @example
 * const visits = await new Counter(db, 'visits').add(1)
 */
export class Counter {
  readonly #client: Client
  readonly #key: Bytes

  constructor(client: Client, key: Bytes) {
    this.#client = client
    this.#key = key
  }

  /** Returns 0 if the key does not exist. */
  async value(options: RequestOptions = {}): Promise<number> {
    return numberOf(await this.#client.get(this.#key, options))
  }

  /**
   * Atomically adds an integer and returns the new value. After an error with outcome `unknown`, a retry could count
   * twice.
   */
  async add(amount = 1, options: RequestOptions = {}): Promise<number> {
    if (!Number.isSafeInteger(amount)) throw new RangeError(`amount must be a safe integer, but is ${amount}`)
    for (;;) {
      const entry = await this.#client.getEntry(this.#key, options)
      const sum = numberOf(entry?.value) + amount
      if (!Number.isSafeInteger(sum))
        throw new RangeError(`the counter must remain a safe integer, but would be ${sum}`)
      try {
        await this.#client.put(this.#key, String(sum), { ...options, ifRevision: entry?.revision ?? 0 })
        return sum
      } catch (error) {
        // Retry after a concurrent update.
        if (!(error instanceof FlotillaError) || error.code !== 'PRECONDITION_FAILED') throw error
      }
    }
  }
}

function numberOf(value: Uint8Array | undefined): number {
  if (value === undefined) return 0
  const text = new TextDecoder().decode(value)
  const number = Number(text)
  if (text === '' || !Number.isSafeInteger(number))
    throw new TypeError('the value of a counter must be a decimal integer')
  return number
}
