/**
 * The health model: a pure function from the cluster's state to findings. `status`, `check`, `/health`, the console,
 * the metrics and the alert rules all render its result.
 */

import { PLACEMENT_SHARD, type Replica, type Shard, type ShardId, type StoreId } from '../../../shard-map/index.ts'
import { isBelowReserve } from '../../base/index.ts'
import type { Condition, ConsistencyDocument, SettingDifference } from '../../protocol/index.ts'
import type { FeedDocument, FindingDocument, MovementDocument, StatusDocument } from '../documents/index.ts'
import { backupFindings } from './backups.ts'
import { allShards, type ClusterState, isVoter, majorityOf, type StoreState } from './cluster-state.ts'
import { finding } from './findings.ts'
import { labelFindings } from './labels.ts'
import { stopAndRecover } from './recovery-advice.ts'

const HEALTHY = 'healthy: every store answers and every shard has a leader'
const NAMED_MAX = 8

const REBUILD_BLOCKED =
  'A replica cannot be rebuilt while its shard has no leader. If that lasts, run `flotilla recover plan`.'
const FEED_LAG_SECONDS_MAX = 60
/** Beyond the supported 200 ms with a margin: leases then have gaps, and snapshots and TTLs start to fail. */
const RTT_MS_MAX = 300
const SUMMARISED_MAX = 5

/** Advice for permanent quorum loss. */
const LOST_FOR_GOOD = 'If they are permanently lost, see docs/operations/recovery.md and run `flotilla recover plan`.'

/** With fewer zones or voters, no placement survives the loss of every zone. */
const SPREAD_MIN = 3

export function evaluateHealth(state: ClusterState) {
  const outdated = outdatedFindings(state)
  // An outdated store responds to queries, but takes no part in Raft.
  const ignored = new Set(outdated.map(({ subject }) => subject))
  const effective = {
    ...state,
    stores: state.stores.map((store) => (ignored.has(store.id) ? { ...store, answers: false } : store)),
  }
  const { findings: availability, missing, underReplicated } = availabilityOf(effective, ignored)
  const isolation = isolationOf(state)
  const leaderless = new Set(state.leaderless)
  const format = formatOf(state)
  const findings = [
    ...consistencyFindings(state.consistency),
    ...outdated,
    ...(isolation === undefined ? [...availability, ...zoneFindings(state), ...networkFindings(state)] : [isolation]),
    ...state.stores.flatMap((store) => storeFindings(store, leaderless)),
    ...conditionFindings(state.observer, leaderless),
    ...(state.movements ?? []).flatMap(decommissionFindings),
    ...state.backups.flatMap(backupFindings),
    ...state.feeds.flatMap(feedFindings),
    ...tokenFindings(state),
    ...labelFindings(state),
    ...(state.driver?.differingSettings ?? []).map(settingFinding),
    ...formatFindings(format?.pending),
  ]
  return {
    ...summarise(findings),
    findings,
    ...(isolation === undefined ? { tolerance: toleranceOf(effective) } : { isolated: true }),
    ...(format && { format }),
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

/** One finding for each outdated store, however many stores report it. */
function outdatedFindings({ stores }: ClusterState): FindingDocument[] {
  const details = new Map<StoreId, string>()
  for (const { code, peer, detail } of stores.flatMap(({ conditions }) => conditions))
    if (code === 'store-outdated' && peer !== undefined) details.set(peer, detail)
  return [...details].map(([store, detail]) => finding('store-outdated', store, detail))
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
  return conditions.flatMap(({ code, detail, shards = [] }) => {
    if (code === 'store-outdated') return []
    const isBlocked = code === 'replica-corrupt' && shards.some((shard) => leaderless.has(shard))
    return finding(code, id, `${id}: ${detail}`, isBlocked ? REBUILD_BLOCKED : undefined)
  })
}

/** Formats a list for a finding, which stays short however large the cluster is. */
function listed(names: readonly string[]): string {
  const shown = names.slice(0, NAMED_MAX)
  const rest = names.length - shown.length
  if (rest > 0) return `${shown.join(', ')} and ${rest} more`
  return shown.length < 2 ? shown.join() : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}`
}

/** `2-9, 12`. */
function ranges(ids: readonly number[]): string {
  const runs: { readonly first: number; last: number }[] = []
  for (const id of [...ids].sort((left, right) => left - right)) {
    const run = runs.at(-1)
    if (run !== undefined && run.last + 1 === id) run.last = id
    else runs.push({ first: id, last: id })
  }
  const shown = runs.slice(0, NAMED_MAX).map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`))
  return runs.length > shown.length ? `${shown.join(', ')} and more` : shown.join(', ')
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

