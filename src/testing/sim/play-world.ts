/** Runs a simulation as fast as possible, with access to real time and randomness blocked. */
import { closeRealWorld } from './real-world-guard.ts'
import { runTurns } from './turns.ts'
import type { World } from './world.ts'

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
