/**
 * Translates a Raft core's trace callbacks into store events, mapping replica ids to store ids. The core emits none of
 * these on the normal write path.
 */
import type { EventRecord, EventSink } from '../../base/index.ts'
import type { ReplicaId, TraceEvent } from '../../raft/index.ts'

export interface TracedReplica {
  readonly group: number
  storeOf(replica: ReplicaId): string | undefined
}

/** Returns the event's group, and the store of `member` as its peer. */
type Where = (member?: ReplicaId) => { readonly group: number; readonly peer?: string }

type Translator<Kind extends TraceEvent['kind']> = (
  event: Extract<TraceEvent, { readonly kind: Kind }>,
  at: Where,
) => EventRecord

/** Omitted because the store emits more detailed events for roles, membership and snapshots. */
type Omitted =
  | 'membership-switched'
  | 'became-follower'
  | 'became-pre-candidate'
  | 'became-candidate'
  | 'became-leader'
  | 'snapshot-sent'
  | 'snapshot-restored'
  | 'leader-forgotten'
  | 'forget-leader-refused'

const TRANSLATORS: { readonly [Kind in Exclude<TraceEvent['kind'], Omitted>]: Translator<Kind> } = {
  'vote-cast': ({ candidate, term, isPreVote }, at) => ({
    type: 'vote_granted',
    ...at(candidate),
    term,
    data: { preVote: isPreVote },
  }),
  'vote-refused': ({ candidate, term, isPreVote }, at) => ({
    type: 'vote_refused',
    ...at(candidate),
    term,
    data: { preVote: isPreVote },
  }),
  'vote-ignored-in-lease': ({ candidate }, at) => ({ type: 'vote_ignored', ...at(candidate) }),
  'vote-received': ({ from, granted, isPreVote }, at) => ({
    type: 'vote_received',
    ...at(from),
    data: { granted, preVote: isPreVote },
  }),
  'campaign-refused': ({ reason }, at) => ({ type: 'campaign_refused', ...at(), data: { reason } }),
  'quorum-inactive': ({ term }, at) => ({ type: 'quorum_lost', ...at(), term }),
  'append-refused': ({ leader, prevLogIndex }, at) => ({
    type: 'append_refused',
    ...at(leader),
    data: { prevLogIndex },
  }),
  'peer-backed-off': ({ peer, nextIndex }, at) => ({ type: 'peer_backed_off', ...at(peer), data: { nextIndex } }),
  'peer-unreachable': ({ peer }, at) => ({ type: 'peer_unreachable', ...at(peer) }),
  'snapshot-ignored': ({ term, index }, at) => ({ type: 'snapshot_ignored', ...at(), term, index }),
  'write-superseded': ({ term, index }, at) => ({ type: 'log_write_superseded', ...at(), term, index }),
  'membership-refused': ({ reason }, at) => ({ type: 'membership_refused', ...at(), data: { reason } }),
  'leaving-joint-membership': ({ index }, at) => ({ type: 'joint_membership_leaving', ...at(), index }),
  'transfer-started': ({ to }, at) => ({ type: 'leader_transfer_started', ...at(to) }),
  'transfer-aborted': ({ to }, at) => ({ type: 'leader_transfer_aborted', ...at(to) }),
  'election-handed-over': ({ to }, at) => ({ type: 'election_handed_over', ...at(to) }),
}

export function raftTrace(replica: TracedReplica, events: EventSink): (event: TraceEvent) => void {
  const { group } = replica
  const at: Where = (member) => {
    const peer = member === undefined ? undefined : replica.storeOf(member)
    return peer === undefined ? { group } : { group, peer }
  }
  const translators = TRANSLATORS as Readonly<
    Record<string, ((event: TraceEvent, at: Where) => EventRecord) | undefined>
  >
  return (event) => {
    const record = translators[event.kind]?.(event, at)
    if (record !== undefined) events.emit(record)
  }
}
