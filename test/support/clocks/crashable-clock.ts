/** A store's clock whose pending callbacks are dropped when the store crashes. */
import type { Clock, Timer } from '../../../src/base/index.ts'
import { systemClock } from '../../../src/system/adapters.ts'

export class CrashableClock implements Clock {
  isDead = false
  /** Added to the monotonic time. To the store, an increase looks like a pause. */
  skippedMs = 0

  nowMs(): number {
    return systemClock.nowMs() + this.skippedMs
  }

  wallMs(): number {
    return systemClock.wallMs()
  }

  after(delayMs: number, run: () => void): Timer {
    return systemClock.after(delayMs, () => {
      if (!this.isDead) run()
    })
  }

  soon(run: () => void): void {
    systemClock.soon(() => {
      if (!this.isDead) run()
    })
  }
}
