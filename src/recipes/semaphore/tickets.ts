/**
 * The stored form of a wait line. Each waiter has an empty key, `<base>\0waiting/<number>/<client>`, with a short TTL.
 * As in Lamport's bakery algorithm, its number exceeds all that existed when it arrived, so key order is arrival order
 * even if a split divides the line.
 */
import { type Clock, LIMITS, type Timer, utf8Decode } from '../../base/index.ts'
import type { Client, KeyPrefix, RequestOptions } from '../../client/index.ts'
import { TICKET_PREFIX } from '../../protocol/coordination/index.ts'

/** The colon follows the digits. */
const TICKET_END = `${TICKET_PREFIX}:`
const DIGITS = 15
/** Bounds how long a dead waiter delays its successors. */
const TTL_SECONDS = 5
const RENEW_MS = 2_000
/** Leaves room for this client's earlier tickets, whose deletion may be in flight. */
const SCAN_KEYS = 16

/** Ticket names are relative to the base. */
export class Tickets {
  /** False if the base is too long to extend. Waiters are then ordered only within each client. */
  readonly areStored: boolean
  readonly #client: Client
  readonly #clock: Clock
  readonly #base: KeyPrefix
  readonly #suffix: string
  #lastNumber = Promise.resolve(0)

  constructor(client: Client, clock: Clock, base: KeyPrefix, clientName: string) {
    this.#client = client
    this.#clock = clock
    this.#base = base
    this.#suffix = `/${clientName}`
    this.areStored = this.#key(this.#name(0)).length <= LIMITS.keyBytesMax
  }

  /** Chooses a name at the end of the line. Concurrent calls receive ascending names. */
  async draw(request: RequestOptions): Promise<{ readonly name: string; readonly isFirst: boolean }> {
    const last = this.before(TICKET_END, request)
    // A failed read is reported to its own caller below.
    const stored = last.then(numberOf, () => 0)
    const number = Promise.all([this.#lastNumber, stored]).then((numbers) => Math.max(...numbers) + 1)
    this.#lastNumber = number
    return { isFirst: (await last) === undefined, name: this.#name(await number) }
  }

  /** Returns the nearest earlier ticket of another client. */
  async before(name: string, request: RequestOptions): Promise<string | undefined> {
    if (!this.areStored) return undefined
    const range = { start: this.#key(TICKET_PREFIX), end: this.#key(name), reverse: true, limit: SCAN_KEYS }
    let count = 0
    for await (const key of this.#client.keys({ ...request, ...range })) {
      const found = utf8Decode(key.subarray(this.#base.bytes.length)) ?? ''
      if (!found.endsWith(this.#suffix) || ++count === SCAN_KEYS) return found
    }
    return undefined
  }

  /**
   * Writes and renews a ticket until the returned function removes it. Errors are ignored: a missing ticket is written
   * again at the next renewal, and a leftover one expires.
   */
  hold(name: string): () => Promise<void> {
    if (!this.areStored) return async () => {}
    const client = this.#client
    const key = this.#key(name)
    const options = { ttl: TTL_SECONDS, timeout: RENEW_MS }
    let timer: Timer | undefined
    const write = async (isNew: boolean): Promise<void> => {
      const exists = !isNew && (await client.touch(key, options).catch(() => false))
      if (!exists) await client.put(key, '', options).catch(() => undefined)
      timer = this.#clock.after(RENEW_MS, () => {
        writing = write(false)
      })
    }
    let writing = write(true)
    return async () => {
      await writing
      timer?.cancel()
      await client.del(key, { timeout: RENEW_MS }).catch(() => false)
    }
  }

  #name(number: number): string {
    return `${TICKET_PREFIX}${String(number).padStart(DIGITS, '0')}${this.#suffix}`
  }

  #key(name: string): Uint8Array {
    return this.#base.join(name, 'a ticket')
  }
}

function numberOf(name = ''): number {
  return Number.parseInt(name.slice(TICKET_PREFIX.length), 10) || 0
}
