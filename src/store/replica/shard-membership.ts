import type { Replica, ReplicaRole, Shard, StoreId } from '../../../shard-map/index.ts'
import { type EventSink, utf8Decode, utf8Encode } from '../../base/index.ts'
import type { MembershipChange, MembershipState } from '../../raft/index.ts'

/**
 * Keeps a shard descriptor's replica list consistent with the applied Raft configuration. The core knows replicas only
 * by id, so a membership change carries the stores of new replicas in its context.
 */
export function encodeNewReplicas(stores: Readonly<Record<number, StoreId>>): Uint8Array {
  return utf8Encode(JSON.stringify(stores))
}

function decodeNewReplicas(context: Uint8Array): Record<number, StoreId> {
  if (context.length === 0) return {}
  return JSON.parse(utf8Decode(context) ?? '{}') as Record<number, StoreId>
}

export function shardWithMembership(shard: Shard, membership: MembershipState, change: MembershipChange): Shard {
  const stores = new Map<number, StoreId>(shard.replicas.map((replica) => [replica.id, replica.store]))
  for (const [id, store] of Object.entries(decodeNewReplicas(change.context))) stores.set(Number(id), store)
  const joint = membership.votersOutgoing.length > 0
  const roles = new Map<number, ReplicaRole>()
  for (const id of membership.votersOutgoing) roles.set(id, 'outgoing')
  for (const id of membership.voters) roles.set(id, joint && !roles.has(id) ? 'incoming' : 'voter')
  for (const id of membership.learners) roles.set(id, 'learner')
  const replicas: Replica[] = [...roles]
    .sort(([left], [right]) => left - right)
    .map(([id, role]) => ({ id, role, store: stores.get(id) ?? '' }))
  return { ...shard, replicas, epoch: { ...shard.epoch, membership: shard.epoch.membership + 1 } }
}

/** Emits an event for each member that was added, removed or given another role. */
export function emitMemberChanges(events: EventSink, before: Shard, after: Shard): void {
  const group = after.id
  const known = new Map(before.replicas.map((replica) => [replica.id, replica]))
  for (const { id, store, role } of after.replicas) {
    const earlier = known.get(id)
    known.delete(id)
    if (earlier === undefined) events.emit({ type: 'member_added', group, peer: store, data: { replica: id, role } })
    else if (earlier.role !== role) {
      const data = { replica: id, from: earlier.role, to: role }
      events.emit({ type: 'member_role_changed', group, peer: store, data })
    }
  }
  for (const { id, store } of known.values()) {
    events.emit({ type: 'member_removed', group, peer: store, data: { replica: id } })
  }
}
