/** The order in which the voters of a group campaign. Each works it out alone, and all get the same one, so that votes are not split. */
import type { ReplicaId } from '../../raft/index.ts'

/** 2^32 divided by the golden ratio: its multiples fall evenly over the 32-bit numbers, also every third or fourth of them. */
const GOLDEN = 0x9e3779b9

/**
 * The place of `own` among the voters, from 0. Nobody waits for `leader`, who is to be replaced.
 *
 * Another voter goes first in each group, so that leaders are spread. The group's id is scattered for that: a new cluster deals its replicas out in turn, and
 * taking turns by the plain id would undo it, so that one store went first everywhere.
 */
export function campaignRank(group: number, voters: readonly ReplicaId[], own: ReplicaId, leader: ReplicaId): number {
  const standing = voters.filter((voter) => voter === own || voter !== leader)
  const place = standing.indexOf(own)
  if (place < 0) return standing.length
  const shift = Math.floor(((Math.imul(group, GOLDEN) >>> 0) / 2 ** 32) * standing.length)
  return (place + shift) % standing.length
}
