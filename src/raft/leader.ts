/** Message dispatch and tick handling for the leader role. */
import { assert } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import type { Progress } from './progress.ts'
import { leaveJointIfDue, proposeAsLeader } from './proposals.ts'
import { handleRemoteRead } from './read-index.ts'
import { broadcastHeartbeat, handleAppendReply, handleHeartbeatReply } from './replication.ts'
import { STEPPED, type StepResult } from './results.ts'
import { becomeFollower } from './roles.ts'
import { abortTransfer, completeTransferIfCaughtUp, startTransfer } from './transfer.ts'
import { type Message, NO_REPLICA } from './types.ts'

const DROPPED: StepResult = { ok: false, error: 'proposal-dropped' }

export function stepLeader(core: RaftCore, message: Message): StepResult {
  switch (message.type) {
    case 'Propose':
      return proposeAsLeader(core, message.entries).ok ? STEPPED : DROPPED
    case 'AppendEntriesReply': {
      const progress = core.tracker.get(message.from)
      if (progress !== undefined && handleAppendReply(core, message, progress)) {
        completeTransferIfCaughtUp(core, message.from, progress)
      }
      return STEPPED
    }
    case 'HeartbeatReply': {
      const progress = core.tracker.get(message.from)
      if (progress !== undefined) handleHeartbeatReply(core, message, progress)
      return STEPPED
    }
    case 'TransferLeader':
      startTransfer(core, message.transferee)
      return STEPPED
    case 'ReadIndex':
      handleRemoteRead(core, message)
      return STEPPED
    case 'AppendEntries':
    case 'Heartbeat':
    case 'InstallSnapshot':
      assert(false, `replicas ${core.id} and ${message.from} are both leaders of term ${core.term}`)
      return STEPPED
    case 'RequestVote':
    case 'PreVote':
    case 'RequestVoteReply':
    case 'PreVoteReply':
    case 'TimeoutNow':
    case 'ReadIndexReply':
      return STEPPED
  }
}

export function tickLeader(core: RaftCore): void {
  core.heartbeatElapsed += 1
  core.electionElapsed += 1
  core.reads.ticks += 1
  if (core.electionElapsed >= core.options.electionTicks) {
    core.electionElapsed = 0
    if (core.options.checkQuorum) checkQuorum(core)
    // Thesis §3.10: abort a transfer after one election timeout, because it blocks proposals.
    const { transferee } = core
    abortTransfer(core)
    // The transfer may have blocked leaving a joint configuration. In an idle group no other event would retry it.
    if (transferee !== NO_REPLICA) leaveJointIfDue(core)
  }
  if (core.role !== 'leader' || core.heartbeatElapsed < core.options.heartbeatTicks) return
  core.heartbeatElapsed = 0
  broadcastHeartbeat(core)
}

/** CheckQuorum (Thesis §6.2): a leader without an active quorum steps down, so that clients retry elsewhere. */
function checkQuorum(core: RaftCore): void {
  if (!core.tracker.isQuorumActive()) {
    core.options.trace?.({ kind: 'quorum-inactive', term: core.term })
    becomeFollower(core, core.term, NO_REPLICA)
  }
  const { ids, all } = core.tracker
  for (let i = 0; i < ids.length; i++) {
    if (ids[i] !== core.id) (all[i] as Progress).startCheckInterval(core.log.lastIndex)
  }
}
