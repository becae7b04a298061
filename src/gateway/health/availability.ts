/** The findings about unreachable stores, leaders and replica counts. */
import { PLACEMENT_SHARD, type Shard, type ShardId, type StoreId } from '../../../shard-map/index.ts'
import type { FindingDocument } from '../documents/index.ts'
import { allShards, type ClusterState, isVoter, majorityOf } from './cluster-state.ts'
import { finding } from './findings.ts'
import { listed, ranges } from './phrases.ts'
import { stopAndRecover } from './recovery-advice.ts'

/** Advice for permanent quorum loss. */
const LOST_FOR_GOOD = 'If they are permanently lost, see docs/operations/recovery.md and run `flotilla recover plan`.'

interface Availability {
  readonly findings: readonly FindingDocument[]
  readonly missing: readonly StoreId[]
  readonly underReplicated: readonly ShardId[]
}

export function availabilityOf(state: ClusterState): Availability {
  const { map, stores, leaderless, driver } = state
  const missing = stores.filter(({ answers }) => !answers).map(({ id }) => id)
  const present = new Set(stores.filter(({ answers }) => answers).map(({ id }) => id))
  const shards = allShards(map)
  // Without the driver, or with an older one, the largest voter set is the best estimate.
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
  if (missing.length > 0) findings.push(unreachable(missing, outage, short.length > 0))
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
