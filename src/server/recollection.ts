/**
 * Dispatches diagnostics queries by name. Handlers register late, because the store starts before their data is open.
 */
import type { Recall } from '../gateway/index.ts'
import type { Recalled } from '../protocol/index.ts'

export class Recollection {
  readonly #tellers = new Map<Recalled, Recall>()
  readonly #closers: (() => void | Promise<void>)[] = []

  add(what: Recalled, tell: Recall, close?: () => void | Promise<void>): void {
    this.#tellers.set(what, tell)
    if (close !== undefined) this.#closers.push(close)
  }

  readonly recall: Recall = async (what, query) => this.#tellers.get(what)?.(what, query)

  /** Completes pending requests and flushes all handlers. Idempotent. */
  async close(): Promise<void> {
    this.#tellers.clear()
    await Promise.all(this.#closers.splice(0).map((close) => close()))
  }
}
