/**
 * Force-commit for unsafe recovery after permanent quorum loss. This is not part of Raft. The host must fence the lost
 * stores first, so that no unknown leader can reach this replica again, and must force a new configuration afterwards.
 */
import { assert } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { becomeFollower } from './roles.ts'
import { NO_REPLICA } from './types.ts'

/** Commits the whole log. Its tail may have been acknowledged to clients, and no quorum remains to rule that out. */
export function commitAll(core: RaftCore): void {
  assert(core.log.pendingSnapshot === undefined, 'cannot force-commit while a snapshot is pending')
  if (core.role !== 'follower') becomeFollower(core, core.term, NO_REPLICA)
  core.log.commitTo(core.log.lastIndex)
}
