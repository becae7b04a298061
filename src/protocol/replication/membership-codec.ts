/**
 * Encodes a group's membership, for InstallSnapshot messages.
 *
 *   1  autoLeave
 *   2  number of voters, each 6; the same for outgoing voters, learners, next learners
 */
import { assert } from '../../base/index.ts'
import type { ByteReader, ByteWriter } from '../../machine/index.ts'
import type { MembershipState } from '../../raft/index.ts'

/** Bounds allocation for a corrupt count. No real group has this many replicas. */
const REPLICAS_MAX = 1024

export function membershipBytes(membership: MembershipState): number {
  const { voters, votersOutgoing, learners, learnersNext } = membership
  return 9 + 6 * (voters.length + votersOutgoing.length + learners.length + learnersNext.length)
}

export function writeMembership(writer: ByteWriter, membership: MembershipState): void {
  writer.flag(membership.autoLeave)
  writeReplicas(writer, membership.voters)
  writeReplicas(writer, membership.votersOutgoing)
  writeReplicas(writer, membership.learners)
  writeReplicas(writer, membership.learnersNext)
}

/** Fails the reader unless each list is ascending. */
export function readMembership(reader: ByteReader): MembershipState {
  const autoLeave = reader.flag()
  const voters = readReplicas(reader)
  const votersOutgoing = readReplicas(reader)
  const learners = readReplicas(reader)
  const learnersNext = readReplicas(reader)
  return { voters, votersOutgoing, learners, learnersNext, autoLeave }
}

function writeReplicas(writer: ByteWriter, replicas: readonly number[]): void {
  assert(replicas.length <= REPLICAS_MAX, `${replicas.length} replicas`)
  writer.u16(replicas.length)
  for (const replica of replicas) writer.u48(replica)
}

function readReplicas(reader: ByteReader): number[] {
  const count = reader.u16()
  if (count > REPLICAS_MAX) reader.fail()
  const replicas: number[] = []
  let previous = 0
  for (let i = 0; i < count && !reader.failed; i++) {
    const replica = reader.u48()
    if (replica <= previous) reader.fail()
    replicas.push(replica)
    previous = replica
  }
  return replicas
}
