/** The browser adapter for time, timers and storage. No other module accesses them directly. */
import type { World } from './world.ts'

export const browserWorld: World = {
  nowMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs)
    return () => clearTimeout(timer)
  },
  beforePaint(run) {
    requestAnimationFrame(run)
  },
  session: sessionStorage,
  memory: localStorage,
}
