/**
 * Decides from two beacons whether their stores belong to one cluster. A store without an identity has three proofs:
 *
 * - The two stores and their shard maps share an incarnation. This covers upgraded directories, and a lost record.
 * - Their founders overlap. This covers the time before the identity is committed: each initial member durably records
 *   the incarnations of the majority that it counted, and two majorities overlap.
 * - The peer's map awaits it as an initial member, and it has no log entry. This covers a member that starts late.
 *
 * An empty store needs no proof, and adopts the identity of a cluster that has a placement driver. Two upgraded stores
 * without an identity communicate, unless their maps show different clusters.
 */
import { type Beacon, provisionalIdentity, sharesIncarnation } from '../../protocol/index.ts'

export type Relation =
  /** Provably one cluster. A store without an identity adopts that of the other. */
  | 'same'
  /** Provably two clusters. */
  | 'foreign'
  /** Both have data that predates identities, and at least one has no shard map. All traffic passes. */
  | 'presumed'
  /** Neither has an identity, and one is empty. Requests pass, but Raft messages do not. */
  | 'joining'
  /** Nothing passes until one of them learns more. */
  | 'undecided'

/** The relation is symmetric. */
export function relationOf(one: Beacon, other: Beacon): Relation {
  if (one.identity !== '' && other.identity !== '') return one.identity === other.identity ? 'same' : 'foreign'
  if (sharesIncarnation(knownStores(one), knownStores(other))) return 'same'
  if (one.founders.some((founder) => other.founders.includes(founder))) return 'same'
  const both = [one, other]
  const hasIdentity = both.some(({ identity }) => identity !== '')
  if (both.some(isUncommitted)) return hasIdentity ? 'undecided' : 'joining'
  if (awaits(one, other) || awaits(other, one)) return 'same'
  if (both.some(({ hasDriver }) => hasDriver) || both.every(({ members }) => members.length > 0)) return 'foreign'
  return hasIdentity || both.some(({ founders }) => founders.length > 0) ? 'undecided' : 'presumed'
}

/** Whether `self`, which has no identity, may adopt that of `peer`. */
export function mayAdopt(self: Beacon, peer: Beacon): boolean {
  if (peer.identity === '') return false
  if (relationOf(self, peer) === 'same') return true
  return isUncommitted(self) && !peer.isOutnumbered && (peer.hasDriver || awaits(peer, self))
}

/** Whether the store belongs to the cluster that a client expects. */
export function isExpected(self: Beacon, expected: string): boolean {
  if (!expected.startsWith(provisionalIdentity(''))) return expected === self.identity
  // An upgraded store that has no map yet cannot tell, and serves the client.
  if (self.identity === '' && self.stage === 'data' && self.founders.length + self.members.length === 0) return true
  return knownStores(self).some(({ incarnation }) => provisionalIdentity(incarnation) === expected)
}

/** Whether the store is still free to join any cluster. */
export function isUncommitted({ identity, stage }: Beacon): boolean {
  return identity === '' && stage === 'empty'
}

export function hasCluster({ identity, stage }: Beacon): boolean {
  return identity !== '' || stage === 'data'
}

function knownStores({ store, incarnation, members }: Beacon): Beacon['members'] {
  return [{ id: store, incarnation }, ...members]
}

/** Whether `late` is an initial member that has never registered with the cluster of `member`, and has no entries. */
function awaits(member: Beacon, late: Beacon): boolean {
  return !hasCluster(late) && member.members.some(({ id, incarnation }) => id === late.store && incarnation === '')
}
