/**
 * The calls that wait for their next attempt. Closing the router ends them, because their timers do not keep the process
 * alive, and a closed local store would reject every further attempt.
 */
import type { Clock } from '../base/index.ts'

type Resume = (isClosed: boolean) => void

export class Backoffs {
  readonly #clock: Pick<Clock, 'after'>
  readonly #waiting = new Set<Resume>()
  #isClosed = false

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  /** Calls `resume` once: after the delay, or as soon as the router is closed. */
  wait(delayMs: number, resume: Resume): void {
    if (this.#isClosed) {
      resume(true)
      return
    }
    this.#waiting.add(resume)
    this.#clock.after(delayMs, () => {
      if (this.#waiting.delete(resume)) resume(false)
    })
  }

  /** Resolves with true after the delay, or with false as soon as the router is closed. */
  pause(delayMs: number): Promise<boolean> {
    return new Promise((resolve) => this.wait(delayMs, (isClosed) => resolve(!isClosed)))
  }

  close(): void {
    this.#isClosed = true
    for (const resume of this.#waiting) {
      this.#waiting.delete(resume)
      resume(true)
    }
  }
}
