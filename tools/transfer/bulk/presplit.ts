/**
 * Pre-splits and scatters the target of a bulk load. Empty shards move almost for free, whereas loaded ones would first
 * fill the same few stores and then be copied.
 */

import { type Key, PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { sleep, weightOf } from '../../../src/base/index.ts'
import type { OperatorDocument, SettingDocument, StoreDocument } from '../../../src/gateway/documents/index.ts'
import { CliError, EXIT, type HttpClient, parseResponse, type Session, write } from '../../cli/index.ts'
import { boundsOfShard, dataShards, type ShardRange } from '../../cli/shard-ranges.ts'
import { jsonKeyOf } from '../keys.ts'
import { inParallel } from './parallel.ts'

/** The data planned for each shard: below the default size for a split, and well above that for a merge. */
export const SHARD_BYTES = 72 * 1024 * 1024
/** Larger shards are not worth moving before the load. */
const EMPTY_BYTES_MAX = 1024 * 1024
const CONCURRENCY = 8
const WAIT_MS = 30_000
/** Consecutive rounds without progress. The schedulers also act on the new shards, so operators may conflict. */
const FAILED_ROUNDS_MAX = 4
const RETRY_MS = 500
/** As for the balancer, two stores of a copyset share more than this fraction of their shards. */
const SHARED_MIN = 0.4

/** `splitAndScatter` as an optimisation: a failure causes a warning, and it does nothing without the `admin` role. */
export async function presplit(session: Session, cuts: readonly Key[], interrupted = (): void => {}): Promise<void> {
  if (cuts.length === 0) return
  try {
    await splitAndScatter(session, cuts, interrupted)
  } catch (error) {
    if (!(error instanceof CliError) || error.exitCode === EXIT.interrupted) throw error
    if (error.code === 'PERMISSION_DENIED') return
    await write(session.context.stderr, `warning: the shards were not fully split and scattered: ${error.message}\n`)
  }
}

interface ScatterStore {
  readonly id: string
  readonly labels: Readonly<Record<string, string>>
  /** False if the store may not receive replicas or leaders. */
  readonly isAccepting: boolean
}

interface ScatterShard {
  readonly id: number
  readonly voters: readonly string[]
  /** A move to one of these stores would promote its learner. */
  readonly learners: readonly string[]
}

interface Placement {
  readonly shard: number
  readonly moves: readonly { readonly from: string; readonly to: string }[]
  /** Undefined if none of the shard's stores may receive leaders. */
  readonly leader: string | undefined
}

/** Whether two stores belong to the same copyset. */
type ClosePeers = (a: string, b: string) => boolean

function closePeers(shards: readonly ScatterShard[]): ClosePeers {
  const counts = new Map<string, Map<string, number>>()
  const shared = (a: string, b: string): number => counts.get(a)?.get(b) ?? 0
  for (const { voters } of shards)
    for (const a of voters) for (const b of voters) counts.set(a, (counts.get(a) ?? new Map()).set(b, shared(a, b) + 1))
  return (a, b) => shared(a, b) > SHARED_MIN * Math.max(shared(a, a), shared(b, b))
}

/**
 * Plans how to spread the shards that are about to be loaded evenly over the stores.
 *
 * `stores` must include all voters. Replicas leave the stores that accept none where possible, but a move never weakens
 * the isolation of a shard. Among equally full stores, a shard's replicas go to the same copyset.
 */
export function planScatter(
  shards: readonly ScatterShard[],
  stores: readonly ScatterStore[],
  areClose: ClosePeers,
  leaderZone?: string,
): Placement[] {
  const loads = stores.map((store) => ({
    ...store,
    weight: store.isAccepting ? weightOf(store.labels) : 0,
    replicas: 0,
    leaders: 0,
  }))
  type Load = (typeof loads)[number]
  // The first candidate wins a tie. A store of weight 0 is infinitely full.
  const emptiest = (candidates: readonly Load[], count: 'replicas' | 'leaders'): Load =>
    candidates.reduce((best, each) => ((each[count] + 1) / each.weight < (best[count] + 1) / best.weight ? each : best))
  return shards.map(({ id, voters, learners }) => {
    // Stores of weight 0 have the first choice of a target.
    const placed = loads
      .filter((store) => voters.includes(store.id))
      .sort((a, b) => Math.sign(a.weight) - Math.sign(b.weight))
    const moves: Placement['moves'][number][] = []
    for (const [position, from] of placed.entries()) {
      const free = loads.filter(
        (to) => to.weight > 0 && !placed.includes(to) && !voters.includes(to.id) && !learners.includes(to.id),
      )
      const chosen = placed.slice(0, position)
      const affinity = (store: Load): number => chosen.filter((peer) => areClose(peer.id, store.id)).length
      const candidates = [from, ...free.filter((each) => keepsIsolation(from, each, placed))]
      candidates.sort((a, b) => affinity(b) - affinity(a))
      const to = emptiest(candidates, 'replicas')
      if (to !== from) moves.push({ from: from.id, to: to.id })
      placed[position] = to
      to.replicas++
    }
    const eligible = placed.filter(({ weight }) => weight > 0)
    if (eligible.length === 0) return { shard: id, moves, leader: undefined }
    const preferred = eligible.filter(({ labels }) => leaderZone !== undefined && labels.zone === leaderZone)
    const leader = emptiest(preferred.length > 0 ? preferred : eligible, 'leaders')
    leader.leaders++
    return { shard: id, moves, leader: leader.id }
  })
}

function keepsIsolation(from: ScatterStore, to: ScatterStore, placed: readonly ScatterStore[]): boolean {
  return PLAN_SETTINGS_DEFAULT.isolationLabels.every((label) => {
    const value = to.labels[label]
    return (
      value === from.labels[label] || (value !== undefined && placed.every(({ labels }) => labels[label] !== value))
    )
  })
}

/** `cuts` must be in ascending order. Repeating it after a failure continues the work. */
export async function splitAndScatter(
  session: Session,
  cuts: readonly Key[],
  interrupted = (): void => {},
): Promise<void> {
  // After the splits, the stores of the original shard would always appear to be a copyset.
  const peers = closePeers((await dataShards(session)).map(membersOf))
  await repeat<Key>(session, (done) => splitRound(session, cuts, done, interrupted))
  await repeat<number>(session, (done) => scatterRound(session, cuts, peers, done, interrupted))
}

/** Repeats `round` until it returns true. A round makes progress by adding to `done`. */
async function repeat<Item>({ context }: Session, round: (done: Set<Item>) => Promise<boolean>): Promise<void> {
  const done = new Set<Item>()
  for (let failures = 0; ;) {
    const before = done.size
    try {
      if (await round(done)) return
      if (done.size === before) throw new CliError(EXIT.failed, 'ABORTED', 'the new shards are merged again at once')
    } catch (error) {
      if (!(error instanceof CliError) || error.exitCode === EXIT.interrupted) throw error
      if (error.code === 'PERMISSION_DENIED' || (done.size === before && ++failures === FAILED_ROUNDS_MAX)) throw error
      await sleep(context.clock, RETRY_MS)
    }
    if (done.size > before) failures = 0
  }
}

/** Splits each shard at its median cut, so the number of rounds is logarithmic. */
async function splitRound(
  session: Session,
  cuts: readonly Key[],
  done: Set<Key>,
  interrupted: () => void,
): Promise<boolean> {
  const splits = (await dataShards(session)).flatMap((shard) => {
    const [start, end] = boundsOfShard(shard)
    const inside = cuts.filter((cut) => cut > start && (end === undefined || cut < end))
    const key = inside[inside.length >> 1]
    return key === undefined ? [] : [{ shard: shard.id, key }]
  })
  await inParallel(session, splits, CONCURRENCY, async ({ shard, key }, { client }) => {
    interrupted()
    await operate(client, shard, 'split', jsonKeyOf(key))
    done.add(key)
  })
  return splits.length === 0
}

async function scatterRound(
  session: Session,
  cuts: readonly Key[],
  peers: ClosePeers,
  done: Set<number>,
  interrupted: () => void,
): Promise<boolean> {
  const { stores } = (await session.getJson<{ stores: readonly StoreDocument[] }>('/admin/stores')).document
  const bounds = new Set<Key | undefined>(cuts)
  const shards = (await dataShards(session))
    .filter((shard) => (shard.bytes ?? 0) <= EMPTY_BYTES_MAX && boundsOfShard(shard).some((key) => bounds.has(key)))
    .map(membersOf)
  const live = stores
    .filter(
      ({ state, answers }) => state === 'up' || (answers && (state === 'draining' || state === 'decommissioning')),
    )
    .map(({ id, labels, state, disk }) => ({
      id,
      labels,
      isAccepting: state === 'up' && (disk?.state ?? 'ample') === 'ample',
    }))
  const isLive = (store: string): boolean => live.some(({ id }) => id === store)
  // A shard that has lost a voter is left to repair.
  const movable = shards.filter(({ voters }) => voters.every(isLive))
  const placements = planScatter(movable, live, peers, await leaderZone(session)).filter(
    ({ shard }) => !done.has(shard),
  )
  await inParallel(session, placements, CONCURRENCY, async ({ shard, moves, leader }, { client }) => {
    interrupted()
    for (const move of moves) await operate(client, shard, 'move', move)
    if (leader !== undefined) await operate(client, shard, 'transfer-leader', { store: leader })
    done.add(shard)
  })
  const lost = shards.flatMap(({ id, voters }) => (done.has(id) ? [] : voters)).find((store) => !isLive(store))
  if (lost === undefined) return true
  throw new CliError(EXIT.failed, 'ABORTED', `store ${lost} is unreachable, so its shards cannot be scattered`, [
    'flotilla store ls',
  ])
}

function membersOf({ id, replicas }: ShardRange): ScatterShard {
  return {
    id,
    voters: replicas.flatMap(({ store, role }) => (role === 'voter' ? [store] : [])),
    learners: replicas.flatMap(({ store, role }) => (role === 'learner' ? [store] : [])),
  }
}

async function leaderZone(session: Session): Promise<string | undefined> {
  const { document } = await session.getJson<Readonly<Record<string, SettingDocument>>>('/admin/config')
  const zone = document['placement.leaderZone']?.value
  return typeof zone === 'string' ? zone : undefined
}

async function operate(client: HttpClient, shard: number, action: string, fields: object): Promise<void> {
  const { body } = await client.send({
    method: 'POST',
    path: `/admin/shards/${shard}/${action}?wait=${WAIT_MS}ms`,
    headers: { 'Content-Type': 'application/json' },
    body: Buffer.from(JSON.stringify(fields), 'utf8'),
    extraMs: WAIT_MS,
  })
  const { state, error } = parseResponse<OperatorDocument>(body.toString('utf8'))
  if (state !== 'finished') throw new CliError(EXIT.failed, 'ABORTED', `${action} of shard ${shard}: ${error ?? state}`)
}
