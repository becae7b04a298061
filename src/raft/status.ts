/** A point-in-time copy of a replica's state for diagnostics. It holds no references to mutable state. */
import type { RaftCore } from './core.ts'
import type { Progress, ProgressState } from './progress.ts'
import type { MembershipState, ReplicaId, Role } from './types.ts'

export interface ProgressStatus {
  readonly state: ProgressState
  readonly matchIndex: number
  readonly nextIndex: number
  readonly isLearner: boolean
  readonly isPaused: boolean
  /** Whether the peer has responded since the last quorum check. Briefly false after each check. */
  readonly recentlyActive: boolean
  /** Whether the peer fortifies this leader or responded in the current or previous quorum-check interval. */
  readonly heardLately: boolean
  /** Increases with each response. Two equal samples mean that the peer did not respond in between. */
  readonly heardOrder: number
  readonly pendingSnapshotIndex: number
  readonly inflightMessages: number
  readonly inflightBytes: number
  readonly isWindowFull: boolean
}

export interface RaftStatus {
  readonly id: ReplicaId
  readonly role: Role
  readonly term: number
  readonly votedFor: ReplicaId
  readonly leader: ReplicaId
  readonly firstIndex: number
  readonly lastIndex: number
  readonly lastTerm: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly membership: MembershipState
  readonly transferee: ReplicaId
  readonly uncommittedBytes: number
  /** In ascending order of replica id. Empty unless this replica is the leader. */
  readonly progress: ReadonlyMap<ReplicaId, ProgressStatus>
}

export function statusOf(core: RaftCore): RaftStatus {
  const progress = new Map<ReplicaId, ProgressStatus>()
  if (core.role === 'leader') {
    core.tracker.all.forEach((member, i) => {
      progress.set(core.tracker.ids[i] as ReplicaId, progressStatus(member))
    })
  }
  return {
    id: core.id,
    role: core.role,
    term: core.term,
    votedFor: core.votedFor,
    leader: core.leader,
    firstIndex: core.log.firstIndex,
    lastIndex: core.log.lastIndex,
    lastTerm: core.log.lastTerm,
    commitIndex: core.log.commitIndex,
    appliedIndex: core.log.appliedIndex,
    membership: core.membership,
    transferee: core.transferee,
    uncommittedBytes: core.uncommittedBytes,
    progress,
  }
}

export function progressStatus(progress: Progress): ProgressStatus {
  return {
    state: progress.state,
    matchIndex: progress.matchIndex,
    nextIndex: progress.nextIndex,
    isLearner: progress.isLearner,
    isPaused: progress.isPaused,
    recentlyActive: progress.recentlyActive,
    heardLately: progress.heardLately,
    heardOrder: progress.heardOrder,
    pendingSnapshotIndex: progress.pendingSnapshotIndex,
    inflightMessages: progress.inflight.count,
    inflightBytes: progress.inflight.bytes,
    isWindowFull: progress.inflight.isFull,
  }
}
