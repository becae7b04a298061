/**
 * The entry file of a snapshot worker. Piscina calls `run` by name.
 *
 * Workers keep the normal CPU priority. The pacer makes them yield to requests, whereas a lower priority would also starve
 * a repair on a busy machine.
 */
import { refuseOtherBuild } from '../../installation/index.ts'
import { runTask } from './tasks.ts'
import type { Envelope } from './worker-protocol.ts'

export function run({ build, task }: Envelope): Promise<unknown> {
  refuseOtherBuild(build)
  return runTask(task)
}
