/** The transport's source of time. */
import type { Clock, Timer } from '../../../base/index.ts'

export type Timers = Pick<Clock, 'nowMs' | 'after'>

/** These timers keep the process alive, so each must be cancelled when its request ends. */
export const webTimers: Timers = {
  nowMs: () => performance.now(),
  after(delayMs, run) {
    // biome-ignore lint/style/noRestrictedGlobals: this is the clock adapter for web-standard runtimes.
    const timer = setTimeout(run, Math.max(0, delayMs))
    return { cancel: () => clearTimeout(timer) }
  },
}

/** The most that one turn of the event loop counts in `afterRunning`. */
const STEP_MS = 250

/**
 * Like `after`, but a pause of this process counts for one step at most. Timers run before sockets are read, so a plain
 * timeout that follows a pause says nothing about the peer. A hidden tab stretches every step, so after twice the delay,
 * only one more follows.
 */
export function afterRunning(timers: Timers, delayMs: number, run: () => void): Timer {
  const latestMs = timers.nowMs() + 2 * delayMs
  const step = (leftMs: number): Timer =>
    timers.after(Math.min(leftMs, STEP_MS), () => {
      if (leftMs <= STEP_MS) run()
      else timer = step(timers.nowMs() < latestMs ? leftMs - STEP_MS : STEP_MS)
    })
  let timer = step(delayMs)
  return { cancel: () => timer.cancel() }
}

/** A timer that does not keep a Node process alive. Browsers return a number, which has no `unref`. */
export function inBackground(delayMs: number, run: () => void): Timer {
  // biome-ignore lint/style/noRestrictedGlobals: this is a clock adapter for web-standard runtimes.
  const timeout = setTimeout(run, Math.max(0, delayMs))
  timeout.unref?.()
  return { cancel: () => clearTimeout(timeout) }
}
