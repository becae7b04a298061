/**
 * Finds items that are probably free. If every worker tried the oldest item, all but one would fail, so each draws a
 * different number from a shared cursor. The cursor is only a hint: `unlocked` finds whatever it has passed, such as the
 * items of dead workers and slow producers.
 */
import type { Client, RequestOptions, ScanOptions } from '../../../client/index.ts'
import { numberIn, padded } from '../../../protocol/coordination/index.ts'
import { FlotillaError } from '../../../protocol/error-api/index.ts'
import { isUnsupported } from '../../counter.ts'
import type { Layout } from '../layout.ts'

/** Enough for concurrent workers to choose different items. */
const CANDIDATES = 500
const SLASH = 0x2f

export class Candidates {
  readonly #client: Client
  readonly #keys: Layout
  /** The highest item number seen, beyond which the cursor is not advanced. */
  #highest = 0

  constructor(client: Client, keys: Layout) {
    this.#client = client
    this.#keys = keys
  }

  /** Returns the next id, or undefined if the cursor has reached the newest item or the cluster has no `increment`. */
  async draw(request: RequestOptions): Promise<string | undefined> {
    const tried = this.#highest
    const id = await this.#advance(tried, request)
    if (id !== undefined) return id
    const highest = await this.#firstNumber({ ...request, start: this.#keys.items, reverse: true })
    this.#highest = highest
    return highest > tried ? await this.#advance(highest, request) : undefined
  }

  /** Moves the cursor over the missing numbers after `id`, which workers without a cursor leave behind. */
  async skipGap(id: string, request: RequestOptions): Promise<void> {
    const { items, cursor } = this.#keys
    const next = await this.#firstNumber({ ...request, start: items + id })
    if (next === 0) this.#highest = 0
    else if (next > Number(id) + 1 && numberIn(await this.#client.get(cursor, request)) < next - 1)
      await this.#client.put(cursor, String(next - 1), request)
  }

  /** Returns the oldest ids without a lock, either among all items or among those that the cursor has passed. */
  async unlocked(scope: 'all' | 'passed', request: RequestOptions): Promise<string[]> {
    const client = this.#client
    const { items, taken, cursor } = this.#keys
    const bound = scope === 'all' ? {} : { end: items + padded(numberIn(await client.get(cursor, request)) + 1) }
    const locked = new Set<string>()
    for await (const key of client.keys({ ...request, prefix: taken })) locked.add(lastSegment(key))
    const ids: string[] = []
    const prefixBytes = new TextEncoder().encode(items).length
    for await (const key of client.keys({ ...request, ...bound, prefix: items, limit: locked.size + CANDIDATES })) {
      const id = lastSegment(key)
      // Deeper keys are not items of this queue.
      if (!locked.has(id) && key.length === prefixBytes + id.length) ids.push(id)
    }
    return ids
  }

  async #advance(max: number, request: RequestOptions): Promise<string | undefined> {
    if (max === 0) return undefined
    try {
      return padded(await this.#client.increment(this.#keys.cursor, 1, { ...request, max }))
    } catch (error) {
      if (error instanceof FlotillaError && (error.code === 'PRECONDITION_FAILED' || isUnsupported(error)))
        return undefined
      throw error
    }
  }

  /** Returns 0 for an empty range. */
  async #firstNumber(options: ScanOptions): Promise<number> {
    // The colon follows the digits.
    for await (const key of this.#client.keys({ ...options, end: `${this.#keys.items}:`, limit: 1 }))
      return numberIn(key)
    return 0
  }
}

function lastSegment(key: Uint8Array): string {
  return new TextDecoder().decode(key.subarray(key.lastIndexOf(SLASH) + 1))
}
