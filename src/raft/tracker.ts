/**
 * The progress tracker: holds one `Progress` per member and evaluates quorums over them for commits, reads and
 * elections. It modifies progress only when the membership changes.
 */

import { membersOf } from './membership.ts'
import { Progress } from './progress.ts'
import { jointIndex, jointVote, majorityIndex, majorityVote, quorumSize, type VoteOutcome } from './quorum.ts'
import type { MembershipState, ReplicaId } from './types.ts'

export interface VoteTally {
  readonly granted: number
  readonly refused: number
  readonly outcome: VoteOutcome
}

export class Tracker {
  readonly #inflightCountMax: number
  readonly #inflightBytesMax: number
  #byId = new Map<ReplicaId, Progress>()
  #ids: readonly ReplicaId[] = []
  #all: readonly Progress[] = []
  #voters: readonly Progress[] = []
  #outgoing: readonly Progress[] = []
  #membership: MembershipState
  readonly #scratch: number[] = []

  constructor(membership: MembershipState, lastIndex: number, inflightCountMax: number, inflightBytesMax: number) {
    this.#inflightCountMax = inflightCountMax
    this.#inflightBytesMax = inflightBytesMax
    this.#membership = membership
    this.replaceMembers(membership, undefined, lastIndex)
  }

  get membership(): MembershipState {
    return this.#membership
  }

  /** Member ids in ascending order, parallel to `all`. */
  get ids(): readonly ReplicaId[] {
    return this.#ids
  }

  get all(): readonly Progress[] {
    return this.#all
  }

  get(replica: ReplicaId): Progress | undefined {
    return this.#byId.get(replica)
  }

  has(replica: ReplicaId): boolean {
    return this.#byId.has(replica)
  }

  /**
   * Switches to a new membership. Members in `fresh`, or all members if it is undefined, get a new Progress that starts
   * probing at the last index. The others keep theirs.
   */
  replaceMembers(membership: MembershipState, fresh: ReadonlySet<ReplicaId> | undefined, lastIndex: number): void {
    const byId = new Map<ReplicaId, Progress>()
    const ids = membersOf(membership)
    for (const id of ids) {
      const known = fresh === undefined || fresh.has(id) ? undefined : this.#byId.get(id)
      byId.set(id, known ?? new Progress(Math.max(lastIndex, 1), this.#inflightCountMax, this.#inflightBytesMax))
    }
    const pick = (replicas: readonly ReplicaId[]) => replicas.map((id) => byId.get(id) as Progress)
    this.#membership = membership
    this.#byId = byId
    this.#ids = ids
    this.#all = pick(ids)
    this.#voters = pick(membership.voters)
    this.#outgoing = pick(membership.votersOutgoing)
    for (const progress of this.#all) progress.isLearner = false
    for (const progress of pick(membership.learners)) progress.isLearner = true
  }

  /** The highest index that is durable on a quorum (Raft §5.3). The caller must check its term. */
  committedIndex(): number {
    return jointIndex(this.#majorityMatch(this.#voters), this.#majorityMatch(this.#outgoing))
  }

  #majorityMatch(half: readonly Progress[]): number {
    const scratch = this.#scratch
    scratch.length = half.length
    for (let i = 0; i < half.length; i++) scratch[i] = (half[i] as Progress).matchIndex
    return majorityIndex(scratch)
  }

  /** The highest ReadIndex id that a quorum has confirmed. */
  confirmedReadId(): number {
    return jointIndex(this.#majorityRead(this.#voters), this.#majorityRead(this.#outgoing))
  }

  #majorityRead(half: readonly Progress[]): number {
    const scratch = this.#scratch
    scratch.length = half.length
    for (let i = 0; i < half.length; i++) scratch[i] = (half[i] as Progress).confirmedReadId
    return majorityIndex(scratch)
  }

  /** Whether the two replicas form a quorum; in a joint configuration, of both voter sets. */
  isQuorumOf(left: ReplicaId, right: ReplicaId): boolean {
    const { voters, votersOutgoing } = this.#membership
    if (!isPairQuorum(voters, left, right)) return false
    return votersOutgoing.length === 0 || isPairQuorum(votersOutgoing, left, right)
  }

  /** Whether a quorum is active in the current quorum-check interval; see `Progress.isActive`. */
  isQuorumActive(): boolean {
    return this.#outcome((id) => this.#byId.get(id)?.isActive === true) === 'won'
  }

  tally(votes: ReadonlyMap<ReplicaId, boolean>): VoteTally {
    let granted = 0
    let refused = 0
    for (let i = 0; i < this.#ids.length; i++) {
      if ((this.#all[i] as Progress).isLearner) continue
      const vote = votes.get(this.#ids[i] as ReplicaId)
      if (vote === true) granted += 1
      else if (vote === false) refused += 1
    }
    return { granted, refused, outcome: this.#outcome((id) => votes.get(id)) }
  }

  #outcome(voteOf: (id: ReplicaId) => boolean | undefined): VoteOutcome {
    const half = (voters: readonly ReplicaId[]): VoteOutcome => {
      let granted = 0
      let refused = 0
      for (const id of voters) {
        const vote = voteOf(id)
        if (vote === true) granted += 1
        else if (vote === false) refused += 1
      }
      return majorityVote(granted, refused, voters.length)
    }
    return jointVote(half(this.#membership.voters), half(this.#membership.votersOutgoing))
  }
}

function isPairQuorum(voters: readonly ReplicaId[], left: ReplicaId, right: ReplicaId): boolean {
  let count = voters.includes(left) ? 1 : 0
  if (right !== left && voters.includes(right)) count += 1
  return count >= quorumSize(voters.length)
}
