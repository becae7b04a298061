import { randomBytes, randomInt } from 'node:crypto'
import { performance } from 'node:perf_hooks'
import type { Clock, Random, Timer } from '../base/index.ts'
import type { ClientWorld } from '../client/index.ts'

/** The real adapters for time and randomness, which the composition roots inject. */
export const systemClock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs: number, run: () => void): Timer {
    const timeout = setTimeout(run, Math.max(0, delayMs))
    timeout.unref()
    return { cancel: () => clearTimeout(timeout) }
  },
  soon(run: () => void): void {
    setImmediate(run)
  },
}

/** Timers that keep the process alive, for delays that a caller awaits. */
export const awaitedTimers: Pick<Clock, 'after'> = {
  after(delayMs: number, run: () => void): Timer {
    const timeout = setTimeout(run, Math.max(0, delayMs))
    return { cancel: () => clearTimeout(timeout) }
  },
}

export const systemRandom: Random = {
  below: (bound) => randomInt(bound),
}

/** Returns a random identifier for incarnations and client addresses. */
export function uniqueName(): string {
  return randomBytes(9).toString('base64url').replaceAll('-', 'x').replaceAll('_', 'y')
}

/** Returns the dependencies that a client needs for locks and transactions. */
export function newClientWorld(): ClientWorld {
  return { clock: systemClock, awaited: awaitedTimers, random: systemRandom, name: uniqueName() }
}
