/** Quorum arithmetic for simple and joint majorities (Raft §6). */

export type VoteOutcome = 'won' | 'lost' | 'pending'

/** The size of the smallest majority of `count` voters. */
export function quorumSize(count: number): number {
  return Math.floor(count / 2) + 1
}

/**
 * Returns the highest index that a majority has reached; pass 0 for a voter whose index is unknown. An empty voter set
 * returns Infinity, so that it never constrains the other half of a joint configuration. Sorts `indexes` in place.
 */
export function majorityIndex(indexes: number[]): number {
  const count = indexes.length
  if (count === 0) return Number.POSITIVE_INFINITY
  // Insertion sort suits three to seven voters and avoids comparator calls.
  for (let i = 1; i < count; i++) {
    const value = indexes[i] as number
    let j = i - 1
    while (j >= 0 && (indexes[j] as number) > value) {
      indexes[j + 1] = indexes[j] as number
      j -= 1
    }
    indexes[j + 1] = value
  }
  return indexes[count - quorumSize(count)] as number
}

/** In a joint configuration, an index must be reached by both majorities (Raft §6). */
export function jointIndex(incoming: number, outgoing: number): number {
  return Math.min(incoming, outgoing)
}

/** Whether a majority of the voters satisfies `counts`. True for an empty voter set. */
export function isQuorumOf<T>(voters: readonly T[], counts: (voter: T) => boolean): boolean {
  let count = 0
  for (const voter of voters) if (counts(voter)) count += 1
  return voters.length === 0 || count >= quorumSize(voters.length)
}

/** An empty voter set counts as won, so that the other half of a joint configuration decides. */
export function majorityVote(granted: number, refused: number, count: number): VoteOutcome {
  if (count === 0) return 'won'
  const quorum = quorumSize(count)
  if (granted >= quorum) return 'won'
  return count - refused >= quorum ? 'pending' : 'lost'
}

export function jointVote(incoming: VoteOutcome, outgoing: VoteOutcome): VoteOutcome {
  if (incoming === outgoing) return incoming
  return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending'
}
