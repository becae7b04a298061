/** Runs a simulation as fast as possible, with access to real time and randomness blocked. */

import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { performance } from 'node:perf_hooks'
import timers from 'node:timers'
import { assert } from '../../base/index.ts'
import { runTurns } from './turns.ts'
import type { World } from './world.ts'

type Holder = Record<string, unknown>

/** The sources of nondeterminism, by object and property. */
const NONDETERMINISTIC_APIS: readonly (readonly [string, Holder, readonly string[]])[] = [
  ['global', globalThis as unknown as Holder, ['setTimeout', 'setInterval', 'setImmediate', 'Date']],
  ['node:timers', timers as unknown as Holder, ['setTimeout', 'setInterval', 'setImmediate']],
  ['Math', Math as unknown as Holder, ['random']],
  ['performance', performance as unknown as Holder, ['now']],
  ['process', process as unknown as Holder, ['hrtime', 'uptime']],
  [
    'node:crypto',
    crypto as unknown as Holder,
    ['randomBytes', 'randomInt', 'randomUUID', 'randomFillSync', 'randomFill'],
  ],
  ['webcrypto', crypto.webcrypto as unknown as Holder, ['getRandomValues', 'randomUUID']],
]

let isClosed = false

/**
 * Makes real clocks, timers and random sources throw during a simulation. Using one would silently break determinism.
 *
 * Returns a function that restores them. Not reentrant.
 */
export function closeRealWorld(): () => void {
  assert(!isClosed, 'one simulation at a time in a process: another one runs')
  isClosed = true
  const undo: (() => void)[] = []
  for (const [where, holder, names] of NONDETERMINISTIC_APIS) {
    for (const name of names) {
      const original = Object.getOwnPropertyDescriptor(holder, name)
      const leak = function leak(): never {
        throw new Error(`a simulation reached the real world: ${where}.${name}`)
      }
      // Constructing a Date from a given time is deterministic and stays allowed.
      const value = name === 'Date' ? dateWithoutNow(leak) : leak
      Object.defineProperty(holder, name, { value, configurable: true, writable: true })
      undo.push(() => {
        if (original === undefined) delete holder[name]
        else Object.defineProperty(holder, name, original)
      })
    }
  }
  syncBuiltinESMExports()
  return () => {
    for (const restore of undo) restore()
    syncBuiltinESMExports()
    isClosed = false
  }
}

function dateWithoutNow(leak: () => never): DateConstructor {
  // croner's `nextRun` reads the clock even if it is given a time, and then ignores it.
  const isIgnored = (): boolean => /\.nextRun\b/.test(new Error().stack?.split('\n')[3] ?? '')
  return new Proxy(Date, {
    construct: (target, message) => {
      if (message.length > 0) return Reflect.construct(target, message)
      return isIgnored() ? new target(0) : leak()
    },
    apply: leak,
    get: (target, name) => (name === 'now' ? leak : Reflect.get(target, name)),
  })
}

/** Resolves when `script` ends the run or the run fails. */
export async function playWorld(
  world: Pick<World, 'timeline' | 'isOver' | 'later' | 'onError'>,
  script: () => Promise<void>,
): Promise<void> {
  const openRealWorld = closeRealWorld()
  const stopListening = captureRejections((error) => world.onError(world.timeline.current, error))
  try {
    world.later(0, () => {
      script().catch((error: unknown) => world.onError(undefined, error))
    })
    await runTurns(() => !world.isOver && world.timeline.step())
  } finally {
    stopListening()
    openRealWorld()
  }
}

/** Attributes unhandled rejections to the current simulated process, and suspends other listeners. */
function captureRejections(onRejection: (error: unknown) => void): () => void {
  const others = process.listeners('unhandledRejection')
  process.removeAllListeners('unhandledRejection')
  process.on('unhandledRejection', onRejection)
  return () => {
    process.off('unhandledRejection', onRejection)
    for (const other of others) process.on('unhandledRejection', other)
  }
}
