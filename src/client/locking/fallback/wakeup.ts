/** An interruptible sleep that remembers notifications, so that none is lost between a check and the sleep. */
import { type Clock, onAbort } from '../../../base/index.ts'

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

  /** Returns true if `topic` was notified since the previous sleep, and false after the delay or an abort. */
  async sleep(topic: string, delayMs: number, signal?: AbortSignal): Promise<boolean> {
    const cleanups: (() => void)[] = []
    const isNotified = await new Promise<boolean>((resolve) => {
      const timer = this.#timers.after(delayMs, () => resolve(false))
      cleanups.push(
        () => timer.cancel(),
        onAbort(signal, () => resolve(false)),
      )
      this.#check = () => {
        if (this.#topics.has(topic) || this.#topics.has(ANY_TOPIC)) resolve(true)
      }
      this.#check()
    })
    for (const cleanup of cleanups) cleanup()
    this.#check = undefined
    this.#topics.clear()
    return isNotified
  }
}
