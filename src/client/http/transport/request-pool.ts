/** A FIFO semaphore that bounds concurrent requests, and with them the connections to each gateway. */

import { type CancelSignal, onAbort } from '../../../base/index.ts'
import type { Timers } from './timers.ts'

export class RequestPool {
  readonly #timers: Timers
  readonly #waiting = new Set<(isGranted: boolean) => void>()
  #free: number

  constructor(size: number, timers: Timers) {
    this.#free = size
    this.#timers = timers
  }

  /** Resolves with true once the caller holds a slot, or with false if it times out or aborts first. */
  async acquire(timeoutMs: number, signal: CancelSignal | undefined): Promise<boolean> {
    if (signal?.aborted === true) return false
    if (this.#free > 0) {
      this.#free--
      return true
    }
    return await new Promise((resolve) => {
      const settle = (isGranted: boolean): void => {
        this.#waiting.delete(settle)
        timer.cancel()
        unsubscribe()
        resolve(isGranted)
      }
      const timer = this.#timers.after(timeoutMs, () => settle(false))
      const unsubscribe = onAbort(signal, () => settle(false))
      this.#waiting.add(settle)
    })
  }

  release(): void {
    const [next] = this.#waiting
    if (next === undefined) this.#free++
    else next(true)
  }
}
