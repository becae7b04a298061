/** A backup reads one replica of each shard, so it may hold the wrong data of a shard whose replicas differ. */
import { CliError, type Session, write } from '../cli/index.ts'

const TIMEOUT_MS = 5_000

/** Uses `/health`, because a backup's token needs only the role `read`. */
export async function warnIfReplicasDiffer(session: Session): Promise<void> {
  const { clock, stderr } = session.context
  const response = await session
    .getJson<{ readonly findingCodes?: readonly string[] }>('/health', clock.nowMs() + TIMEOUT_MS)
    .catch((error: unknown) => {
      // The backup is complete, whether or not the status can be read.
      if (!(error instanceof CliError)) throw error
      return undefined
    })
  if (response?.document.findingCodes?.includes('replicas-differ') !== true) return
  const finding = 'a consistency check found that replicas differ, and this backup holds the data of only one'
  await write(stderr, `warning: ${finding}; see flotilla status\n`)
}