/** A store that is down or has no gateway reports no policy, and counts for neither side. */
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

type FormatDocument = NonNullable<StatusDocument['format']>

/** Derived from the stores' own reports, because the driver may be the store that lacks the format. */
function formatOf({ stores, driver }: ClusterState): FormatDocument | undefined {
  const reports = stores.flatMap(({ formats }) => formats ?? [])
  // Without the driver, a restarted store may not know the cluster's settings.
  if (driver === undefined || reports.length === 0) return undefined
  const inUse = Math.max(...reports.map((report) => report.inUse))
  const format = Math.max(...reports.map(({ reads }) => reads))
  if (format <= inUse) return { inUse }
  const lacking = stores.filter(({ answers, formats }) => !answers || (formats?.reads ?? 0) < format)
  return { inUse, pending: { format, waitsFor: lacking.map(({ id }) => id) } }
}

function formatFindings(pending: FormatDocument['pending']): FindingDocument[] {
  if (pending === undefined || pending.waitsFor.length === 0) return []
  const { format, waitsFor } = pending
  return [
    finding(
      'format-pending',
      waitsFor.join(),
      `cluster format ${format} is pending, and waits for ${listed(waitsFor)}`,
    ),
  ]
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

interface Availability {
  readonly findings: readonly FindingDocument[]
  readonly missing: readonly StoreId[]
  readonly underReplicated: readonly ShardId[]
}

/** The findings about unreachable stores, leaders and replica counts. `outdated` stores have their own finding. */
function availabilityOf(state: ClusterState, outdated: ReadonlySet<StoreId>): Availability {
  const { map, stores, leaderless, driver } = state
  const missing = stores.filter(({ answers }) => !answers).map(({ id }) => id)
  const present = new Set(stores.filter(({ answers }) => answers).map(({ id }) => id))
  const shards = allShards(map)
  // Without the driver, the largest voter set is the best estimate.
  const target =
    driver?.replicas ?? shards.reduce((most, { replicas }) => Math.max(most, replicas.filter(isVoter).length), 0)
  const underReplicated = shards
    .filter(({ replicas }) => replicas.filter((each) => isVoter(each) && present.has(each.store)).length < target)
    .map(({ id }) => id)
  const withoutLeader = new Set(leaderless)
  const waiting = shards.filter(({ id }) => withoutLeader.has(id))
  const outage = waiting.length === 0 ? undefined : outageAdvice(state, waiting, missing, present)
  const unserved = leaderless.filter((id) => id !== PLACEMENT_SHARD)
  const short = underReplicated.filter((id) => !withoutLeader.has(id))
  const findings: FindingDocument[] = []
  const silent = missing.filter((id) => !outdated.has(id))
  if (silent.length > 0) findings.push(unreachable(silent, outage, short.length > 0))
  if (unserved.length > 0) {
    const message = `${leaderlessWords(unserved, map.shards.length)} and can be neither written nor read safely`
    findings.push(finding('shard-leaderless', 'shards', message, outage))
  }
  if (short.length > 0) findings.push(lacksReplicas(short, stores.length >= target))
  if (driver === undefined)
    findings.push(finding('driver-unreachable', 'placement', 'the placement driver does not answer', outage))
  return { findings, missing, underReplicated }
}

function unreachable(missing: readonly StoreId[], outage: string | undefined, lacksCopies: boolean): FindingDocument {
  return finding(
    'store-unreachable',
    missing.join(),
    `${listed(missing)} ${missing.length === 1 ? 'does' : 'do'} not answer`,
    outage ??
      `Everything is served${lacksCopies ? ', with fewer copies' : ''}. ${startAgain(listed(missing))} To replace a permanently lost store, join a new one under a new id, then \`flotilla store decommission ${missing[0]} -y\`.`,
  )
}

function lacksReplicas(short: readonly ShardId[], hasEnoughStores: boolean): FindingDocument {
  const message = `${short.length} ${short.length === 1 ? 'shard lacks' : 'shards lack'} a replica`
  const advice = `The placement driver adds the missing replicas if a store has space. \`flotilla operator ls\` shows progress, and \`flotilla explain ${short[0]}\` shows any obstacle.`
  return finding('under-replicated', 'shards', message, hasEnoughStores ? advice : undefined)
}

function leaderlessWords(ids: readonly number[], total: number): string {
  if (ids.length === 1) return `shard ${ids[0]} has no leader`
  return `${ids.length === total ? `all ${total}` : `${ids.length} of ${total}`} shards (${ranges(ids)}) have no leader`
}

function outageAdvice(
  state: ClusterState,
  waiting: readonly Shard[],
  missing: readonly StoreId[],
  present: ReadonlySet<StoreId>,
): string {
  const wanted = missing.filter((store) =>
    waiting.some(({ replicas }) => replicas.some((each) => isVoter(each) && each.store === store)),
  )
  if (wanted.length > 0) {
    const enough = Math.max(...waiting.map((each) => storesEnough(each, wanted, present)))
    const rest =
      enough < wanted.length
        ? ` ${enough === 1 ? 'Any one of them is' : `Any ${enough} of them are`} enough for every shard to be served.`
        : ''
    return `${startAgain(listed(wanted))}${rest} ${LOST_FOR_GOOD}`
  }
  return (
    corruptionAdvice(state, waiting) ??
    `An election takes a few seconds: look again. If it lasts, \`flotilla shard show ${waiting[0]?.id}\` and the events of its stores say why.`
  )
}

/** Returns undefined unless corrupt or rolled-back replicas prevent an election. */
function corruptionAdvice({ map, stores }: ClusterState, waiting: readonly Shard[]): string | undefined {
  const corrupt = new Map(
    stores.map(({ id, conditions }) => [
      id,
      new Set(conditions.find(({ code }) => code === 'replica-corrupt')?.shards),
    ]),
  )
  const isUsable = (store: StoreId, shard: ShardId): boolean => corrupt.get(store)?.has(shard) !== true
  const blocking = waiting.flatMap(({ id, replicas }) => {
    const voters = replicas.filter(isVoter).map(({ store }) => store)
    const unusable = voters.filter((store) => !isUsable(store, id))
    return voters.length - unusable.length < majorityOf(voters.length) ? unusable : []
  })
  const ids = [...new Set(blocking)].sort()
  if (ids.length === 0) return undefined
  const canSpareThem = allShards(map).every(({ id, replicas }) => {
    const usable = replicas.filter(({ store }) => isUsable(store, id))
    return usable.length > 0 && usable.every(({ store }) => !ids.includes(store))
  })
  if (canSpareThem) return stopAndRecover(ids)
  return `Rolled-back or corrupt replicas on ${listed(ids)} leave no quorum. See docs/operations/recovery.md and run \`flotilla recover plan\`.`
}

function startAgain(stores: string): string {
  return `Start ${stores} again, with the existing data; the end of a store's log shows why it stopped.`
}

/** How many of the missing stores, chosen arbitrarily, guarantee this shard a majority. */
function storesEnough({ replicas }: Shard, missing: readonly StoreId[], present: ReadonlySet<StoreId>): number {
  const voters = replicas.filter(isVoter)
  const needed = Math.floor(voters.length / 2) + 1 - voters.filter(({ store }) => present.has(store)).length
  const others = missing.filter((store) => !voters.some((voter) => voter.store === store)).length
  return Math.min(missing.length, Math.max(1, needed) + others)
}

type Stores = ReadonlyMap<StoreId, StoreState>

/** Determines which further failures every shard would survive, from the replicas that work now. */
function toleranceOf(state: ClusterState): NonNullable<StatusDocument['tolerance']> {
  const byId: Stores = new Map(state.stores.map((store) => [store.id, store]))
  const shards = allShards(state.map)
  const isServing = shards.length > 0 && state.leaderless.length === 0
  let stores = isServing ? Number.POSITIVE_INFINITY : 0
  let zone = isServing
  for (const shard of shards) {
    for (const voters of configurationsOf(shard)) {
      const working = voters.filter(({ store }) => isWorking(byId.get(store), shard))
      const spare = working.length - majorityOf(voters.length)
      // A store without a zone could be in any.
      const unlabelled = working.filter(({ store }) => byId.get(store)?.labels.zone === undefined).length
      stores = Math.max(0, Math.min(stores, spare))
      zone &&= mostInOneZone(working, byId) + unlabelled <= spare
    }
  }
  const anyStores = stores === 1 ? 'any one store' : `any ${stores} stores`
  const hasZones = state.stores.some(({ labels }) => labels.zone !== undefined)
  let summary = `tolerates the loss of ${anyStores}${hasZones ? ', but not of a zone' : ''}`
  if (zone) summary = `tolerates the loss of any one zone${stores > 1 ? `, or of ${anyStores}` : ''}`
  if ((state.consistency?.findings ?? []).length > 0)
    summary += '; however, a loss could discard the only right copy of a shard'
  return { stores, zone, summary: stores === 0 ? 'does not tolerate the loss of a store' : summary }
}

/** Reports shards that one zone could take down, although there are enough zones to prevent that. */
function zoneFindings({ map, stores }: ClusterState): FindingDocument[] {
  const byId: Stores = new Map(stores.map((store) => [store.id, store]))
  if (new Set(stores.flatMap(({ labels }) => labels.zone ?? [])).size < SPREAD_MIN) return []
  const ids = allShards(map).flatMap(({ id, replicas }) => {
    const voters = replicas.filter(isVoter)
    return voters.length >= SPREAD_MIN && mostInOneZone(voters, byId) >= majorityOf(voters.length) ? [id] : []
  })
  if (ids.length === 0) return []
  const who = ids.length === 1 ? `shard ${ids[0]} has its` : `${ids.length} shards (${ranges(ids)}) have their`
  const general = finding('zone-majority', 'shards', `${who} majority in one zone`)
  return [{ ...general, advice: `${general.advice} \`flotilla explain ${ids[0]}\` shows any obstacle.` }]
}

/** During a joint configuration, both voter sets need a majority. */
function configurationsOf({ replicas }: Shard): readonly (readonly Replica[])[] {
  return [replicas.filter(isVoter), replicas.filter(({ role }) => role !== 'learner' && role !== 'incoming')]
}

function isWorking(store: StoreState | undefined, { id }: Shard): boolean {
  if (store?.answers !== true) return false
  return !store.conditions.some(({ code, shards }) => code === 'disk-stalled' || shards?.includes(id) === true)
}

function mostInOneZone(replicas: readonly Replica[], stores: Stores): number {
  const zones = replicas.flatMap(({ store }) => stores.get(store)?.labels.zone ?? [])
  return Math.max(0, ...zones.map((zone) => zones.filter((other) => other === zone).length))
}

/** Reports the shards whose replicas are known to differ. */
function consistencyFindings(consistency: ConsistencyDocument | undefined): FindingDocument[] {
  const shards = (consistency?.findings ?? []).map(({ shard, groups, replaced }) => {
    const stores = groups.map((group) => group.join(', ')).join(' | ')
    return `shard ${shard} (${stores}${replaced.length === 0 ? '' : `; no longer on ${listed(replaced)}`})`
  })
  return shards.length === 0 ? [] : [finding('replicas-differ', 'shards', `the replicas of ${listed(shards)} differ`)]
}
