/**
 * A stale read must return a value that was current between (call time - reported staleness) and its return. It is
 * therefore checked as a linearizable read with an earlier call time.
 */
import type { Operation, StaleRead } from './history.ts'

/** `slackMs` allows for message delay and clock drift. */
export function readOfStaleRead(read: StaleRead, slackMs = 0): Operation {
  const { client, key, calledMs, returnedMs, found, stalenessMs } = read
  return {
    client: `${client} (stale by ${stalenessMs})`,
    key,
    action: { kind: 'get' },
    calledMs: calledMs - stalenessMs - slackMs,
    returnedMs,
    outcome: { kind: 'read', found },
  }
}
