/**
 * Collects what the operating routes show, through the router. Every query has a time limit, because these routes are
 * needed most when parts of the cluster do not answer: the response then has gaps instead of failing.
 */

import type { Shard, ShardMap, StoreInfo } from '../../../../shard-map/index.ts'
import { isError, sleep } from '../../../base/index.ts'
import type { ConsistencyDocument, PlacementStatus, ShardDescription } from '../../../protocol/index.ts'
import type { CallOptions, ShardLeadership } from '../../../router/index.ts'
import type { OperatorsDocument, StatusDocument, StoreDocument, StoreNetworkDocument } from '../../documents/index.ts'
import { fetchBackups } from '../../health/backups.ts'
import { allShards, type ClusterState, type StoreState } from '../../health/cluster-state.ts'
import { leaderZoneIn } from '../../health/labels.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { GatewayOptions } from '../../options.ts'
import { queryStores } from '../diagnostics/fan-out.ts'
import { isExpected, statusShape, storeShape } from './cluster-shapes.ts'

/** After this timeout, a store is described from what other stores know. */
const PART_TIMEOUT_MS = 2000
/** Used after the placement driver has timed out, since more stores are then likely to be down. */
const DEGRADED_TIMEOUT_MS = 1000
/** For a store without recent heartbeats. It is still queried, because it may have just returned. */
const SUSPECT_TIMEOUT_MS = 250

/** Shorter than an election after a store failure. */
const MOMENT_MS = 500
const ATTEMPTS_MAX = 4
const RETRY_MS = 100

/** The part of an exchange that these queries need. Metrics also run them in the background. */
type Inquiry = Pick<Exchange, 'services' | 'remainingMs' | 'signal'>

export interface ClusterSurvey {
  readonly map: ShardMap
  readonly placement: PlacementStatus | undefined
}

export async function surveyCluster(exchange: Inquiry): Promise<ClusterSurvey> {
  const { admin } = exchange.services.router
  const placement = await unlessUnreachable(admin.placementStatus(partOptions(exchange)))
  return { map: placement?.map ?? (await admin.map({ ...wholeOptions(exchange), allowsCached: true })), placement }
}

export async function surveyStore(exchange: Inquiry, survey: ClusterSurvey, info: StoreInfo): Promise<StoreDocument> {
  return (await queryStore(exchange, survey, info)).document
}

async function queryStore(
  exchange: Inquiry,
  { map, placement }: ClusterSurvey,
  info: StoreInfo,
): Promise<{ readonly document: StoreDocument } & Pick<StoreState, 'conditions' | 'tokenPolicy' | 'formats'>> {
  const reported = placement?.stores.find((store) => store.id === info.id)
  // Querying these stores would only wait for the timeout.
  const isSilent = info.state === 'gone' || info.state === 'registered' || reported?.liveness === 'down'
  const timeoutMs = reported?.liveness === 'suspect' ? SUSPECT_TIMEOUT_MS : timeoutOf(placement)
  const description = isSilent
    ? undefined
    : await unlessUnreachable(exchange.services.router.admin.describeStore(info.id, partOptions(exchange, timeoutMs)))
  const { conditions = [], tokenPolicy, formats } = description ?? {}
  return { document: storeShape(info, map, reported, description), conditions, tokenPolicy, formats }
}

export function surveyStores(exchange: Inquiry, survey: ClusterSurvey): Promise<StoreDocument[]> {
  return Promise.all(survey.map.stores.map((info) => surveyStore(exchange, survey, info)))
}

