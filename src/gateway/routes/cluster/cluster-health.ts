/**
 * Summarises cluster health and recommends an action. Shared by `/admin/status`, `/health`, the console, the CLI and
 * the alert rules.
 */

import { PLACEMENT_SHARD, type Replica, type Shard, type ShardMap, type StoreId } from '../../../../shard-map/index.ts'
import type { FeedDocument, StatusDocument } from '../../documents/index.ts'

/** A store that is expected to be running. */
interface StoreAnswer {
  readonly id: StoreId
  /** Whether it responded to this query. */
  readonly answers: boolean
}

interface ClusterHealth {
  readonly ok: boolean
  readonly health: string
  /** The recommended action, or null if healthy. */
  readonly next: string | null
  /** Expected stores that are unreachable. */
  readonly missing: readonly StoreId[]
  readonly underReplicated: readonly number[]
}

const HEALTHY = 'healthy: every store answers and every shard has a leader'
const FEED_LAG_SECONDS_MAX = 60
const NAMED_MAX = 8
/** Advice for permanent quorum loss. */
const LOST_FOR_GOOD = 'If they are permanently lost, see docs/operations/recovery.md and run `flotilla recover plan`.'

/** `leaderless` holds shard ids, and may include the placement driver's. */
export function judgeCluster(
  map: ShardMap,
  stores: readonly StoreAnswer[],
  leaderless: readonly number[],
  isDriven: boolean,
): ClusterHealth {
  const missing = stores.flatMap(({ id, answers }) => (answers ? [] : [id]))
  const present = new Set(stores.flatMap(({ id, answers }) => (answers ? [id] : [])))
  const underReplicated = underReplicatedShards(map, present)
  const silent = leaderless.filter((id) => id !== PLACEMENT_SHARD)
  const short = underReplicated.filter((id) => !leaderless.includes(id))
  const troubles = [
    ...(missing.length === 0 ? [] : [`${listed(missing)} ${missing.length === 1 ? 'does' : 'do'} not answer`]),
    ...(silent.length === 0
      ? []
      : [`${leaderlessWords(silent, map.shards.length)} and can be neither written nor read safely`]),
    ...(short.length === 0 ? [] : [`${short.length} ${short.length === 1 ? 'shard lacks' : 'shards lack'} a replica`]),
    ...(isDriven ? [] : ['the placement driver does not answer']),
  ]
  const ok = troubles.length === 0
  return {
    ok,
    health: ok ? HEALTHY : `degraded: ${troubles.join('; ')}`,
    next: ok ? null : adviceFor(map, { missing, present, leaderless, short }),
    missing,
    underReplicated,
  }
}

/** Adds the feeds to a status. A feed that fails or lags degrades the cluster. */
export function withFeeds(status: StatusDocument, feeds: readonly FeedDocument[]): StatusDocument {
  if (feeds.length === 0) return status
  const problems = feeds.flatMap(({ name, error, lagSeconds }) => {
    if (error !== null) return [`the feed ${name} is failing (${error.message})`]
    return lagSeconds > FEED_LAG_SECONDS_MAX ? [`the feed ${name} has had a backlog for ${lagSeconds} s`] : []
  })
  if (problems.length === 0) return { ...status, feeds }
  const health = `${status.ok ? 'degraded:' : `${status.health};`} ${problems.join('; ')}`
  const next = status.next ?? "Check the broker's permissions and the feed's stream. The feed resumes by itself."
  return { ...status, ok: false, health, next, feeds }
}

function leaderlessWords(ids: readonly number[], total: number): string {
  if (ids.length === 1) return `shard ${ids[0]} has no leader`
  return `${ids.length === total ? `all ${total}` : `${ids.length} of ${total}`} shards (${ranges(ids)}) have no leader`
}

interface Troubles {
  readonly missing: readonly StoreId[]
  readonly present: ReadonlySet<StoreId>
  readonly leaderless: readonly number[]
  /** Available but under-replicated shards. */
  readonly short: readonly number[]
}

function adviceFor(map: ShardMap, { missing, present, leaderless, short }: Troubles): string {
  const [shard = PLACEMENT_SHARD] = leaderless
  const waiting = allShards(map).filter(({ id }) => leaderless.includes(id))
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
  if (leaderless.length > 0)
    return `An election takes a few seconds: look again. If it lasts, \`flotilla shard show ${shard}\` and the events of its stores say why.`
  if (missing.length > 0)
    return `Everything is served, with fewer copies. ${startAgain(listed(missing))} To replace a permanently lost store, join a new one under a new id, then \`flotilla store decommission ${missing[0]} -y\`.`
  if (short.length > 0)
    return `The placement driver adds the missing replicas if a store has space. \`flotilla operator ls\` shows progress, and \`flotilla explain ${short[0]}\` shows any obstacle.`
  return 'Reads and writes go on. Look again in a few seconds; if it lasts, see whether the stores that hold shard 1 reach each other.'
}

/** The shared advice for one or more unreachable stores. */
export function startAgain(stores: string): string {
  return `Start ${stores} again, with the existing data; the end of a store's log shows why it stopped.`
}

/** How many of the missing stores, chosen arbitrarily, guarantee this shard a majority. */
function storesEnough({ replicas }: Shard, missing: readonly StoreId[], present: ReadonlySet<StoreId>): number {
  const voters = replicas.filter(isVoter)
  const needed = Math.floor(voters.length / 2) + 1 - voters.filter(({ store }) => present.has(store)).length
  const others = missing.filter((store) => !voters.some((voter) => voter.store === store)).length
  return Math.min(missing.length, Math.max(1, needed) + others)
}

/** Every shard, the placement driver's own first. */
export function allShards(map: ShardMap): readonly Shard[] {
  return map.placement === undefined ? map.shards : [map.placement, ...map.shards]
}

/** Shards with fewer reachable voters than the largest voter set. The map does not record the replication factor. */
function underReplicatedShards(map: ShardMap, present: ReadonlySet<StoreId>): number[] {
  const shards = allShards(map)
  const wanted = Math.max(0, ...shards.map(({ replicas }) => replicas.filter(isVoter).length))
  return shards
    .filter(({ replicas }) => replicas.filter((each) => isVoter(each) && present.has(each.store)).length < wanted)
    .map(({ id }) => id)
}

function isVoter(replica: Replica): boolean {
  return replica.role === 'voter' || replica.role === 'incoming'
}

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
