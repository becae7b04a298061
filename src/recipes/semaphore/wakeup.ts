/** An interruptible sleep that remembers notifications, so that none is lost between a check and the sleep. */
import { type Clock, onAbort } from '../../base/index.ts'

/** Reaches a sleeper whatever topic it waits for. */
export const ANY_TOPIC = '*'

export class Wakeup {
  readonly #timers: Pick<Clock, 'after'>
  readonly #topics = new Set<string>()
  #check: (() => void) | undefined

  constructor(timers: Pick<Clock, 'after'>) {
    this.#timers = timers
  }

  notify(topic: string): void {
    this.#topics.add(topic)
    this.#check?.()
  }

  /** Ends after the delay, on an abort, or once `topic` has been notified since the previous sleep. */
  async sleep(topic: string, delayMs: number, signal?: AbortSignal): Promise<void> {
    const cleanups: (() => void)[] = []
    await new Promise<void>((resolve) => {
      const timer = this.#timers.after(delayMs, resolve)
      cleanups.push(
        () => timer.cancel(),
        onAbort(signal, () => resolve()),
      )
      this.#check = () => {
        if (this.#topics.has(topic) || this.#topics.has(ANY_TOPIC)) resolve()
      }
      this.#check()
    })
    for (const cleanup of cleanups) cleanup()
    this.#check = undefined
    this.#topics.clear()
  }
}
