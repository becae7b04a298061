/** Finds the leases of a simulated cluster at one moment, and for each the voters that are not bound by a promise. `check/leases.ts` judges them. */
import type { ReplicaId } from '../raft/index.ts'
import type { Node } from '../server/index.ts'
import type { Replica } from '../store/index.ts'
import type { Electorate, LeaseView } from './check/index.ts'

/** A store that runs, on a disk that can be trusted. */
export interface RunningStore {
  readonly id: string
  readonly node: Node
  /** It answers nothing now, and must not be made to look at its clocks: that would hide from it how long its machine has slept. */
  readonly isPaused: boolean
}

export function leasesOf(stores: readonly RunningStore[]): LeaseView[] {
  const leases: LeaseView[] = []
  for (const { id, node, isPaused } of stores) {
    if (isPaused) continue
    for (const leader of node.store.replicas.values()) {
      const readIndex = leader.raft.isLeader ? node.store.loop.liveness.leasedReadIndex(leader) : undefined
      if (readIndex === undefined) continue
      const { voters, votersOutgoing } = leader.membership
      const electorates = [electorate(leader, voters, stores)]
      if (votersOutgoing.length > 0) electorates.push(electorate(leader, votersOutgoing, stores))
      leases.push({ group: leader.group, store: id, term: leader.raft.term, readIndex, electorates })
    }
  }
  return leases
}

/** A voter that does not run, or cannot be looked at, is not counted as free. */
function electorate(leader: Replica, voters: readonly ReplicaId[], stores: readonly RunningStore[]): Electorate {
  const free: string[] = []
  for (const { id, node } of stores) {
    const member = node.store.replicas.get(leader.group)
    if (member === undefined || member === leader || !voters.includes(member.id)) continue
    const { raft } = member
    if (!raft.isFortifying || (raft.term > leader.raft.term && raft.status().votedFor !== 0)) free.push(id)
  }
  return { voters: voters.length, free }
}
