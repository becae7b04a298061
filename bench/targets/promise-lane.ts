/** Adapts a promise-based client to a lane, ignoring the late results of abandoned operations. */
import { assert } from '../../src/base/index.ts'
import type { Entry, Lane, LaneObserver, WriteOutcome } from '../load/index.ts'

/** The client methods that a lane uses. `Found` is the result of `get`. */
export interface PromisedStore<Found> {
  put(key: string, value: Buffer): Promise<unknown>
  get(key: string): Promise<Found>
  scan?(start: string, end: string, limit: number): Promise<readonly Entry[]>
  valueOf(found: Found): Uint8Array | undefined
  failureOf(error: unknown, isWrite: boolean): { readonly code: string; readonly outcome: WriteOutcome }
}

export class PromiseLane<Found> implements Lane {
  readonly #index: number
  readonly #store: PromisedStore<Found>
  readonly #observer: LaneObserver
  /** Identifies the current operation, to detect late results. */
  #operation = 0

  constructor(index: number, store: PromisedStore<Found>, observer: LaneObserver) {
    this.#index = index
    this.#store = store
    this.#observer = observer
  }

  put(key: string, value: Buffer): void {
    const operation = ++this.#operation
    this.#store.put(key, value).then(
      () => {
        if (operation === this.#operation) this.#observer.putDone(this.#index)
      },
      (error: unknown) => this.#failed(operation, error, true),
    )
  }

  get(key: string): void {
    const operation = ++this.#operation
    this.#store.get(key).then(
      (found) => {
        if (operation === this.#operation) this.#observer.getDone(this.#index, this.#store.valueOf(found))
      },
      (error: unknown) => this.#failed(operation, error, false),
    )
  }

  scan(start: string, end: string, limit: number): void {
    assert(this.#store.scan !== undefined, 'the client must support scans')
    const operation = ++this.#operation
    this.#store.scan(start, end, limit).then(
      (entries) => {
        if (operation === this.#operation) this.#observer.scanDone?.(this.#index, entries)
      },
      (error: unknown) => this.#failed(operation, error, false),
    )
  }

  abandon(): void {
    this.#operation++
    this.#observer.failed(this.#index, 'TIMEOUT', 'unknown')
  }

  #failed(operation: number, error: unknown, isWrite: boolean): void {
    if (operation !== this.#operation) return
    const { code, outcome } = this.#store.failureOf(error, isWrite)
    this.#observer.failed(this.#index, code, outcome)
  }
}
