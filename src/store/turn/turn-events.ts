/** Emits the loop's log and leadership events. Per-write events are built only if a sink subscribes to their type. */
import type { EventSink } from '../../base/index.ts'
import type { AsyncReady } from '../../raft/index.ts'
import type { Replica } from '../replica/replica.ts'
import type { LoopStats } from './loop-stats.ts'

/** Slower log writes cause a warning, because they approach the election timeout. */
const SLOW_SYNC_MS = 500

/** Records the duration of a completed log write. */
export function recordSync(events: EventSink, stats: LoopStats, durationMs: number): void {
  stats.syncSeconds.observe(durationMs / 1000)
  if (durationMs > SLOW_SYNC_MS) events.emit({ type: 'log_sync_slow', data: { durationMs: Math.round(durationMs) } })
}

export function emitLogEvents(events: EventSink, replica: Replica, ready: AsyncReady): void {
  const appended = ready.append?.entries
  const last = appended?.at(-1)
  if (appended !== undefined && last !== undefined && events.wants('log_appended')) {
    const { index, term } = last
    events.emit({ type: 'log_appended', group: replica.group, term, index, data: { entries: appended.length } })
  }
  const committed = ready.apply?.entries
  const newest = committed?.at(-1)
  if (committed !== undefined && newest !== undefined && events.wants('log_committed')) {
    const { index, term } = newest
    events.emit({ type: 'log_committed', group: replica.group, term, index, data: { entries: committed.length } })
  }
}

/** The result of `recordLeadership`, which copies a Ready's new role and leader to the replica and emits the events. */
export interface LeadershipChange {
  /** This replica became leader. */
  readonly won: boolean
  /** This replica stepped down. */
  readonly lost: boolean
  readonly hasChanged: boolean
}

export function recordLeadership(replica: Replica, nowMs: number, events: EventSink): LeadershipChange {
  const { role, leader, term } = replica.raft
  const previousRole = replica.role
  const previousLeader = replica.leader
  replica.role = role
  replica.leader = leader
  replica.leaderlessSinceMs = leader === 0 ? (replica.leaderlessSinceMs ?? nowMs) : undefined
  const won = role === 'leader' && previousRole !== 'leader'
  if (won) replica.load.startWarmUp()
  if (previousRole !== role) {
    const data = { from: previousRole, to: role }
    events.emit({ type: 'state_changed', group: replica.group, term, data })
    if (won) events.emit({ type: 'election_won', group: replica.group, term })
    else if (role === 'candidate') events.emit({ type: 'election_started', group: replica.group, term })
    else if (role === 'pre-candidate') events.emit({ type: 'pre_vote_started', group: replica.group, term })
    else if (previousRole === 'candidate') events.emit({ type: 'election_lost', group: replica.group, term })
    if (previousRole === 'leader') {
      events.emit({ type: 'leadership_lost', group: replica.group, term, data: { to: role } })
    }
  }
  if (leader === 0 && previousLeader !== 0) events.emit({ type: 'leader_lost', group: replica.group, term })
  return {
    won,
    lost: previousRole === 'leader' && role !== 'leader',
    hasChanged: previousLeader !== leader || previousRole !== role,
  }
}
