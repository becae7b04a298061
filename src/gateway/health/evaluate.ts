/**
 * The health model: a pure function from the cluster's state to findings. `status`, `check`, `/health`, the console,
 * the metrics and the alert rules all render its result.
 */
import { isBelowReserve } from '../../base/index.ts'
import type { Condition, SettingDifference } from '../../protocol/index.ts'
import type { FeedDocument, FindingDocument, MovementDocument } from '../documents/index.ts'
import { availabilityOf } from './availability.ts'
import { backupFindings } from './backups.ts'
import type { ClusterState, StoreState } from './cluster-state.ts'
import { consistencyFindings } from './consistency.ts'
import { finding } from './findings.ts'
import { labelFindings } from './labels.ts'
import { listed } from './phrases.ts'
import { toleranceOf, zoneFindings } from './tolerance.ts'

const HEALTHY = 'healthy: every store answers and every shard has a leader'
const REBUILD_BLOCKED =
  'A replica cannot be rebuilt while its shard has no leader. If that lasts, run `flotilla recover plan`.'
const FEED_LAG_SECONDS_MAX = 60
/** Beyond the supported 200 ms with a margin: leases then have gaps, and snapshots and TTLs start to fail. */
const RTT_MS_MAX = 300
const SUMMARISED_MAX = 5

export function evaluateHealth(state: ClusterState) {
  const { findings: availability, missing, underReplicated } = availabilityOf(state)
  const isolation = isolationOf(state)
  const leaderless = new Set(state.leaderless)
  const findings = [
    ...consistencyFindings(state.consistency),
    ...(isolation === undefined ? [...availability, ...zoneFindings(state), ...networkFindings(state)] : [isolation]),
    ...state.stores.flatMap((store) => storeFindings(store, leaderless)),
    ...conditionFindings(state.observer, leaderless),
    ...(state.movements ?? []).flatMap(decommissionFindings),
    ...state.backups.flatMap(backupFindings),
    ...state.feeds.flatMap(feedFindings),
    ...tokenFindings(state),
    ...labelFindings(state),
    ...(state.driver?.differingSettings ?? []).map(settingFinding),
  ]
  return {
    ...summarise(findings),
    findings,
    ...(isolation === undefined ? { tolerance: toleranceOf(state) } : { isolated: true }),
    missing,
    underReplicated,
  }
}

export function summarise(findings: readonly FindingDocument[]) {
  const state = findings.some(({ code }) => code === 'isolated') ? 'isolated' : 'degraded'
  const problems = findings.filter(({ severity }) => severity !== 'info')
  const messages = problems.slice(0, SUMMARISED_MAX).map(({ message }) => message)
  if (problems.length > SUMMARISED_MAX) messages.push(`and ${problems.length - SUMMARISED_MAX} more`)
  const worst = problems.find(({ severity }) => severity === 'critical') ?? problems[0]
  return {
    health: worst === undefined ? HEALTHY : `${state}: ${messages.join('; ')}`,
    ok: worst === undefined,
    next: worst?.advice ?? null,
  }
}

function isolationOf({
  observer: { id, hasStore, network },
  driver,
  stores,
}: ClusterState): FindingDocument | undefined {
  const others = stores.filter((store) => store.id !== id)
  const isAlone = driver === undefined && others.length > 0 && others.every(({ answers }) => !answers)
  // A process that still reaches the only broker is not the one that is cut off.
  if (!isAlone || network === undefined || (network.broker !== null && network.brokers <= 1)) return undefined
  const who = hasStore ? `store ${id}` : 'this gateway'
  return finding(
    'isolated',
    id,
    `${who} reaches ${network.broker === null ? 'no broker' : 'no other store'}; the rest of the cluster may be healthy`,
  )
}

function storeFindings(store: StoreState, leaderless: ReadonlySet<number>): FindingDocument[] {
  const { id, disk } = store
  const findings = conditionFindings(store, leaderless)
  if (disk !== null && isBelowReserve(disk.state))
    findings.push(finding('disk-full', id, `${id}: the disk has reached its reserve`))
  return findings
}

function conditionFindings(
  {
    id,
    conditions,
  }: {
    readonly id: string
    readonly conditions: readonly Condition[]
  },
  leaderless: ReadonlySet<number>,
): FindingDocument[] {
  return conditions.map(({ code, detail, shards = [] }) => {
    const isBlocked = code === 'replica-corrupt' && shards.some((shard) => leaderless.has(shard))
    return finding(code, id, `${id}: ${detail}`, isBlocked ? REBUILD_BLOCKED : undefined)
  })
}

function networkFindings({ network }: ClusterState): FindingDocument[] {
  const responding = new Set(network.map(({ store }) => store))
  return network.flatMap(({ store, peers }) => {
    const findings: FindingDocument[] = []
    if (peers.some(({ rttMs }) => rttMs !== null && rttMs > RTT_MS_MAX))
      findings.push(
        finding('slow-network', store, `a round trip from store ${store} to a peer takes more than ${RTT_MS_MAX} ms`),
      )
    const cut = peers.filter((peer) => !peer.reachable && responding.has(peer.store)).map((peer) => peer.store)
    if (cut.length > 0) findings.push(finding('peer-unreachable', store, `${store} does not reach ${listed(cut)}`))
    return findings
  })
}

/** Stores of earlier releases report no policy, and count for neither side. */
function tokenFindings({ stores, observer }: ClusterState): FindingDocument[] {
  const gateways = observer.hasStore ? stores : [...stores, observer]
  const guarded = gateways.find(({ tokenPolicy }) => tokenPolicy === 'required')
  if (guarded === undefined) return []
  return gateways.flatMap(({ id, tokenPolicy }) => {
    if (tokenPolicy === undefined || tokenPolicy === 'required') return []
    const message = `${id} serves clients without a token, although ${guarded.id} requires one`
    return finding(tokenPolicy === 'missing' ? 'tokens-missing' : 'tokens-waived', id, message)
  })
}

function settingFinding({ name, stores }: SettingDifference): FindingDocument {
  return finding('settings-differ', name, `${name} in the configuration of ${listed(stores)} is not the value in force`)
}

function decommissionFindings({ store, obstacle, running }: MovementDocument): FindingDocument[] {
  if (store === undefined || obstacle === null || running > 0) return []
  return [finding('decommission-blocked', store, `the decommission of ${store} is blocked (${obstacle})`)]
}

function feedFindings({ name, error, lagSeconds }: FeedDocument): FindingDocument[] {
  if (error !== null) return [finding('feed-failing', name, `the feed ${name} is failing (${error.message})`)]
  if (lagSeconds <= FEED_LAG_SECONDS_MAX) return []
  return [finding('feed-lagging', name, `the feed ${name} has had a backlog for ${lagSeconds} s`)]
}
