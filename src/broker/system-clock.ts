/**
 * The real clock, for a standalone broker, which has no caller to inject one.
 * A server or a test passes its own clock instead.
 */
import type { Clock } from '../base/index.ts'

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, Math.max(0, delayMs))
    timer.unref()
    return { cancel: () => clearTimeout(timer) }
  },
  soon(run) {
    setImmediate(run)
  },
}
