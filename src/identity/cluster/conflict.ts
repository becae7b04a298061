/** Describes clusters that share a name. */
import { type Beacon, IdentityError, type ProcessInfo } from '../../protocol/index.ts'

const NAMED_MAX = 5

function clustersOf(beacons: readonly Beacon[]): Beacon[][] {
  const clusters = new Map<string, Beacon[]>()
  for (const beacon of beacons) clusters.set(beacon.identity, [...(clusters.get(beacon.identity) ?? []), beacon])
  return [...clusters.values()]
}

/** Returns the beacons of the cluster with the most stores. */
export function largestCluster(beacons: readonly Beacon[]): readonly Beacon[] {
  return clustersOf(beacons).sort((one, other) => other.length - one.length)[0] ?? []
}

export function describeConflict(name: string, own: readonly Beacon[], other: readonly Beacon[]): string {
  return `two clusters are named ${name}: ${describe(own)}, and ${describe(other)}`
}

export function conflictError(
  name: string,
  { directory }: ProcessInfo,
  self: Beacon,
  other: readonly Beacon[],
): IdentityError {
  const message =
    `${describeConflict(name, [self], other)}. Store ${self.store} is exiting, and keeps its data in ${directory}. ` +
    `To continue with this data, stop ${storesOf(other)}, move their directories aside, and start this store again; if it then lacks a quorum, run flotilla recover. ` +
    `To continue with the running cluster, move this directory aside, and start with cluster.join: true. If that cluster has had a store ${self.store}, use a new store.id, and then run flotilla store decommission ${self.store}. See docs/operations/cluster-identity.md`
  return new IdentityError('STORE_MISMATCH', message)
}

function describe(cluster: readonly Beacon[]): string {
  return `${cluster[0]?.identity || 'one without an identity yet'} on ${storesOf(cluster)}`
}

function storesOf(cluster: readonly Beacon[]): string {
  const stores = [...new Set(cluster.map(({ store }) => store))].sort()
  const more = stores.length > NAMED_MAX ? ` and ${stores.length - NAMED_MAX} more` : ''
  return stores.slice(0, NAMED_MAX).join(', ') + more
}
