/**
 * Leadership transfer (Thesis §3.10). The leader stops accepting proposals, lets the target catch up, and sends it
 * TimeoutNow. The transfer is aborted after one election timeout.
 */
import type { RaftCore } from './core.ts'
import type { Progress } from './progress.ts'
import { requestAppend } from './replication.ts'
import { NO_REPLICA, type ReplicaId } from './types.ts'

export function startTransfer(core: RaftCore, to: ReplicaId): void {
  const progress = core.tracker.get(to)
  if (progress === undefined || progress.isLearner || core.transferee === to) return
  if (core.transferee !== NO_REPLICA) abortTransfer(core)
  if (to === core.id) return
  core.transferee = to
  // Give the transfer a full election timeout.
  core.electionElapsed = 0
  core.options.trace?.({ kind: 'transfer-started', to })
  if (progress.matchIndex === core.log.lastIndex) sendTimeoutNow(core, to)
  else requestAppend(core, to, progress, 2)
}

export function abortTransfer(core: RaftCore): void {
  if (core.transferee === NO_REPLICA) return
  core.options.trace?.({ kind: 'transfer-aborted', to: core.transferee })
  core.transferee = NO_REPLICA
}

/** Called after each successful append response, to complete a pending transfer. */
export function completeTransferIfCaughtUp(core: RaftCore, peer: ReplicaId, progress: Progress): void {
  if (peer === core.transferee && progress.matchIndex === core.log.lastIndex) sendTimeoutNow(core, peer)
}

function sendTimeoutNow(core: RaftCore, to: ReplicaId): void {
  // The target can now be elected despite a lease, even if the message arrives long after the transfer is aborted.
  core.reads.isLeaseBroken = true
  core.hasSentTimeoutNow = true
  core.options.trace?.({ kind: 'election-handed-over', to })
  core.send({ type: 'TimeoutNow', from: core.id, to, term: core.term })
}
