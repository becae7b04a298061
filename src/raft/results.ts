/** Result types of the core. A rejection is a normal result and leaves the state unchanged, unless noted otherwise. */
import type { ReplicaId } from './types.ts'

/**
 * - `not-leader`: retry at `leader`. If that is 0, wait for an election.
 * - `transferring`: a leadership transfer is in progress. Retry shortly, probably at the new leader.
 * - `overloaded`: the uncommitted-bytes limit is reached. Retry after entries commit.
 * - `removed`: this leader is no longer a member. Retry at another replica.
 */
export type ProposalRejection = 'not-leader' | 'transferring' | 'overloaded' | 'removed'

export type ProposeResult =
  | { readonly ok: true; readonly forwarded: false; readonly firstIndex: number; readonly term: number }
  /** Forwarded to the known leader. Delivery is not confirmed. */
  | { readonly ok: true; readonly forwarded: true; readonly leader: ReplicaId }
  | { readonly ok: false; readonly reason: ProposalRejection; readonly leader: ReplicaId }

/**
 * - `change-pending`: an earlier change, or the log of previous terms, is not yet applied. Retry later.
 * - `joint`: leave the joint configuration first, by proposing an empty `auto` change.
 * - `not-joint`: there is no joint configuration to leave.
 * - `illegal`: the change is invalid for the current membership, for example because it removes all voters.
 * - `malformed`: a forwarded change could not be decoded.
 */
export type MembershipRejection = 'change-pending' | 'joint' | 'not-joint' | 'illegal' | 'malformed'

export type ProposeMembershipResult =
  | { readonly ok: true; readonly forwarded: false; readonly index: number; readonly term: number }
  | { readonly ok: true; readonly forwarded: true; readonly leader: ReplicaId }
  | { readonly ok: false; readonly reason: ProposalRejection; readonly leader: ReplicaId }
  /** The change was replaced by an empty entry at `index`, as happens to a rejected forwarded change. */
  | { readonly ok: false; readonly reason: MembershipRejection; readonly index: number; readonly term: number }

/**
 * - `not-leader`: retry at `leader`, which is 0 if unknown.
 * - `no-commit-in-term`: the leader's commit index may be stale. Retry after it commits an entry in its term.
 */
export type ReadIndexResult =
  | { readonly ok: true; readonly readId: number }
  | { readonly ok: false; readonly reason: 'not-leader' | 'no-commit-in-term'; readonly leader: ReplicaId }

/**
 * - `unknown-sender`: a response from a replica that is not a member.
 * - `local-message`: the sender is this replica, but the message is not a self-addressed vote or acknowledgement.
 * - `misaddressed`: the recipient is another replica.
 * - `proposal-dropped`: a forwarded proposal did not reach a leader, or the leader rejected it.
 */
export type StepError = 'unknown-sender' | 'local-message' | 'misaddressed' | 'proposal-dropped'

export type StepResult = { readonly ok: true } | { readonly ok: false; readonly error: StepError }

export const STEPPED: StepResult = { ok: true }
