/**
 * The conditions that a bootstrap must meet on a broker, beyond a majority of new initial members.
 *
 * Only stores that have a cluster subscribe to the topic `@members`. If the broker reports no subscriber, that majority
 * bootstraps at once. Otherwise its stores wait for a beacon. They give up after ten seconds only if `@unused` has a
 * subscriber too, which shows a wildcard subscription. A store that responds to pings without a beacon prevents the
 * bootstrap, because it may be outdated and have a cluster. A lone initial member with `transport.embedded: true` first
 * gives the other stores a second to reconnect.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock, Logger } from '../../base/index.ts'
import type { Condition } from '../../protocol/index.ts'
import type { Store } from '../../store/index.ts'
import type { Transport } from '../../transport/index.ts'
import { type BrokerChecks, checkRegistration } from '../store/bootstrap.ts'
import type { ClusterMembership } from './cluster-membership.ts'
import { hasCluster, isUncommitted } from './relation.ts'
import { type PeerReleases, pingedStores } from './releases.ts'
import { findsCluster } from './survey.ts'

export function brokerChecks(
  membership: ClusterMembership,
  releases: PeerReleases,
  transport: Transport,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): BrokerChecks {
  const { store: id, incarnation, initialMembers } = membership.self
  /** Undefined unless the member would bootstrap the same group. */
  const founderOf = (member: StoreId): string | undefined => {
    if (member === id) return incarnation
    const beacon = membership.peers.running.findLast(({ store }) => store === member)
    if (beacon === undefined) return undefined
    return beacon.initialMembers === initialMembers && !hasCluster(beacon) ? beacon.incarnation : undefined
  }
  return {
    verdict() {
      // The verdict is final, so the store does not bootstrap if that cluster stops responding.
      const { contacts } = membership
      const stores = contacts.find(({ members }) => members.length > 0)?.members ?? []
      if (contacts.length > 0) return checkRegistration({ stores }, id, incarnation)
      return isUncommitted(membership.self) ? undefined : { kind: 'join' }
    },
    async confirm(newMembers, quorum) {
      const pinged = pingedStores(transport)
      if (!(await releases.confirmSupported([...new Set([...newMembers, ...pinged])]))) return false
      if (!pinged.every((peer) => membership.peers.running.some(({ store }) => store === peer))) return false
      if (await findsCluster(membership, transport, clock, logger)) return false
      const founders = newMembers.flatMap((member) => founderOf(member) ?? [])
      if (founders.length < quorum || transport.state !== 'open' || !isUncommitted(membership.self)) return false
      await membership.recordFounders(founders)
      return true
    },
  }
}

/** For a store that is its own only initial member. */
export function loneFounderConditions(store: Store): Condition[] {
  if (store.map.map.stores.every(({ id, state }) => id === store.id || state === 'gone')) return []
  const detail =
    'without cluster.join, it would bootstrap a second cluster if it lost its data while the others are down'
  return [{ code: 'lone-founder', detail }]
}
