/**
 * Runs one simulation event per immediate, so that microtasks drain between events. Immediates are queued in batches,
 * which is several times cheaper than one event-loop iteration each. This is the simulator's only use of the real event
 * loop.
 */
const ARMED = 2048
const realSetImmediate = setImmediate

/** Calls `step` until it returns false. */
export function runTurns(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let armed = 0
    let isOver = false
    const turn = (): void => {
      armed--
      if (!isOver) {
        try {
          isOver = !step()
        } catch (error) {
          // A simulator bug. Errors thrown by events are handled by the timeline.
          isOver = true
          reject(error)
        }
      }
      if (armed > 0) return
      if (isOver) resolve()
      else arm()
    }
    const arm = (): void => {
      armed = ARMED
      for (let i = 0; i < ARMED; i++) realSetImmediate(turn)
    }
    arm()
  })
}