export async function surveyStatus(exchange: Inquiry, options: GatewayOptions): Promise<StatusDocument> {
  const survey = await surveyCluster(exchange)
  const [queried, shards, listed, compared, backups = []] = await Promise.all([
    Promise.all(survey.map.stores.map((info) => queryStore(exchange, survey, info))),
    findSettledLeaders(exchange, allShards(survey.map), timeoutOf(survey.placement)),
    survey.placement === undefined
      ? undefined
      : unlessUnreachable(exchange.services.router.admin.operate({ what: 'list-operators' }, partOptions(exchange))),
    survey.placement === undefined
      ? undefined
      : unlessUnreachable(exchange.services.router.admin.operate({ what: 'show-consistency' }, partOptions(exchange))),
    // The status must be available even if the shard with these keys is damaged.
    fetchBackups(exchange.services.router, survey.map, partOptions(exchange, DEGRADED_TIMEOUT_MS)).catch(
      () => undefined,
    ),
  ])
  const stores = queried.map(({ document, ...reported }) => ({ ...document, ...reported }))
  const { operators = [], movements } = (listed ?? {}) as Partial<OperatorsDocument>
  const running = listed === undefined ? undefined : operators.filter(({ state }) => state === 'running').length
  const network = options.network?.()
  const state: ClusterState = {
    map: survey.map,
    stores: stores.filter(isExpected),
    leaderless: shards.filter(({ leader }) => leader === undefined).map(({ shard }) => shard.id),
    // Without the driver's findings, the cluster must not be reported as healthy.
    driver: compared === undefined ? undefined : survey.placement,
    consistency: compared as ConsistencyDocument | undefined,
    leaderZone: leaderZoneIn(options.settings?.show(options.settings.cache)),
    network: network === undefined ? [] : await surveyNetwork(exchange, stores, network),
    movements,
    backups,
    feeds: options.feeds?.() ?? [],
    observer: {
      id: options.storeId,
      hasStore: options.hasStore !== false,
      network,
      conditions: options.conditions?.() ?? [],
      tokenPolicy: exchange.services.tokenPolicy(),
    },
  }
  return statusShape(options.version, state, stores, shards, survey.placement, running)
}

/**
 * The broker and the peers of each store that responds. `own` is the report of this process. A store remembers a silent
 * peer for minutes, so peers that have been decommissioned or forgotten are omitted.
 */
async function surveyNetwork(
  exchange: Inquiry,
  stores: readonly StoreDocument[],
  own: object,
): Promise<StoreNetworkDocument[]> {
  const replies = await Promise.all(
    stores
      .filter(({ answers }) => answers)
      .map(({ id }) => queryStores(exchange, async () => own, 'network', null, id)),
  )
  const expected = new Set(stores.filter(isExpected).map(({ id }) => id))
  return replies
    .flatMap(({ answers }) => answers.map(({ store, document }) => ({ store, ...document }) as StoreNetworkDocument))
    .map((report) => ({ ...report, peers: report.peers.filter((peer) => peer.reachable || expected.has(peer.store)) }))
}

/** Retries shards that have only just lost their leader, so that a leadership transfer is not reported as an outage. */
async function findSettledLeaders(
  exchange: Inquiry,
  shards: readonly Shard[],
  timeoutMs: number,
): Promise<readonly ShardLeadership[]> {
  const { router, clock } = exchange.services
  const found = new Map<number, ShardLeadership>()
  let open = shards
  for (let attempt = 0; attempt < ATTEMPTS_MAX && open.length > 0; attempt++) {
    if (attempt > 0) await sleep(clock, RETRY_MS)
    const described = await router.admin.findLeaders(open, partOptions(exchange, timeoutMs))
    for (const each of described) found.set(each.shard.id, each)
    open = described.flatMap(({ leader, lastKnown, shard }) =>
      leader === undefined && lastKnown !== undefined && lastKnown.leaderlessMs < MOMENT_MS ? [shard] : [],
    )
  }
  return [...found.values()]
}

export async function fetchMap(exchange: Inquiry): Promise<ShardMap> {
  return exchange.services.router.admin.map(wholeOptions(exchange))
}

export function describeShards(
  exchange: Inquiry,
  shards: readonly ShardMap['shards'][number][],
): Promise<ShardDescription[]> {
  return exchange.services.router.admin.describeShards(shards, wholeOptions(exchange))
}

function timeoutOf(placement: PlacementStatus | undefined): number {
  return placement === undefined ? DEGRADED_TIMEOUT_MS : PART_TIMEOUT_MS
}

function wholeOptions(exchange: Inquiry): CallOptions {
  return { timeoutMs: exchange.remainingMs, signal: exchange.signal }
}

function partOptions(exchange: Inquiry, timeoutMs = PART_TIMEOUT_MS): CallOptions {
  return { timeoutMs: Math.min(timeoutMs, exchange.remainingMs), signal: exchange.signal }
}

/** Maps timeouts and unavailability to undefined, and rethrows other errors. */
async function unlessUnreachable<T>(response: Promise<T>): Promise<T | undefined> {
  try {
    return await response
  } catch (error) {
    if (isUnreachable(error)) return undefined
    throw error
  }
}

const UNREACHABLE: readonly string[] = [
  'TIMEOUT',
  'NO_LEADER',
  'QUORUM_LOST',
  'UNAVAILABLE',
  'NOT_READY',
  'DRAINING',
  'OVERLOADED',
]

function isUnreachable(error: unknown): boolean {
  return isError(error) && 'code' in error && UNREACHABLE.includes(String(error.code))
}
