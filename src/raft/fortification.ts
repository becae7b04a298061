/**
 * Leader fortification, which replaces per-group heartbeats with store-level liveness. The host tracks support between
 * stores and its expiry (`src/store/liveness`). This module holds the rules for one group:
 *
 * - A follower *fortifies* its leader by promising not to campaign or vote until the host releases it. The promise also
 *   ends on a leadership transfer, or when a leader of a later term appears, since that leader's election proves that a
 *   majority was no longer bound.
 * - The leader sends no heartbeats to a fortifying member that is caught up, and counts it as active in CheckQuorum.
 *
 * While a quorum fortifies a leader, no other leader can be elected. It then holds a read lease (`supportedReadIndex`).
 */
import type { RaftCore } from './core.ts'
import { LogRollbackError } from './log-rollback.ts'
import { isQuorumOf } from './quorum.ts'
import { hasCommittedInTerm } from './read-index.ts'
import type { Message, ReplicaId } from './types.ts'

/**
 * Fortifies the leader of `term`. `commitIndex` is the highest committed index that this replica has acknowledged to
 * it. Returns false unless this replica currently follows that leader.
 */
export function fortify(core: RaftCore, leader: ReplicaId, term: number, commitIndex: number): boolean {
  if (core.role !== 'follower' || core.term !== term || core.leader !== leader) return false
  if (commitIndex > core.log.lastIndex) throw new LogRollbackError(commitIndex, core.log.lastIndex)
  core.log.commitTo(commitIndex)
  core.fortifiedTerm = Math.max(core.fortifiedTerm, term)
  core.electionElapsed = 0
  return true
}

/** Ends fortification after support expired or the leader stepped down. The election timer fires in `delayTicks`. */
export function defortify(core: RaftCore, delayTicks: number): void {
  if (!core.isFortifying) return
  core.fortifiedTerm = 0
  if (core.role !== 'follower') return
  // The election timer was stopped. Advance it past leader stickiness, so that the replica can vote immediately.
  core.electionElapsed = core.options.electionTicks
  core.electionTimeoutTicks = core.options.electionTicks + delayTicks
}

/**
 * Returns the response to a heartbeat that would change nothing in a fortifying follower, whose election timer is
 * stopped. For any other message it returns undefined, and the message must be stepped.
 */
export function quiescentReply(core: RaftCore, message: Message): Message | undefined {
  if (message.type !== 'Heartbeat' || message.to !== core.id || !core.isFortifying) return undefined
  if (message.term !== core.term || message.from !== core.leader) return undefined
  if (message.commitIndex > core.log.commitIndex) return undefined
  return { type: 'HeartbeatReply', from: core.id, to: message.from, term: message.term, readId: message.readId }
}

/** Records on the leader that a member started or stopped fortifying it in this term. */
export function setFortifiedBy(core: RaftCore, member: ReplicaId, isFortifying: boolean): void {
  const progress = core.tracker.get(member)
  if (core.role !== 'leader' || progress === undefined || progress.isFortifying === isFortifying) return
  progress.isFortifying = isFortifying
  if (isFortifying) return
  // Resume heartbeats on the next tick, and give the member an election timeout to respond.
  progress.recentlyActive = true
  core.heartbeatElapsed = core.options.heartbeatTicks
}

/**
 * Whether the leader can stop ticking: it has no pending work, and all members except those in `unreachable`
 * are caught up. A quorum must fortify it; otherwise it needs ticks for CheckQuorum to detect a lost quorum.
 */
export function canQuiesce(core: RaftCore, unreachable: readonly ReplicaId[]): boolean {
  const { log, tracker } = core
  if (core.role !== 'leader' || core.transferee !== 0 || core.appendsDue || !core.reads.isEmpty) return false
  if (log.commitIndex !== log.lastIndex || log.appliedIndex !== log.lastIndex || core.membership.autoLeave) return false
  for (let i = 0; i < tracker.ids.length; i++) {
    const progress = tracker.all[i]
    if (unreachable.length > 0 && unreachable.includes(tracker.ids[i] as ReplicaId)) continue
    if (progress === undefined || progress.matchIndex !== log.lastIndex || progress.isWithheld) return false
  }
  return isFortifiedByQuorum(core)
}

function isFortifiedByQuorum(core: RaftCore): boolean {
  const { voters, votersOutgoing } = core.membership
  const fortifies = (voter: ReplicaId): boolean => voter === core.id || core.tracker.get(voter)?.isFortifying === true
  return isQuorumOf(voters, fortifies) && isQuorumOf(votersOutgoing, fortifies)
}

/**
 * Lease read. Returns the index to wait for if the leader and the members for which `supports` is true form a quorum.
 * Returns undefined otherwise, and also before the first commit of the term or after TimeoutNow was sent.
 */
export function supportedReadIndex(core: RaftCore, supports: (member: ReplicaId) => boolean): number | undefined {
  if (core.role !== 'leader' || core.hasSentTimeoutNow || !hasCommittedInTerm(core)) return undefined
  const { voters, votersOutgoing } = core.membership
  const counts = (voter: ReplicaId): boolean => voter === core.id || supports(voter)
  return isQuorumOf(voters, counts) && isQuorumOf(votersOutgoing, counts) ? core.log.commitIndex : undefined
}
