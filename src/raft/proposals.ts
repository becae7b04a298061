/**
 * Validates proposals and appends them to the leader's log (Raft §5.3). At most one membership change is pending at a
 * time (Thesis §4.1). Proposal forwarding is in `raft-node.ts` and `follower.ts`.
 */
import { EMPTY_BYTES } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { changesMembership, entryBytes } from './entry.ts'
import { changeMembership, isJoint } from './membership.ts'
import { decodeMembershipChange, encodeMembershipChange } from './membership-codec.ts'
import { broadcastAppend } from './replication.ts'
import type { MembershipRejection, ProposalRejection } from './results.ts'
import type { Entry } from './types.ts'

export type Payload = Pick<Entry, 'type' | 'data'>

export type LeaderProposal =
  | { readonly ok: true; readonly firstIndex: number; readonly membershipRefusal: MembershipRejection | undefined }
  | { readonly ok: false; readonly reason: ProposalRejection }

const EMPTY_PAYLOAD: Payload = { type: 'normal', data: EMPTY_BYTES }

const LEAVE_JOINT: Payload = {
  type: 'membership',
  data: encodeMembershipChange({ transition: 'auto', operations: [], context: EMPTY_BYTES }),
}

/** Appends the payloads to the leader's log and returns the index of the first. */
export function appendOwnEntries(core: RaftCore, payloads: readonly Payload[]): number {
  const firstIndex = core.log.lastIndex + 1
  const entries: Entry[] = []
  for (const payload of payloads) {
    entries.push({ index: firstIndex + entries.length, term: core.term, type: payload.type, data: payload.data })
    core.uncommittedBytes += entryBytes(payload)
  }
  core.log.append(entries)
  // Like any replica, the leader counts towards the quorum only after its write is durable (Thesis §10.2.1).
  core.sendAfterAppend({
    type: 'AppendEntriesReply',
    from: core.id,
    to: core.id,
    term: core.term,
    index: core.log.lastIndex,
    rejected: false,
    hintIndex: 0,
    hintTerm: 0,
  })
  return firstIndex
}

/** Accepts either all of the payloads or none. */
export function proposeAsLeader(core: RaftCore, payloads: readonly Payload[]): LeaderProposal {
  const rejection = checkProposal(core)
  if (rejection !== undefined) return { ok: false, reason: rejection }
  if (isOverloadedBy(core, payloads)) return { ok: false, reason: 'overloaded' }
  return admit(core, payloads)
}

/** Proposes leaving an auto-leave joint configuration once the entry that entered it is applied (Thesis §4.3). */
export function leaveJointIfDue(core: RaftCore): void {
  if (core.role !== 'leader' || !core.membership.autoLeave) return
  if (core.log.appliedIndex < core.pendingMembershipIndex) return
  // Bypass the uncommitted-bytes limit: an overloaded group must still be able to leave a joint configuration.
  if (checkProposal(core) !== undefined) return
  const admitted = admit(core, [LEAVE_JOINT])
  if (admitted.ok) core.options.trace?.({ kind: 'leaving-joint-membership', index: admitted.firstIndex })
}

function checkProposal(core: RaftCore): ProposalRejection | undefined {
  if (!core.tracker.has(core.id)) return 'removed'
  if (core.transferee !== 0) return 'transferring'
  return undefined
}

/** An oversized proposal is accepted when nothing else is pending, because it could otherwise never succeed. */
function isOverloadedBy(core: RaftCore, payloads: readonly Payload[]): boolean {
  if (core.uncommittedBytes === 0) return false
  let bytes = core.uncommittedBytes
  for (const payload of payloads) bytes += entryBytes(payload)
  return bytes > core.options.maxUncommittedBytes
}

function admit(core: RaftCore, payloads: readonly Payload[]): LeaderProposal {
  let admitted = payloads
  let membershipRefusal: MembershipRejection | undefined
  for (let i = 0; i < payloads.length; i++) {
    const payload = payloads[i] as Payload
    if (payload.type === 'shard') {
      // Block membership changes until the split or merge is applied, and broadcast its commit immediately.
      core.pendingMembershipIndex = core.log.lastIndex + 1 + i
      continue
    }
    if (!changesMembership(payload.type)) continue
    const reason = checkMembershipChange(core, payload)
    if (reason === undefined) {
      core.pendingMembershipIndex = core.log.lastIndex + 1 + i
      continue
    }
    membershipRefusal = reason
    core.options.trace?.({ kind: 'membership-refused', reason })
    // Replace the rejected change with an empty entry, so that the other proposals keep their indexes.
    admitted = admitted.map((other, position) => (position === i ? EMPTY_PAYLOAD : other))
  }
  const firstIndex = appendOwnEntries(core, admitted)
  broadcastAppend(core)
  return { ok: true, firstIndex, membershipRefusal }
}

function checkMembershipChange(core: RaftCore, payload: Payload): MembershipRejection | undefined {
  const decoded = decodeMembershipChange(payload.data)
  if (!decoded.ok) return 'malformed'
  if (!core.options.validateMembership) return undefined
  if (core.pendingMembershipIndex > core.log.appliedIndex) return 'change-pending'
  const leaves = decoded.value.operations.length === 0
  if (isJoint(core.membership) && !leaves) return 'joint'
  if (!isJoint(core.membership) && leaves) return 'not-joint'
  // The membership cannot change before this entry is applied. A change that is invalid now would crash every replica.
  return changeMembership(core.membership, decoded.value).ok ? undefined : 'illegal'
}
