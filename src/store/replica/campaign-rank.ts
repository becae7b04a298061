/**
 * The order in which a group's voters campaign. Every voter computes the same order locally, which avoids split votes.
 */
import type { ReplicaId } from '../../raft/index.ts'

/** Fibonacci hashing constant (2^32 divided by the golden ratio). It also spreads every third or fourth id evenly. */
const GOLDEN = 0x9e3779b9

/**
 * Returns the zero-based rank of `own` among the voters, skipping the `leader` that is being replaced.
 *
 * The order is rotated per group to spread leaders. The group id is hashed because bootstrap assigns replicas
 * round-robin; rotating by the plain id would cancel that out and rank the same store first everywhere.
 */
export function campaignRank(group: number, voters: readonly ReplicaId[], own: ReplicaId, leader: ReplicaId): number {
  const candidates = voters.filter((voter) => voter === own || voter !== leader)
  const index = candidates.indexOf(own)
  if (index < 0) return candidates.length
  const shift = Math.floor(((Math.imul(group, GOLDEN) >>> 0) / 2 ** 32) * candidates.length)
  return (index + shift) % candidates.length
}
